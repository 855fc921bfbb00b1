#include "redis/types/zset/pop.h"

#include "redis/types/blocking.h"
#include "redis/types/zset/zset.h"

/* How each member and its score appear in a reply. */
enum pair_format { PAIRS_FLAT, PAIRS_NESTED };

struct pop {
    const struct bytes *keys;
    uint32_t keys_count;
    bool takes_max;
    uint64_t count; /* The most members to remove. */
    bool blocks;
    uint64_t timeout_ms;
};

/* Parse an integer of at least `min`, or reply with `error` and return false. */
static bool parse_count(struct data_call *call, struct bytes text, int64_t min, const char *error,
                        uint64_t *count)
{
    int64_t value;

    if (!bytes_to_i64(text, &value) || value < min) {
        reply_error(call->reply, error);
        return false;
    }
    *count = (uint64_t)value;
    return true;
}

/* Remove `count` members, which must exist, and append them to the array that the caller began. */
static void pop_members(struct data_call *call, struct collection *zset, bool takes_max,
                        uint64_t count, enum pair_format format)
{
    struct zset_range range = {takes_max ? zset_count(zset) - count : 0, count};
    struct zset_iterator iterator = zset_iterate(zset, range, takes_max);
    struct zset_entry entry;

    while (zset_next(&iterator, &entry)) {
        if (format == PAIRS_NESTED) {
            reply_array(call->reply, 2);
        }
        reply_bulk(call->reply, entry.member);
        reply_double(call->reply, entry.score);
    }
    if (count > 0) {
        zset_remove_range(call, zset, range);
        collection_save(zset, NOTIFY_ZSET, takes_max ? "zpopmax" : "zpopmin");
    }
}

/* Return the first sorted set among the keys. If there is none, reply with an error or with null,
 * block the client if the command does so, and return NULL. */
static struct collection *open_first(struct data_call *call, const struct pop *pop)
{
    for (uint32_t i = 0; i < pop->keys_count; i++) {
        if (pop->blocks && blocking_skips_key(call, pop->keys[i], VALUE_ZSET)) {
            continue;
        }
        struct collection *zset = collection_open(call, pop->keys[i], VALUE_ZSET, 0);
        if (zset == NULL || zset_count(zset) > 0) {
            return zset;
        }
    }
    reply_null_array(call->reply);
    if (pop->blocks) {
        blocking_wait(call, &(struct blocking_request){
                                .keys = pop->keys,
                                .keys_count = pop->keys_count,
                                .type = VALUE_ZSET,
                                .timeout_ms = pop->timeout_ms,
                            });
    }
    return NULL;
}

void apply_zpop(struct data_call *call)
{
    bool has_count = call->argc == 3;
    uint64_t count = 1;

    if (call->argc > 3) {
        reply_error(call->reply, ERROR_SYNTAX);
        return;
    }
    if (has_count && !parse_count(call, call->argv[2], 0,
                                  "ERR value is out of range, must be positive", &count)) {
        return;
    }
    struct collection *zset = collection_open(call, call->argv[1], VALUE_ZSET, 0);
    if (zset == NULL) {
        return;
    }
    enum pair_format format = has_count && call->reply->resp >= 3 ? PAIRS_NESTED : PAIRS_FLAT;
    count = MIN(count, zset_count(zset));
    reply_array(call->reply, format == PAIRS_NESTED ? count : 2 * count);
    pop_members(call, zset, call->command->variant == 1, count, format);
}

void apply_bzpop(struct data_call *call)
{
    struct pop pop = {.keys = call->argv + 1, .keys_count = call->argc - 2, .blocks = true};

    if (!blocking_parse_seconds(call, call->argv[call->argc - 1], &pop.timeout_ms)) {
        return;
    }
    struct collection *zset = open_first(call, &pop);
    if (zset != NULL) {
        reply_array(call->reply, 3);
        reply_bulk(call->reply, collection_key(zset)->name);
        pop_members(call, zset, call->command->variant == 1, 1, PAIRS_FLAT);
    }
}

/* Parse the arguments of ZMPOP, which start at `at`. Return false after replying with an error. */
static bool parse_zmpop(struct data_call *call, uint32_t at, struct pop *pop)
{
    uint64_t keys_count;

    if (!parse_count(call, call->argv[at++], 1, "ERR numkeys should be greater than 0",
                     &keys_count)) {
        return false;
    }
    if (keys_count >= call->argc - at) {
        reply_error(call->reply, ERROR_SYNTAX);
        return false;
    }
    pop->keys = call->argv + at;
    pop->keys_count = (uint32_t)keys_count;
    at += pop->keys_count;
    pop->takes_max = bytes_match_option(call->argv[at], "MAX");
    if (pop->takes_max || bytes_match_option(call->argv[at], "MIN")) {
        at++;
        if (at + 1 < call->argc && bytes_match_option(call->argv[at], "COUNT")) {
            if (!parse_count(call, call->argv[at + 1], 1, "ERR count should be greater than 0",
                             &pop->count)) {
                return false;
            }
            at += 2;
        }
    }
    if (at < call->argc) {
        reply_error(call->reply, ERROR_SYNTAX);
    }
    return at == call->argc;
}

void apply_zmpop(struct data_call *call)
{
    struct pop pop = {.count = 1, .blocks = call->command->variant == 1};

    if (!parse_zmpop(call, pop.blocks ? 2 : 1, &pop) ||
        (pop.blocks && !blocking_parse_seconds(call, call->argv[1], &pop.timeout_ms))) {
        return;
    }
    struct collection *zset = open_first(call, &pop);
    if (zset != NULL) {
        uint64_t count = MIN(pop.count, zset_count(zset));
        reply_array(call->reply, 2);
        reply_bulk(call->reply, collection_key(zset)->name);
        reply_array(call->reply, count);
        pop_members(call, zset, pop.takes_max, count, PAIRS_NESTED);
    }
}
