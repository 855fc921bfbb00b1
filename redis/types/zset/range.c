#include "redis/types/zset/range.h"

#include "redis/types/zset/score.h"
#include "redis/types/zset/zset.h"

/* One end of a lexicographic range. */
struct lex_bound {
    int infinity; /* -1 for "-", 1 for "+", and 0 if the bound is `member`. */
    struct bytes member;
    bool is_exclusive;
};

union bound {
    int64_t index;
    struct score_bound score;
    struct lex_bound lex;
};

struct query {
    enum range_variant kind; /* Without RANGE_REVERSE. It selects the field of the bounds. */
    union bound min, max;
    bool is_reverse, with_scores;
    int64_t offset, limit; /* A negative offset selects nothing; a negative limit is no limit. */
};

/* ---- Parsing ---- */

static struct query query_of(const struct command *command)
{
    return (struct query){
        .kind = (enum range_variant)(command->variant & (RANGE_REVERSE - 1)),
        .is_reverse = (command->variant & RANGE_REVERSE) != 0,
        .limit = -1,
    };
}

static bool parse_lex_bound(struct bytes text, struct lex_bound *bound)
{
    if (text.size > 0 && (text.data[0] == '(' || text.data[0] == '[')) {
        *bound = (struct lex_bound){
            .member = {text.data + 1, text.size - 1},
            .is_exclusive = text.data[0] == '(',
        };
        return true;
    }
    *bound = (struct lex_bound){
        .infinity = bytes_match_option(text, "+") - bytes_match_option(text, "-"),
    };
    return bound->infinity != 0;
}

static bool parse_bound(struct data_call *call, enum range_variant kind, struct bytes text,
                        union bound *bound)
{
    if (kind == RANGE_BY_RANK) {
        return data_parse_i64(call->reply, text, &bound->index);
    }
    if (kind == RANGE_BY_SCORE ? score_parse_bound(call, text, &bound->score)
                               : parse_lex_bound(text, &bound->lex)) {
        return true;
    }
    reply_error(call->reply, kind == RANGE_BY_SCORE ? "ERR min or max is not a float"
                                                    : "ERR min or max not valid string range item");
    return false;
}

/* Parse the two bounds after the key at `key_index`, and open that key. Return NULL after replying
 * with an error. */
static struct collection *open_with_bounds(struct data_call *call, uint32_t key_index,
                                           unsigned access, struct query *query)
{
    const struct bytes *bounds = call->argv + key_index + 1;
    bool is_max_first = query->is_reverse && query->kind != RANGE_BY_RANK;

    if (!parse_bound(call, query->kind, bounds[is_max_first], &query->min) ||
        !parse_bound(call, query->kind, bounds[!is_max_first], &query->max)) {
        return NULL;
    }
    return collection_open(call, call->argv[key_index], VALUE_ZSET, access);
}

/* Parse the options from argument `at` on. Return false after replying with an error. */
static bool parse_options(struct data_call *call, uint32_t at, bool stores, struct query *query)
{
    bool may_reverse = query->kind == RANGE_BY_OPTION;
    const char *error = NULL;

    for (; at < call->argc && error == NULL; at++) {
        struct bytes option = call->argv[at];
        if (!stores && bytes_match_option(option, "WITHSCORES")) {
            query->with_scores = true;
        } else if (at + 2 < call->argc && bytes_match_option(option, "LIMIT")) {
            if (!data_parse_i64(call->reply, call->argv[++at], &query->offset) ||
                !data_parse_i64(call->reply, call->argv[++at], &query->limit)) {
                return false;
            }
        } else if (may_reverse && !query->is_reverse && bytes_match_option(option, "REV")) {
            query->is_reverse = true;
        } else if (query->kind == RANGE_BY_OPTION && bytes_match_option(option, "BYSCORE")) {
            query->kind = RANGE_BY_SCORE;
        } else if (query->kind == RANGE_BY_OPTION && bytes_match_option(option, "BYLEX")) {
            query->kind = RANGE_BY_LEX;
        } else {
            error = ERROR_SYNTAX;
        }
    }
    if (query->kind == RANGE_BY_OPTION) {
        query->kind = RANGE_BY_RANK;
    }
    if (error == NULL && query->kind == RANGE_BY_RANK && query->limit != -1) {
        error = "ERR syntax error, LIMIT is only supported in combination with either BYSCORE or "
                "BYLEX";
    }
    if (error == NULL && query->kind == RANGE_BY_LEX && query->with_scores) {
        error = "ERR syntax error, WITHSCORES not supported in combination with BYLEX";
    }
    if (error != NULL) {
        reply_error(call->reply, error);
    }
    return error == NULL;
}

/* ---- From bounds to ranks ---- */

/* Return the ranks from `first` to before `end`, which are empty unless `end` is greater. */
static struct zset_range ranks_between(uint64_t first, uint64_t end)
{
    return first < end ? (struct zset_range){first, end - first} : (struct zset_range){0, 0};
}

/* Apply LIMIT, whose offset counts from the end of a reverse range. */
static struct zset_range limit_range(struct zset_range range, const struct query *query)
{
    uint64_t skipped = MIN((uint64_t)query->offset, range.count);
    uint64_t count = MIN((uint64_t)query->limit, range.count - skipped);

    range.first += query->is_reverse ? range.count - skipped - count : skipped;
    range.count = count;
    return range;
}

static struct zset_range resolve_indexes(const struct collection *zset, const struct query *query)
{
    int64_t count = (int64_t)zset_count(zset);
    int64_t first = query->min.index < 0 ? MAX(query->min.index + count, 0) : query->min.index;
    int64_t last = query->max.index < 0 ? query->max.index + count : query->max.index;

    last = MIN(last, count - 1);
    if (first > last) {
        return (struct zset_range){0, 0};
    }
    return (struct zset_range){(uint64_t)(query->is_reverse ? count - 1 - last : first),
                               (uint64_t)(last - first + 1)};
}

/* Return true if `member` is above the lower bound (`side` 1) or below the upper one (-1). */
static bool is_within(struct bytes member, const struct lex_bound *bound, int side)
{
    int order = bound->infinity != 0 ? -bound->infinity : bytes_compare(member, bound->member);

    return order == 0 ? !bound->is_exclusive : (order > 0) == (side > 0);
}

/* Return the number of members before `bound`, or up to it with `or_equal`, in a sorted set whose
 * members all have `score`. */
static uint64_t lex_rank(struct data_call *call, struct collection *zset, double score,
                         const struct lex_bound *bound, bool or_equal)
{
    if (bound->infinity != 0) {
        return bound->infinity < 0 ? 0 : zset_count(zset);
    }
    uint64_t rank = zset_rank(call, zset, (struct zset_entry){bound->member, score});
    return rank + (or_equal && rank < zset_count(zset) &&
                   bytes_equal(zset_at(zset, rank).member, bound->member));
}

/* Find a lexicographic range among members with different scores. Redis leaves the result
 * unspecified. This scan gives its result for small sets: the members from the first one that is
 * within the starting bound, until one is beyond the other bound. */
static struct zset_range scan_lex(struct data_call *call, struct collection *zset,
                                  const struct query *query)
{
    uint64_t total = zset_count(zset);
    int side = query->is_reverse ? -1 : 1;
    const struct lex_bound *start = query->is_reverse ? &query->max.lex : &query->min.lex;
    const struct lex_bound *stop = query->is_reverse ? &query->min.lex : &query->max.lex;
    struct zset_iterator iterator =
        zset_iterate(zset, (struct zset_range){0, total}, query->is_reverse);
    struct zset_entry entry;
    uint64_t before = 0, count = 0;

    while (zset_next(&iterator, &entry)) {
        bool is_skipped = count > 0 && count < (uint64_t)query->offset;
        if (count == 0 && !is_within(entry.member, start, side)) {
            before++;
        } else if (is_skipped || is_within(entry.member, stop, -side)) {
            count++;
        } else {
            break;
        }
        collection_release_pages(call);
    }
    return (struct zset_range){query->is_reverse ? total - before - count : before, count};
}

static struct zset_range resolve_lex(struct data_call *call, struct collection *zset,
                                     const struct query *query)
{
    const struct lex_bound *min = &query->min.lex, *max = &query->max.lex;
    struct zset_entry first = zset_at(zset, 0);
    struct zset_entry last = zset_at(zset, zset_count(zset) - 1);

    if (!is_within(last.member, min, 1) || !is_within(first.member, max, -1)) {
        return (struct zset_range){0, 0};
    }
    if (first.score != last.score && (min->infinity == 0 || max->infinity == 0)) {
        return scan_lex(call, zset, query);
    }
    uint64_t end = lex_rank(call, zset, first.score, max, !max->is_exclusive);
    return ranks_between(lex_rank(call, zset, first.score, min, min->is_exclusive), end);
}

static struct zset_range resolve_scores(struct collection *zset, const struct query *query)
{
    struct score_bound min = query->min.score, max = query->max.score;
    uint64_t end = zset_count_below(zset, max.score, !max.is_exclusive);

    return ranks_between(zset_count_below(zset, min.score, min.is_exclusive), end);
}

static struct zset_range resolve(struct data_call *call, struct collection *zset,
                                 const struct query *query)
{
    if (query->kind == RANGE_BY_RANK) {
        return resolve_indexes(zset, query);
    }
    if (zset_count(zset) == 0) {
        return (struct zset_range){0, 0};
    }
    return limit_range(query->kind == RANGE_BY_SCORE ? resolve_scores(zset, query)
                                                     : resolve_lex(call, zset, query),
                       query);
}

/* ---- Commands ---- */

void apply_zrange(struct data_call *call)
{
    struct query query = query_of(call->command);
    struct zset_entry entry;

    if (!parse_options(call, 4, false /* stores */, &query)) {
        return;
    }
    struct collection *zset = open_with_bounds(call, 1, DATA_LOOKUP, &query);
    if (zset == NULL) {
        return;
    }
    struct zset_range range = resolve(call, zset, &query);
    struct zset_iterator iterator = zset_iterate(zset, range, query.is_reverse);
    score_reply_array(call->reply, range.count, query.with_scores);
    while (zset_next(&iterator, &entry)) {
        score_reply_entry(call->reply, entry, query.with_scores);
    }
}

void apply_zrangestore(struct data_call *call)
{
    struct query query = query_of(call->command);
    struct zset_entry entry;

    if (!parse_options(call, 5, true /* stores */, &query)) {
        return;
    }
    struct collection *source = open_with_bounds(call, 2, DATA_LOOKUP, &query);
    if (source == NULL) {
        return;
    }
    struct zset_range range = resolve(call, source, &query);
    struct collection *destination = collection_create(call, call->argv[1], VALUE_ZSET);
    struct zset_iterator iterator = zset_iterate(source, range, false);
    while (zset_next(&iterator, &entry)) {
        (void)zset_put(call, destination, entry);
    }
    collection_save(destination, NOTIFY_ZSET, "zrangestore");
    reply_integer(call->reply, (int64_t)range.count);
}

void apply_zcount(struct data_call *call)
{
    struct query query = query_of(call->command);
    struct collection *zset = open_with_bounds(call, 1, DATA_LOOKUP, &query);

    if (zset != NULL) {
        reply_integer(call->reply, (int64_t)resolve(call, zset, &query).count);
    }
}

void apply_zremrange(struct data_call *call)
{
    struct query query = query_of(call->command);
    struct collection *zset = open_with_bounds(call, 1, 0, &query);

    if (zset == NULL) {
        return;
    }
    struct zset_range range = resolve(call, zset, &query);
    if (range.count > 0) {
        zset_remove_range(call, zset, range);
        collection_save(zset, NOTIFY_ZSET, call->command->name);
    }
    reply_integer(call->reply, (int64_t)range.count);
}
