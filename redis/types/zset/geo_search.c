#include "redis/types/zset/geo_search.h"

#include "redis/types/selection.h"
#include "redis/types/zset/geo.h"
#include "redis/types/zset/score.h"
#include "redis/types/zset/zset.h"

enum order { ORDER_NONE, ORDER_ASCENDING, ORDER_DESCENDING };

struct search {
    enum geo_form form;
    struct collection *source;
    struct geo_area area;
    bool from_member, from_point; /* The options of GEOSEARCH that were given. */
    bool with_distance, with_hash, with_point;
    enum order order;
    uint64_t count;                  /* The most matches to return; 0: all. */
    bool any;                        /* The search ends at the first `count` matches. */
    const struct bytes *destination; /* NULL if the matches are the reply. */
    bool stores_distance;            /* The destination's scores are distances, not hashes. */
};

struct match {
    struct zset_entry entry; /* First, for selection.h. */
    double distance_m;
};

struct matches {
    struct match *items;
    size_t count;
};

/* ---- Parsing. Each function returns false after replying with an error. ---- */

static bool fail(struct data_call *call, const char *error)
{
    reply_error(call->reply, error);
    return false;
}

static bool parse_member(struct data_call *call, uint32_t at, struct search *search)
{
    double score;

    if (zset_count(search->source) == 0) {
        return true; /* A missing key has no matches, whatever the center is. */
    }
    if (!zset_get(call, search->source, call->argv[at], &score)) {
        return fail(call, "ERR could not decode requested zset member");
    }
    search->area.center = geohash_decode(score);
    return true;
}

static bool parse_radius(struct data_call *call, uint32_t at, struct geo_area *area)
{
    area->shape = GEO_CIRCLE;
    if (!score_parse(call, call->argv[at], "ERR need numeric radius", &area->radius)) {
        return false;
    }
    if (area->radius < 0) {
        return fail(call, "ERR radius cannot be negative");
    }
    return geo_parse_unit(call, call->argv[at + 1], &area->unit_m);
}

static bool parse_box(struct data_call *call, uint32_t at, struct geo_area *area)
{
    area->shape = GEO_BOX;
    if (!score_parse(call, call->argv[at], "ERR need numeric width", &area->width) ||
        !score_parse(call, call->argv[at + 1], "ERR need numeric height", &area->height)) {
        return false;
    }
    if (area->width < 0 || area->height < 0) {
        return fail(call, "ERR height or width cannot be negative");
    }
    return geo_parse_unit(call, call->argv[at + 2], &area->unit_m);
}

/* Parse the number of vertices at `*at` and the vertices, and move `*at` past them. */
static bool parse_polygon(struct data_call *call, uint32_t *at, struct geo_area *area)
{
    int64_t count;

    if (!bytes_to_i64(call->argv[(*at)++], &count) || count < INT32_MIN || count > INT32_MAX) {
        return fail(call, "ERR invalid number of vertices");
    }
    if (count < 3 || count > (call->argc - *at) / 2) {
        return fail(call, "ERR GEOSEARCH BYPOLYGON must have at least 3 vertices");
    }
    struct geo_point *vertices = data_alloc_array(call, (uint64_t)count, sizeof(*vertices));
    for (int64_t i = 0; i < count; i++, *at += 2) {
        data_charge(call, 1);
        if (!geo_parse_point(call, *at, &vertices[i])) {
            return false;
        }
    }
    *area = geohash_polygon(vertices, (size_t)count);
    return true;
}

static bool parse_count(struct data_call *call, uint32_t at, uint64_t *count)
{
    int64_t value;

    if (!data_parse_i64(call->reply, call->argv[at], &value)) {
        return false;
    }
    *count = (uint64_t)value;
    return value > 0 || fail(call, "ERR COUNT must be > 0");
}

/* Return true if argument `*at` is the option `name` and `values_count` arguments follow it. `*at`
 * then moves past them. */
static bool take_option(const struct data_call *call, uint32_t *at, const char *name,
                        uint32_t values_count)
{
    if (values_count >= call->argc - *at || !bytes_match_option(call->argv[*at], name)) {
        return false;
    }
    *at += 1 + values_count;
    return true;
}

/* Parse an option that only GEOSEARCH and GEOSEARCHSTORE have. */
static bool parse_search_option(struct data_call *call, uint32_t *at, struct search *search)
{
    uint32_t values = *at + 1;
    enum geo_shape shape = search->area.shape;
    bool has_shape = shape != GEO_SHAPE_NONE;

    if (!search->from_point && shape != GEO_POLYGON && take_option(call, at, "FROMMEMBER", 1)) {
        search->from_member = true;
        return parse_member(call, values, search);
    }
    if (!search->from_member && shape != GEO_POLYGON && take_option(call, at, "FROMLONLAT", 2)) {
        search->from_point = true;
        return geo_parse_point(call, values, &search->area.center);
    }
    if ((!has_shape || shape == GEO_CIRCLE) && take_option(call, at, "BYRADIUS", 2)) {
        return parse_radius(call, values, &search->area);
    }
    if ((!has_shape || shape == GEO_BOX) && take_option(call, at, "BYBOX", 3)) {
        return parse_box(call, values, &search->area);
    }
    if ((!has_shape || shape == GEO_POLYGON) && !search->from_member && !search->from_point &&
        take_option(call, at, "BYPOLYGON", 2)) {
        *at = values;
        return parse_polygon(call, at, &search->area);
    }
    if (search->form == GEO_SEARCH_STORE && take_option(call, at, "STOREDIST", 0)) {
        search->stores_distance = true;
        return true;
    }
    return fail(call, ERROR_SYNTAX);
}

/* Parse the option at `*at`, and move `*at` past it. */
static bool parse_option(struct data_call *call, uint32_t *at, struct search *search)
{
    bool writes = call->command->traits.access.writes;
    uint32_t option = *at;

    if (take_option(call, at, "WITHDIST", 0)) {
        search->with_distance = true;
    } else if (take_option(call, at, "WITHHASH", 0)) {
        search->with_hash = true;
    } else if (take_option(call, at, "WITHCOORD", 0)) {
        search->with_point = true;
    } else if (take_option(call, at, "ANY", 0)) {
        search->any = true;
    } else if (take_option(call, at, "ASC", 0)) {
        search->order = ORDER_ASCENDING;
    } else if (take_option(call, at, "DESC", 0)) {
        search->order = ORDER_DESCENDING;
    } else if (take_option(call, at, "COUNT", 1)) {
        return parse_count(call, option + 1, &search->count);
    } else if (search->form >= GEO_SEARCH) {
        return parse_search_option(call, at, search);
    } else if (writes &&
               (take_option(call, at, "STORE", 1) || take_option(call, at, "STOREDIST", 1))) {
        search->destination = &call->argv[option + 1];
        search->stores_distance = bytes_match_option(call->argv[option], "STOREDIST");
    } else {
        return fail(call, ERROR_SYNTAX);
    }
    return true;
}

static bool check_options(struct data_call *call, const struct search *search)
{
    if (search->destination != NULL &&
        (search->with_distance || search->with_hash || search->with_point)) {
        reply_error_printf(
            call->reply, "ERR %s is not compatible with WITHDIST, WITHHASH and WITHCOORD options",
            search->form == GEO_SEARCH_STORE ? "GEOSEARCHSTORE" : "STORE option in GEORADIUS");
        return false;
    }
    if (search->form >= GEO_SEARCH && !search->from_member && !search->from_point &&
        search->area.shape != GEO_POLYGON) {
        reply_error_with_argument(
            call->reply, "ERR exactly one of FROMMEMBER or FROMLONLAT can be specified for ",
            call->argv[0], "");
        return false;
    }
    if (search->form >= GEO_SEARCH && search->area.shape == GEO_SHAPE_NONE) {
        reply_error_with_argument(
            call->reply, "ERR exactly one of BYRADIUS, BYBOX and BYPOLYGON can be specified for ",
            call->argv[0], "");
        return false;
    }
    return !search->any || search->count > 0 ||
           fail(call, "ERR the ANY argument requires COUNT argument");
}

/* Parse the arguments after the source key. */
static bool parse_search(struct data_call *call, struct search *search)
{
    uint32_t at = 2;
    bool is_valid = true;

    switch (search->form) {
    case GEO_RADIUS:
        is_valid =
            geo_parse_point(call, 2, &search->area.center) && parse_radius(call, 4, &search->area);
        at = 6;
        break;
    case GEO_RADIUS_BY_MEMBER:
        /* Redis does not check the radius if the key is missing. */
        is_valid = zset_count(search->source) == 0 ||
                   (parse_member(call, 2, search) && parse_radius(call, 3, &search->area));
        at = 5;
        break;
    case GEO_SEARCH:
        break;
    case GEO_SEARCH_STORE:
        search->destination = &call->argv[1];
        at = 3;
        break;
    }
    while (is_valid && at < call->argc) {
        is_valid = parse_option(call, &at, search);
    }
    return is_valid && check_options(call, search);
}

/* ---- Searching ---- */

static int compare_ascending(struct data_call *call, const void *a, const void *b)
{
    const struct match *left = a, *right = b;

    (void)call;
    return (left->distance_m > right->distance_m) - (left->distance_m < right->distance_m);
}

static int compare_descending(struct data_call *call, const void *a, const void *b)
{
    return compare_ascending(call, b, a);
}

static struct matches find_matches(struct data_call *call, const struct search *search)
{
    struct geohash_range cells[GEOHASH_COVER_MAX];
    unsigned cells_count = zset_count(search->source) > 0 ? geohash_cover(&search->area, cells) : 0;
    size_t enough = search->any ? search->count : SIZE_MAX;
    struct selection matches = {
        .call = call,
        .item_size = sizeof(struct match),
        .compare = search->order == ORDER_DESCENDING ? compare_descending : compare_ascending,
        .count_max = search->count > 0 ? search->count : UINT64_MAX,
    };

    for (unsigned i = 0; i < cells_count && matches.count < enough; i++) {
        uint64_t first = zset_count_below(search->source, cells[i].min, false);
        uint64_t end = zset_count_below(search->source, cells[i].end, false);
        struct zset_iterator iterator = zset_iterate(
            search->source, (struct zset_range){first, MAX(first, end) - first}, false);
        struct match match;
        while (matches.count < enough && zset_next(&iterator, &match.entry)) {
            struct geo_point point = geohash_decode(match.entry.score);
            data_charge_bytes(call, search->area.vertices_count * sizeof(point));
            if (geohash_contains(&search->area, point, &match.distance_m)) {
                (void)selection_add(&matches, &match);
            }
            collection_release_pages(call);
        }
    }
    /* COUNT without ANY asks for the nearest matches. */
    if (search->order != ORDER_NONE || (search->count > 0 && !search->any)) {
        selection_sort(&matches);
    }
    return (struct matches){matches.items, matches.count};
}

static void reply_match(struct reply *reply, const struct search *search, struct match match)
{
    unsigned details = (unsigned)search->with_distance + search->with_hash + search->with_point;

    if (details > 0) {
        reply_array(reply, 1 + details);
    }
    reply_bulk(reply, match.entry.member);
    if (search->with_distance) {
        geo_reply_distance(reply, match.distance_m / search->area.unit_m);
    }
    if (search->with_hash) {
        reply_integer(reply, (int64_t)match.entry.score);
    }
    if (search->with_point) {
        geo_reply_point(reply, geohash_decode(match.entry.score));
    }
}

static void store_matches(struct data_call *call, const struct search *search,
                          struct matches matches)
{
    struct collection *destination = collection_create(call, *search->destination, VALUE_ZSET);

    for (size_t i = 0; i < matches.count; i++) {
        struct zset_entry entry = matches.items[i].entry;
        if (search->stores_distance) {
            entry.score = matches.items[i].distance_m / search->area.unit_m;
        }
        (void)zset_put(call, destination, entry);
    }
    collection_save(destination, NOTIFY_ZSET,
                    search->form == GEO_SEARCH_STORE ? "geosearchstore" : "georadiusstore");
    reply_integer(call->reply, (int64_t)matches.count);
}

void apply_geosearch(struct data_call *call)
{
    struct search search = {.form = (enum geo_form)call->command->variant};
    struct bytes key = call->argv[search.form == GEO_SEARCH_STORE ? 2 : 1];

    search.source = collection_open(call, key, VALUE_ZSET, DATA_LOOKUP);
    if (search.source == NULL || !parse_search(call, &search)) {
        return;
    }
    struct matches matches = find_matches(call, &search);
    if (search.destination != NULL) {
        store_matches(call, &search, matches);
        return;
    }
    reply_array(call->reply, matches.count);
    for (size_t i = 0; i < matches.count; i++) {
        reply_match(call->reply, &search, matches.items[i]);
        data_charge(call, 1);
    }
}
