#include "redis/types/zset/geo.h"

#include "redis/types/zset/members.h"
#include "redis/types/zset/score.h"
#include "redis/types/zset/zset.h"

#include <math.h>
#include <stdio.h>

/* ---- Requests and replies ---- */

bool geo_parse_point(struct data_call *call, uint32_t at, struct geo_point *point)
{
    if (!score_parse(call, call->argv[at], ERROR_NOT_FLOAT, &point->longitude) ||
        !score_parse(call, call->argv[at + 1], ERROR_NOT_FLOAT, &point->latitude)) {
        return false;
    }
    if (!geohash_is_valid(*point)) {
        reply_error_printf(call->reply, "ERR invalid longitude,latitude pair %f,%f",
                           point->longitude, point->latitude);
        return false;
    }
    return true;
}

bool geo_parse_unit(struct data_call *call, struct bytes text, double *unit_m)
{
    static const struct {
        const char *name;
        double metres;
    } UNITS[] = {{"M", 1}, {"KM", 1000}, {"FT", 0.3048}, {"MI", 1609.34}};

    for (size_t i = 0; i < ARRAY_COUNT(UNITS); i++) {
        if (bytes_match_option(text, UNITS[i].name)) {
            *unit_m = UNITS[i].metres;
            return true;
        }
    }
    reply_error(call->reply, "ERR unsupported unit provided. please use M, KM, FT, MI");
    return false;
}

static void reply_angle(struct reply *reply, double degrees)
{
    char text[32];
    int size = snprintf(text, sizeof(text), "%.17f", degrees);

    while (text[size - 1] == '0') {
        size--;
    }
    text[text[size - 1] == '.' ? size - 1 : size] = '\0';
    reply_double_text(reply, text);
}

void geo_reply_point(struct reply *reply, struct geo_point point)
{
    reply_array(reply, 2);
    reply_angle(reply, point.longitude);
    reply_angle(reply, point.latitude);
}

void geo_reply_distance(struct reply *reply, double distance)
{
    char text[32];

    /* Like Redis, this rounds the scaled value, which sometimes changes the last digit. */
    snprintf(text, sizeof(text), "%.4f", rint(distance * 1e4) / 1e4);
    reply_bulk_text(reply, text);
}

/* ---- Commands ---- */

void apply_geoadd(struct data_call *call)
{
    unsigned options = 0;
    uint32_t at = zadd_parse_options(call, ZADD_NX | ZADD_XX | ZADD_CH, &options);
    uint32_t rest = call->argc - at;

    if (rest == 0 || rest % 3 != 0 || ((options & ZADD_NX) != 0 && (options & ZADD_XX) != 0)) {
        reply_error(call->reply, ERROR_SYNTAX);
        return;
    }
    struct zset_entry *entries = ARENA_ARRAY(data_arena(call), struct zset_entry, rest / 3);
    for (size_t i = 0; i < rest / 3; i++, at += 3) {
        struct geo_point point;
        data_charge(call, 1);
        if (!geo_parse_point(call, at, &point)) {
            return;
        }
        entries[i] = (struct zset_entry){call->argv[at + 2], geohash_encode(point)};
    }
    zadd_entries(call, entries, rest / 3, options);
}

void apply_geopos(struct data_call *call)
{
    struct collection *zset = collection_open(call, call->argv[1], VALUE_ZSET, DATA_LOOKUP);

    if (zset == NULL) {
        return;
    }
    reply_array(call->reply, call->argc - 2);
    for (uint32_t i = 2; i < call->argc; i++) {
        collection_release_pages(call);
        double score;
        if (zset_get(call, zset, call->argv[i], &score)) {
            geo_reply_point(call->reply, geohash_decode(score));
        } else {
            reply_null_array(call->reply);
        }
    }
}

void apply_geohash(struct data_call *call)
{
    struct collection *zset = collection_open(call, call->argv[1], VALUE_ZSET, DATA_LOOKUP);

    if (zset == NULL) {
        return;
    }
    reply_array(call->reply, call->argc - 2);
    for (uint32_t i = 2; i < call->argc; i++) {
        collection_release_pages(call);
        char text[GEOHASH_TEXT_SIZE];
        double score;
        if (zset_get(call, zset, call->argv[i], &score)) {
            geohash_format(geohash_decode(score), text);
            reply_bulk(call->reply, (struct bytes){(const uint8_t *)text, sizeof(text)});
        } else {
            reply_null(call->reply);
        }
    }
}

void apply_geodist(struct data_call *call)
{
    double unit_m = 1, from, to;

    if (call->argc > 5) {
        reply_error(call->reply, ERROR_SYNTAX);
        return;
    }
    if (call->argc == 5 && !geo_parse_unit(call, call->argv[4], &unit_m)) {
        return;
    }
    struct collection *zset = collection_open(call, call->argv[1], VALUE_ZSET, DATA_LOOKUP);
    if (zset == NULL) {
        return;
    }
    if (zset_get(call, zset, call->argv[2], &from) && zset_get(call, zset, call->argv[3], &to)) {
        geo_reply_distance(call->reply,
                           geohash_distance(geohash_decode(from), geohash_decode(to)) / unit_m);
    } else {
        reply_null(call->reply);
    }
}
