#include "redis/types/list/list.h"

#include "redis/types/blocking.h"
#include "redis/types/collection.h"

/* ---- Arguments ---- */

static bool can_block(const struct data_call *call)
{
    return call->command->path == PATH_BLOCKING;
}

/* Parse one of two keywords, and set `*is_second`. Otherwise reply with an error. */
static bool parse_choice(struct data_call *call, struct bytes text, const char *first,
                         const char *second, bool *is_second)
{
    *is_second = bytes_match_option(text, second);
    if (!*is_second && !bytes_match_option(text, first)) {
        reply_error(call->reply, ERROR_SYNTAX);
        return false;
    }
    return true;
}

/* Parse an integer of at least `least`. Otherwise reply with `error`. */
static bool parse_at_least(struct data_call *call, struct bytes text, int64_t least,
                           const char *error, uint64_t *out)
{
    int64_t number;

    if (!bytes_to_i64(text, &number) || number < least) {
        reply_error(call->reply, error);
        return false;
    }
    *out = (uint64_t)number;
    return true;
}

static uint64_t magnitude(int64_t number)
{
    return number < 0 ? 0 - (uint64_t)number : (uint64_t)number;
}

/* Convert an index, which counts from the end if it is negative. Return false if it is outside. */
static bool rank_of_index(const struct collection *list, int64_t index, uint64_t *rank)
{
    *rank = index < 0 ? collection_count(list) - magnitude(index) : (uint64_t)index;
    return *rank < collection_count(list);
}

/* Open argument 1, and resolve the inclusive range in arguments 2 and 3 to `*count` elements from
 * rank `*first` on. Return NULL after an error reply. */
static struct collection *open_range(struct data_call *call, unsigned access, uint64_t *first,
                                     uint64_t *count)
{
    int64_t start, stop;

    if (!data_parse_i64(call->reply, call->argv[2], &start) ||
        !data_parse_i64(call->reply, call->argv[3], &stop)) {
        return NULL;
    }
    struct collection *list = collection_open(call, call->argv[1], VALUE_LIST, access);
    int64_t length = list != NULL ? (int64_t)collection_count(list) : 0;
    if (start < 0) {
        start = MAX(start + length, (int64_t)0);
    }
    stop = stop < 0 ? stop + length : MIN(stop, length - 1);
    *first = start <= stop ? (uint64_t)start : 0;
    *count = start <= stop ? (uint64_t)(stop - start) + 1 : 0;
    return list;
}

/* ---- The ends ---- */

static void push(struct collection *list, bool right, struct bytes element)
{
    collection_insert_at(list, right ? collection_count(list) : 0, element);
}

static void save_push(struct collection *list, bool right)
{
    collection_save(list, NOTIFY_LIST, right ? "rpush" : "lpush");
}

static void save_pop(struct collection *list, bool right)
{
    collection_save(list, NOTIFY_LIST, right ? "rpop" : "lpop");
}

/* Remove `count` elements at one end, and append each to the reply. The list has that many. */
static void pop_to_reply(struct data_call *call, struct collection *list, bool right,
                         uint64_t count)
{
    uint64_t first = right ? collection_count(list) - count : 0;
    struct collection_iterator iterator = collection_iterate(list, first, count, right);
    struct element element;

    while (collection_next(&iterator, &element)) {
        reply_bulk(call->reply, element.value);
    }
    collection_remove_range(list, first, count);
    save_pop(list, right);
}

void apply_list_push(struct data_call *call)
{
    struct collection *list = collection_open(call, call->argv[1], VALUE_LIST, 0);
    bool right = (call->command->variant & LIST_RIGHT) != 0;

    if (list == NULL) {
        return;
    }
    if (collection_count(list) > 0 || (call->command->variant & LIST_IF_EXISTS) == 0) {
        for (uint32_t i = 2; i < call->argc; i++) {
            push(list, right, call->argv[i]);
        }
        save_push(list, right);
    }
    reply_integer(call->reply, (int64_t)collection_count(list));
}

void apply_list_pop(struct data_call *call)
{
    bool has_count = call->argc == 3;
    uint64_t count = 1;

    if (call->argc > 3) {
        reply_error_printf(call->reply, "ERR wrong number of arguments for '%s' command",
                           call->command->name);
        return;
    }
    if (has_count && !parse_at_least(call, call->argv[2], 0,
                                     "ERR value is out of range, must be positive", &count)) {
        return;
    }
    struct collection *list = collection_open(call, call->argv[1], VALUE_LIST, 0);
    if (list == NULL) {
        return;
    }
    if (collection_count(list) == 0) {
        (has_count ? reply_null_array : reply_null)(call->reply);
        return;
    }
    count = MIN(count, collection_count(list));
    if (has_count) {
        reply_array(call->reply, count);
    }
    if (count > 0) {
        pop_to_reply(call, list, (call->command->variant & LIST_RIGHT) != 0, count);
    }
}

/* Pop from the first of the request's keys that has elements, and reply with its name and the
 * elements. If `count` is 0, one element is popped and is not put into an array. */
static void pop_first_list(struct data_call *call, const struct blocking_request *request,
                           bool right, uint64_t count)
{
    for (uint32_t i = 0; i < request->keys_count; i++) {
        if (blocking_skips_key(call, request->keys[i], VALUE_LIST)) {
            continue;
        }
        struct collection *list = collection_open(call, request->keys[i], VALUE_LIST, 0);
        if (list == NULL) {
            return;
        }
        if (collection_count(list) > 0) {
            count = MIN(count, collection_count(list));
            reply_array(call->reply, 2);
            reply_bulk(call->reply, request->keys[i]);
            if (count > 0) {
                reply_array(call->reply, count);
            }
            pop_to_reply(call, list, right, MAX(count, (uint64_t)1));
            return;
        }
    }
    reply_null_array(call->reply);
    blocking_wait(call, request);
}

void apply_list_blocking_pop(struct data_call *call)
{
    struct blocking_request request = {
        .keys = call->argv + 1, .keys_count = call->argc - 2, .type = VALUE_LIST};

    if (blocking_parse_seconds(call, call->argv[call->argc - 1], &request.timeout_ms)) {
        pop_first_list(call, &request, (call->command->variant & LIST_RIGHT) != 0, 0);
    }
}

void apply_lmpop(struct data_call *call)
{
    uint32_t at = can_block(call) ? 2 : 1;
    uint64_t keys_count, count = 0;
    bool right;

    if (!parse_at_least(call, call->argv[at++], 1, "ERR numkeys should be greater than 0",
                        &keys_count)) {
        return;
    }
    if (keys_count >= call->argc - at) {
        reply_error(call->reply, ERROR_SYNTAX);
        return;
    }
    struct blocking_request request = {
        .keys = call->argv + at, .keys_count = (uint32_t)keys_count, .type = VALUE_LIST};
    at += request.keys_count;
    if (!parse_choice(call, call->argv[at], "LEFT", "RIGHT", &right)) {
        return;
    }
    for (at++; at < call->argc; at += 2) {
        if (count > 0 || at + 1 == call->argc || !bytes_match_option(call->argv[at], "COUNT")) {
            reply_error(call->reply, ERROR_SYNTAX);
            return;
        }
        if (!parse_at_least(call, call->argv[at + 1], 1, "ERR count should be greater than 0",
                            &count)) {
            return;
        }
    }
    if (!can_block(call) || blocking_parse_seconds(call, call->argv[1], &request.timeout_ms)) {
        pop_first_list(call, &request, right, MAX(count, (uint64_t)1));
    }
}

/* Move one element from the list in argument 1 to the list in argument 2. */
static void move(struct data_call *call, bool from_right, bool to_right)
{
    struct blocking_request request = {.keys = call->argv + 1, .keys_count = 1, .type = VALUE_LIST};
    struct collection *source = NULL;

    if (can_block(call) &&
        !blocking_parse_seconds(call, call->argv[call->argc - 1], &request.timeout_ms)) {
        return;
    }
    if (!blocking_skips_key(call, call->argv[1], VALUE_LIST)) {
        source = collection_open(call, call->argv[1], VALUE_LIST, 0);
        if (source == NULL) {
            return;
        }
    }
    if (source == NULL || collection_count(source) == 0) {
        reply_null(call->reply);
        blocking_wait(call, &request);
        return;
    }
    struct collection *destination = collection_open(call, call->argv[2], VALUE_LIST, 0);
    if (destination == NULL) {
        return;
    }
    uint64_t rank = from_right ? collection_count(source) - 1 : 0;
    struct bytes element = collection_at(source, rank).value;
    collection_remove_range(source, rank, 1);
    push(destination, to_right, element);
    save_push(destination, to_right);
    save_pop(source, from_right);
    reply_bulk(call->reply, element);
}

void apply_lmove(struct data_call *call)
{
    bool from_right, to_right;

    if (parse_choice(call, call->argv[3], "LEFT", "RIGHT", &from_right) &&
        parse_choice(call, call->argv[4], "LEFT", "RIGHT", &to_right)) {
        move(call, from_right, to_right);
    }
}

void apply_rpoplpush(struct data_call *call)
{
    move(call, true /* from_right */, false /* to_right */);
}

/* ---- Indexes ---- */

void apply_llen(struct data_call *call)
{
    struct collection *list = collection_open(call, call->argv[1], VALUE_LIST, DATA_LOOKUP);

    if (list != NULL) {
        reply_integer(call->reply, (int64_t)collection_count(list));
    }
}

void apply_lindex(struct data_call *call)
{
    struct collection *list = collection_open(call, call->argv[1], VALUE_LIST, DATA_LOOKUP);
    int64_t index = 0;
    uint64_t rank;

    if (list == NULL ||
        (collection_count(list) > 0 && !data_parse_i64(call->reply, call->argv[2], &index))) {
        return;
    }
    if (rank_of_index(list, index, &rank)) {
        reply_bulk(call->reply, collection_at(list, rank).value);
    } else {
        reply_null(call->reply);
    }
}

void apply_lset(struct data_call *call)
{
    struct collection *list = collection_open(call, call->argv[1], VALUE_LIST, 0);
    int64_t index;
    uint64_t rank;

    if (list == NULL) {
        return;
    }
    if (collection_count(list) == 0) {
        reply_error(call->reply, "ERR no such key");
        return;
    }
    if (!data_parse_i64(call->reply, call->argv[2], &index)) {
        return;
    }
    if (!rank_of_index(list, index, &rank)) {
        reply_error(call->reply, "ERR index out of range");
        return;
    }
    collection_set_at(list, rank, call->argv[3]);
    collection_save(list, NOTIFY_LIST, "lset");
    reply_ok(call->reply);
}

void apply_lrange(struct data_call *call)
{
    uint64_t first, count;
    struct collection *list = open_range(call, DATA_LOOKUP, &first, &count);
    struct element element;

    if (list == NULL) {
        return;
    }
    struct collection_iterator iterator = collection_iterate(list, first, count, false);
    reply_array(call->reply, count);
    while (collection_next(&iterator, &element)) {
        reply_bulk(call->reply, element.value);
    }
}

void apply_ltrim(struct data_call *call)
{
    uint64_t first, count;
    struct collection *list = open_range(call, 0, &first, &count);

    if (list == NULL) {
        return;
    }
    if (collection_count(list) > 0) {
        collection_remove_range(list, first + count, collection_count(list) - first - count);
        collection_remove_range(list, 0, first);
        collection_save(list, NOTIFY_LIST, "ltrim");
    }
    reply_ok(call->reply);
}

/* ---- Searching ---- */

/* Advance to the next element that equals `wanted`. Return false if there is none. Afterwards
 * iterator->left is the number of elements of the range beyond the match. */
static bool find_next(struct data_call *call, struct collection_iterator *iterator,
                      struct bytes wanted)
{
    struct element element;

    while (iterator->left > 0) {
        collection_release_pages(call);
        if (collection_next(iterator, &element) && bytes_equal(element.value, wanted)) {
            return true;
        }
    }
    return false;
}

/* Iterate over the `count` elements at the right end from the left, or over those at the left end
 * from the right. */
static struct collection_iterator iterate_rest(struct collection *list, uint64_t count,
                                               bool backward)
{
    return collection_iterate(list, backward ? 0 : collection_count(list) - count, count, backward);
}

void apply_linsert(struct data_call *call)
{
    bool after;

    if (!parse_choice(call, call->argv[2], "BEFORE", "AFTER", &after)) {
        return;
    }
    struct collection *list = collection_open(call, call->argv[1], VALUE_LIST, 0);
    if (list == NULL) {
        return;
    }
    uint64_t length = collection_count(list);
    struct collection_iterator iterator = collection_iterate(list, 0, length, false);
    if (!find_next(call, &iterator, call->argv[3])) {
        reply_integer(call->reply, length == 0 ? 0 : -1);
        return;
    }
    collection_insert_at(list, length - iterator.left - (after ? 0 : 1), call->argv[4]);
    collection_save(list, NOTIFY_LIST, "linsert");
    reply_integer(call->reply, (int64_t)length + 1);
}

void apply_lrem(struct data_call *call)
{
    int64_t count;

    if (!data_parse_i64(call->reply, call->argv[2], &count)) {
        return;
    }
    struct collection *list = collection_open(call, call->argv[1], VALUE_LIST, 0);
    if (list == NULL) {
        return;
    }
    uint64_t removed = 0, left = collection_count(list);
    for (; count == 0 || removed < magnitude(count); removed++) {
        struct collection_iterator iterator = iterate_rest(list, left, count < 0);
        if (!find_next(call, &iterator, call->argv[3])) {
            break;
        }
        left = iterator.left;
        collection_remove_range(list, count < 0 ? left : collection_count(list) - left - 1, 1);
    }
    if (removed > 0) {
        collection_save(list, NOTIFY_LIST, "lrem");
    }
    reply_integer(call->reply, (int64_t)removed);
}

struct lpos_options {
    int64_t rank;
    uint64_t count, length_max; /* 0: no limit. */
    bool has_count;
};

static bool parse_lpos_option(struct data_call *call, uint32_t at, struct lpos_options *options)
{
    struct bytes name = at + 1 < call->argc ? call->argv[at] : BYTES_LITERAL("");

    if (bytes_match_option(name, "COUNT")) {
        options->has_count = true;
        return parse_at_least(call, call->argv[at + 1], 0, "ERR COUNT can't be negative",
                              &options->count);
    }
    if (bytes_match_option(name, "MAXLEN")) {
        return parse_at_least(call, call->argv[at + 1], 0, "ERR MAXLEN can't be negative",
                              &options->length_max);
    }
    if (!bytes_match_option(name, "RANK")) {
        reply_error(call->reply, ERROR_SYNTAX);
        return false;
    }
    if (!data_parse_i64(call->reply, call->argv[at + 1], &options->rank)) {
        return false;
    }
    if (options->rank == INT64_MIN) {
        reply_error(call->reply, "ERR value is out of range, value must between "
                                 "-9223372036854775807 and 9223372036854775807");
        return false;
    }
    if (options->rank == 0) {
        reply_error(call->reply,
                    "ERR RANK can't be zero: use 1 to start from the first match, 2 from the "
                    "second ... or use negative to start from the end of the list");
    }
    return options->rank != 0;
}

/* Return the indexes of the matches in data_arena, and set `*count`. */
static const uint64_t *find_positions(struct data_call *call, struct collection *list,
                                      const struct lpos_options *options, size_t *count)
{
    bool backward = options->rank < 0;
    uint64_t length = collection_count(list), skipped = 0, *indexes = NULL;
    uint64_t examined = options->length_max == 0 ? length : MIN(length, options->length_max);
    uint64_t first = backward ? length - examined : 0;
    struct collection_iterator iterator = collection_iterate(list, first, examined, backward);

    *count = 0;
    while ((options->count == 0 || *count < options->count) &&
           find_next(call, &iterator, call->argv[2])) {
        if (++skipped < magnitude(options->rank)) {
            continue;
        }
        indexes = data_grow_array(call, indexes, *count, sizeof(*indexes));
        indexes[(*count)++] = backward ? first + iterator.left : examined - iterator.left - 1;
    }
    return indexes;
}

void apply_lpos(struct data_call *call)
{
    struct lpos_options options = {.rank = 1, .count = 1};
    size_t count;

    for (uint32_t at = 3; at < call->argc; at += 2) {
        if (!parse_lpos_option(call, at, &options)) {
            return;
        }
    }
    struct collection *list = collection_open(call, call->argv[1], VALUE_LIST, DATA_LOOKUP);
    if (list == NULL) {
        return;
    }
    const uint64_t *indexes = find_positions(call, list, &options, &count);
    if (options.has_count) {
        reply_array(call->reply, count);
    } else if (count == 0) {
        reply_null(call->reply);
    }
    for (size_t i = 0; i < count; i++) {
        reply_integer(call->reply, (int64_t)indexes[i]);
    }
}
