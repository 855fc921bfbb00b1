#include "redis/types/zset/members.h"

#include "redis/types/member.h"
#include "redis/types/zset/score.h"

#include <math.h>

/* Redis keeps a sorted set within these limits in score order, and ZSCAN returns it at once. */
enum { SMALL_COUNT_MAX = 128, SMALL_MEMBER_SIZE_MAX = 64 };

/* ---- ZADD ---- */

enum add_result { ADD_SKIPPED, ADD_UNCHANGED, ADD_UPDATED, ADD_CREATED, ADD_NOT_A_NUMBER };

/* Add or update one member. With ZADD_INCR, entry->score becomes the sum. */
static enum add_result add_entry(struct data_call *call, struct collection *zset,
                                 struct zset_entry *entry, unsigned options)
{
    double old;
    bool exists = zset_get(call, zset, entry->member, &old);

    if ((options & (exists ? ZADD_NX : ZADD_XX)) != 0) {
        return ADD_SKIPPED;
    }
    if (exists) {
        if ((options & ZADD_INCR) != 0) {
            entry->score += old;
        }
        if (isnan(entry->score)) {
            return ADD_NOT_A_NUMBER;
        }
        if (((options & ZADD_GT) != 0 && entry->score <= old) ||
            ((options & ZADD_LT) != 0 && entry->score >= old)) {
            return ADD_SKIPPED;
        }
        if (entry->score == old) {
            return ADD_UNCHANGED;
        }
    }
    return zset_put(call, zset, *entry) ? ADD_CREATED : ADD_UPDATED;
}

void zadd_entries(struct data_call *call, const struct zset_entry *entries, size_t count,
                  unsigned options)
{
    if (call->context->host.run_merged != NULL &&
        (options & ~(unsigned)(ZADD_CH | ZADD_INCR)) != 0) {
        reply_error_printf(call->reply, "ERR '%s' with NX, XX, GT or LT " ERROR_SINGLE_WINNER,
                           call->command->name);
        return;
    }
    struct collection *zset = collection_open(call, call->argv[1], VALUE_ZSET, 0);
    bool increments = (options & ZADD_INCR) != 0;
    enum add_result result = ADD_SKIPPED;
    struct zset_entry entry = {.score = 0};
    int64_t created = 0, updated = 0;

    if (zset == NULL) {
        return;
    }
    for (size_t i = 0; i < count; i++) {
        collection_release_pages(call);
        entry = entries[i];
        result = add_entry(call, zset, &entry, options);
        data_note_written(call, entry.member, increments);
        created += result == ADD_CREATED;
        updated += result == ADD_UPDATED;
    }
    if (created + updated > 0) {
        collection_save(zset, NOTIFY_ZSET, increments ? "zincr" : "zadd");
    }
    if (!increments) {
        reply_integer(call->reply, (options & ZADD_CH) != 0 ? created + updated : created);
    } else if (result == ADD_NOT_A_NUMBER) {
        reply_error(call->reply, "ERR resulting score is not a number (NaN)");
    } else if (result == ADD_SKIPPED) {
        reply_null(call->reply);
    } else {
        reply_double(call->reply, entry.score);
    }
}

/* Return the bit of enum zadd_option that `word` names, or 0. */
static unsigned option_named(struct bytes word)
{
    static const char *const NAMES[] = {"NX", "XX", "GT", "LT", "CH", "INCR"};

    for (unsigned i = 0; i < ARRAY_COUNT(NAMES); i++) {
        if (bytes_match_option(word, NAMES[i])) {
            return 1U << i;
        }
    }
    return 0;
}

uint32_t zadd_parse_options(const struct data_call *call, unsigned allowed, unsigned *options)
{
    uint32_t at = 2;

    for (; at < call->argc; at++) {
        unsigned option = option_named(call->argv[at]) & allowed;
        if (option == 0) {
            break;
        }
        *options |= option;
    }
    return at;
}

/* Return the error for a ZADD with `options` and `rest` further arguments, or NULL. */
static const char *zadd_error(unsigned options, uint32_t rest)
{
    if (rest == 0 || rest % 2 != 0) {
        return ERROR_SYNTAX;
    }
    if ((options & ZADD_NX) != 0 && (options & ZADD_XX) != 0) {
        return "ERR XX and NX options at the same time are not compatible";
    }
    if (__builtin_popcount(options & (ZADD_NX | ZADD_GT | ZADD_LT)) > 1) {
        return "ERR GT, LT, and/or NX options at the same time are not compatible";
    }
    if ((options & ZADD_INCR) != 0 && rest > 2) {
        return "ERR INCR option supports a single increment-element pair";
    }
    return NULL;
}

void apply_zadd(struct data_call *call)
{
    unsigned options = call->command->variant;
    uint32_t at = zadd_parse_options(call, ~0U, &options);
    const char *error = zadd_error(options, call->argc - at);

    if (error != NULL) {
        reply_error(call->reply, error);
        return;
    }
    size_t count = (call->argc - at) / 2;
    struct zset_entry *entries = ARENA_ARRAY(data_arena(call), struct zset_entry, count);
    for (size_t i = 0; i < count; i++, at += 2) {
        data_charge(call, 1);
        entries[i].member = call->argv[at + 1];
        if (!score_parse(call, call->argv[at], ERROR_NOT_FLOAT, &entries[i].score)) {
            return;
        }
    }
    zadd_entries(call, entries, count, options);
}

/* ---- ZREM, ZCARD, ZSCORE, ZRANK ---- */

void apply_zrem(struct data_call *call)
{
    struct collection *zset = collection_open(call, call->argv[1], VALUE_ZSET, 0);
    int64_t removed = 0;

    if (zset == NULL) {
        return;
    }
    for (uint32_t i = 2; i < call->argc; i++) {
        collection_release_pages(call);
        removed += zset_remove(call, zset, call->argv[i]);
    }
    if (removed > 0) {
        collection_save(zset, NOTIFY_ZSET, "zrem");
    }
    reply_integer(call->reply, removed);
}

void apply_zcard(struct data_call *call)
{
    struct collection *zset = collection_open(call, call->argv[1], VALUE_ZSET, DATA_LOOKUP);

    if (zset != NULL) {
        reply_integer(call->reply, (int64_t)zset_count(zset));
    }
}

void apply_zscore(struct data_call *call)
{
    struct collection *zset = collection_open(call, call->argv[1], VALUE_ZSET, DATA_LOOKUP);

    if (zset == NULL) {
        return;
    }
    if (call->command->variant == 1) {
        reply_array(call->reply, call->argc - 2);
    }
    for (uint32_t i = 2; i < call->argc; i++) {
        collection_release_pages(call);
        double score;
        if (zset_get(call, zset, call->argv[i], &score)) {
            reply_double(call->reply, score);
        } else {
            reply_null(call->reply);
        }
    }
}

void apply_zrank(struct data_call *call)
{
    struct zset_entry entry = {.member = call->argv[2]};
    bool with_score = call->argc == 4;

    if (call->argc > 4) {
        reply_error_printf(call->reply, "ERR wrong number of arguments for '%s' command",
                           call->command->name);
        return;
    }
    if (with_score && !bytes_match_option(call->argv[3], "WITHSCORE")) {
        reply_error(call->reply, ERROR_SYNTAX);
        return;
    }
    struct collection *zset = collection_open(call, call->argv[1], VALUE_ZSET, DATA_LOOKUP);
    if (zset == NULL) {
        return;
    }
    if (!zset_get(call, zset, entry.member, &entry.score)) {
        (with_score ? reply_null_array : reply_null)(call->reply);
        return;
    }
    uint64_t rank = zset_rank(call, zset, entry);
    if (with_score) {
        reply_array(call->reply, 2);
    }
    reply_integer(call->reply,
                  (int64_t)(call->command->variant == 1 ? zset_count(zset) - 1 - rank : rank));
    if (with_score) {
        reply_double(call->reply, entry.score);
    }
}

/* ---- ZSCAN, ZRANDMEMBER ---- */

static bool list_small(struct data_call *call, struct collection *zset, struct member_list *list)
{
    uint64_t count = zset_count(zset);
    struct zset_entry entry;

    if (count > SMALL_COUNT_MAX) {
        return false;
    }
    struct element *items = ARENA_ARRAY(data_arena(call), struct element, count);
    struct zset_iterator iterator = zset_iterate(zset, (struct zset_range){0, count}, false);
    for (size_t i = 0; zset_next(&iterator, &entry); i++) {
        if (entry.member.size > SMALL_MEMBER_SIZE_MAX) {
            return false;
        }
        items[i] = (struct element){entry.member, zset_encode_score(call, entry.score)};
    }
    *list = (struct member_list){items, count};
    return true;
}

static void reply_score(struct data_call *call, struct collection *zset, struct bytes stored,
                        bool in_scan)
{
    double score = zset_decode_score(zset, stored);
    char text[REPLY_DOUBLE_SIZE];

    if (in_scan) {
        reply_bulk_text(call->reply, reply_format_double(score, text));
    } else {
        reply_double(call->reply, score);
    }
}

static const struct member_type ZSET_MEMBERS = {
    .type = VALUE_ZSET,
    .elements_per_member = 2,
    .values_option = "WITHSCORES",
    .list_small = list_small,
    .reply_value = reply_score,
};

void apply_zscan(struct data_call *call)
{
    member_scan(call, &ZSET_MEMBERS);
}

void apply_zrandmember(struct data_call *call)
{
    member_random(call, &ZSET_MEMBERS);
}
