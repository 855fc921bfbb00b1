#include "redis/types/zset/combine.h"

#include "redis/types/member.h"
#include "redis/types/merge_sort.h"
#include "redis/types/zset/score.h"
#include "redis/types/zset/zset.h"

#include <math.h>

enum aggregate { AGGREGATE_SUM, AGGREGATE_MIN, AGGREGATE_MAX };

/* What a command does with the result, which determines its options. */
enum output { OUTPUT_REPLY, OUTPUT_STORE, OUTPUT_COUNT };

struct input {
    struct collection *collection; /* NULL if the key is missing. */
    bool has_scores;
    uint64_t count;
    double weight;
};

struct request {
    enum combine_operation operation;
    enum output output;
    struct input *inputs;
    uint32_t inputs_count;
    enum aggregate aggregate;
    bool with_scores;
    uint64_t limit; /* ZINTERCARD stops at this many members; 0: no limit. */
};

struct result {
    struct zset_entry *entries; /* NULL for OUTPUT_COUNT. */
    size_t count;
};

/* ---- Parsing ---- */

/* Open the keys whose number is argument `at`. Return false after replying with an error. */
static bool open_inputs(struct data_call *call, uint32_t at, struct request *request)
{
    int64_t count;

    if (!data_parse_i64(call->reply, call->argv[at], &count)) {
        return false;
    }
    if (count < 1) {
        reply_error_printf(call->reply, "ERR at least 1 input key is needed for '%s' command",
                           call->command->name);
        return false;
    }
    if (count >= call->argc - at) {
        reply_error(call->reply, ERROR_SYNTAX);
        return false;
    }
    request->inputs_count = (uint32_t)count;
    request->inputs = ARENA_ARRAY(data_arena(call), struct input, request->inputs_count);
    for (uint32_t i = 0; i < request->inputs_count; i++) {
        struct data_key key = data_get(call, call->argv[at + 1 + i], DATA_LOOKUP | DATA_METADATA);
        struct input *input = &request->inputs[i];
        *input = (struct input){.has_scores = key.value.type == VALUE_ZSET, .weight = 1};
        if (!key.found) {
            continue;
        }
        if (!input->has_scores && key.value.type != VALUE_SET) {
            reply_error(call->reply, ERROR_WRONG_TYPE);
            return false;
        }
        input->collection = collection_open_found(call, &key);
        input->count =
            input->has_scores ? zset_count(input->collection) : collection_count(input->collection);
    }
    return true;
}

static bool parse_weights(struct data_call *call, const struct bytes *weights,
                          struct request *request)
{
    for (uint32_t i = 0; i < request->inputs_count; i++) {
        if (!score_parse(call, weights[i], "ERR weight value is not a float",
                         &request->inputs[i].weight)) {
            return false;
        }
    }
    return true;
}

static bool parse_aggregate(struct data_call *call, struct bytes text, enum aggregate *aggregate)
{
    static const char *const NAMES[] = {"SUM", "MIN", "MAX"};

    for (unsigned i = 0; i < ARRAY_COUNT(NAMES); i++) {
        if (bytes_match_option(text, NAMES[i])) {
            *aggregate = (enum aggregate)i;
            return true;
        }
    }
    reply_error(call->reply, ERROR_SYNTAX);
    return false;
}

static bool parse_limit(struct data_call *call, struct bytes text, uint64_t *limit)
{
    int64_t value;

    if (!bytes_to_i64(text, &value) || value < 0) {
        reply_error(call->reply, "ERR LIMIT can't be negative");
        return false;
    }
    *limit = (uint64_t)value;
    return true;
}

/* Parse the whole command and open its inputs. Return false after replying with an error. */
static bool parse_request(struct data_call *call, enum output output, struct request *request)
{
    enum combine_operation operation = (enum combine_operation)call->command->variant;
    bool has_weights = operation != COMBINE_DIFFERENCE && output != OUTPUT_COUNT;
    uint32_t at = output == OUTPUT_STORE ? 2 : 1;

    *request = (struct request){.operation = operation, .output = output};
    bool is_valid = open_inputs(call, at, request);
    for (at += 1 + request->inputs_count; is_valid && at < call->argc; at++) {
        struct bytes option = call->argv[at];
        uint32_t rest = call->argc - at - 1;
        if (has_weights && rest >= request->inputs_count && bytes_match_option(option, "WEIGHTS")) {
            is_valid = parse_weights(call, call->argv + at + 1, request);
            at += request->inputs_count;
        } else if (has_weights && rest > 0 && bytes_match_option(option, "AGGREGATE")) {
            is_valid = parse_aggregate(call, call->argv[++at], &request->aggregate);
        } else if (output == OUTPUT_REPLY && bytes_match_option(option, "WITHSCORES")) {
            request->with_scores = true;
        } else if (output == OUTPUT_COUNT && rest > 0 && bytes_match_option(option, "LIMIT")) {
            is_valid = parse_limit(call, call->argv[++at], &request->limit);
        } else {
            reply_error(call->reply, ERROR_SYNTAX);
            is_valid = false;
        }
    }
    return is_valid;
}

/* ---- Computing ---- */

/* Infinity times 0, and the sum of opposite infinities, count as 0. */
static double zero_if_nan(double score)
{
    return isnan(score) ? 0 : score;
}

static double aggregate_scores(enum aggregate aggregate, double total, double score)
{
    switch (aggregate) {
    case AGGREGATE_MIN:
        return score < total ? score : total;
    case AGGREGATE_MAX:
        return score > total ? score : total;
    case AGGREGATE_SUM:
        break;
    }
    return zero_if_nan(total + score);
}

static double weighted_score(const struct input *input, struct bytes stored)
{
    return input->weight * (input->has_scores ? zset_decode_score(input->collection, stored) : 1);
}

static struct zset_entry entry_of(const struct input *input, struct element element)
{
    return (struct zset_entry){member_name(input->collection, element.key),
                               zero_if_nan(weighted_score(input, element.value))};
}

/* Look up the element key of the first input's member in the other inputs. Return true if the
 * member belongs to the intersection or difference, and aggregate its scores into `*score`. */
static bool probe_others(const struct request *request, struct bytes key, double *score)
{
    bool must_exist = request->operation == COMBINE_INTERSECTION;

    for (uint32_t i = 1; i < request->inputs_count; i++) {
        const struct input *input = &request->inputs[i];
        struct bytes stored;
        bool exists = input->count > 0 && collection_get(input->collection, key, &stored);
        if (exists != must_exist) {
            return false;
        }
        if (exists) {
            *score = aggregate_scores(request->aggregate, *score, weighted_score(input, stored));
        }
    }
    return true;
}

/* Compute an intersection or a difference. */
static struct result filter_first(struct data_call *call, const struct request *request)
{
    const struct input *first = &request->inputs[0];
    struct result result = {.count = 0};
    struct element element;

    if (first->count == 0) {
        return result;
    }
    struct collection_iterator iterator =
        collection_iterate(first->collection, 0, first->count, false);
    for (; collection_next(&iterator, &element); collection_release_pages(call)) {
        struct zset_entry entry = entry_of(first, element);
        data_charge(call, request->inputs_count - 1);
        if (!probe_others(request, element.key, &entry.score)) {
            continue;
        }
        if (request->output != OUTPUT_COUNT) {
            entry.member = collection_keep(call, entry.member);
            result.entries = data_grow_array(call, result.entries, result.count, sizeof(entry));
            result.entries[result.count] = entry;
        }
        if (++result.count == request->limit) {
            break;
        }
    }
    return result;
}

static int compare_members(struct data_call *call, const void *a, const void *b)
{
    const struct zset_entry *left = a, *right = b;

    return data_compare(call, left->member, right->member);
}

/* Compute a union. The sort is stable, so scores are aggregated in the order of the inputs. */
static struct result merge_all(struct data_call *call, const struct request *request)
{
    size_t total = 0;
    struct element element;

    for (uint32_t i = 0; i < request->inputs_count; i++) {
        total += request->inputs[i].count;
    }
    struct zset_entry *entries = data_alloc_array(call, total, sizeof(struct zset_entry));
    size_t count = 0;
    for (uint32_t i = 0; i < request->inputs_count; i++) {
        const struct input *input = &request->inputs[i];
        if (input->count == 0) {
            continue;
        }
        struct collection_iterator iterator =
            collection_iterate(input->collection, 0, input->count, false);
        while (collection_next(&iterator, &element)) {
            entries[count++] = entry_of(input, element);
        }
    }
    merge_sort(call, entries, total, sizeof(*entries), compare_members);
    count = 0;
    for (size_t i = 0; i < total;) {
        struct zset_entry entry = entries[i++];
        for (; i < total && bytes_equal(entries[i].member, entry.member); i++) {
            entry.score = aggregate_scores(request->aggregate, entry.score, entries[i].score);
        }
        entries[count++] = entry;
        data_charge(call, 1);
    }
    return (struct result){entries, count};
}

static int compare_sizes(struct data_call *call, const void *a, const void *b)
{
    const struct input *left = a, *right = b;

    (void)call;
    return (left->count > right->count) - (left->count < right->count);
}

static struct result compute(struct data_call *call, struct request *request)
{
    /* An intersection reads only its smallest input. A union uses the same order because Redis
     * does, and the order of additions affects a floating-point sum. */
    if (request->operation != COMBINE_DIFFERENCE) {
        merge_sort(call, request->inputs, request->inputs_count, sizeof(struct input),
                   compare_sizes);
    }
    return request->operation == COMBINE_UNION ? merge_all(call, request)
                                               : filter_first(call, request);
}

/* ---- Commands ---- */

static int compare_scores(struct data_call *call, const void *a, const void *b)
{
    const struct zset_entry *left = a, *right = b;

    if (left->score == right->score) {
        return data_compare(call, left->member, right->member);
    }
    return left->score < right->score ? -1 : 1;
}

void apply_zcombine(struct data_call *call)
{
    struct request request;

    if (!parse_request(call, OUTPUT_REPLY, &request)) {
        return;
    }
    struct result result = compute(call, &request);
    merge_sort(call, result.entries, result.count, sizeof(struct zset_entry), compare_scores);
    score_reply_array(call->reply, result.count, request.with_scores);
    for (size_t i = 0; i < result.count; i++) {
        score_reply_entry(call->reply, result.entries[i], request.with_scores);
        data_charge(call, 1);
    }
}

void apply_zcombine_store(struct data_call *call)
{
    struct request request;

    if (!parse_request(call, OUTPUT_STORE, &request)) {
        return;
    }
    struct result result = compute(call, &request);
    struct collection *destination = collection_create(call, call->argv[1], VALUE_ZSET);
    for (size_t i = 0; i < result.count; i++) {
        (void)zset_put(call, destination, result.entries[i]);
    }
    collection_save(destination, NOTIFY_ZSET, call->command->name);
    reply_integer(call->reply, (int64_t)result.count);
}

void apply_zintercard(struct data_call *call)
{
    struct request request;

    if (parse_request(call, OUTPUT_COUNT, &request)) {
        reply_integer(call->reply, (int64_t)compute(call, &request).count);
    }
}
