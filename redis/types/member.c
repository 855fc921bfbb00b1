#include "redis/types/member.h"

#include "base/hash.h"
#include "redis/resp/glob.h"

#include <stdlib.h>

enum {
    SCAN_COUNT_DEFAULT = 10,
    SMALL_SIZE_MAX = 128 * 1024, /* Above the size of every listpack with Redis's defaults. */
    VARINT_SIZE_MAX = 10,
};

/* ---- Keys ---- */

static struct bytes key_of(struct data_call *call, uint32_t hash, struct bytes name)
{
    uint8_t *key = arena_alloc(data_arena(call), MEMBER_PREFIX_SIZE + name.size);

    key[0] = MEMBER_TAG;
    be32_set(key + 1, hash);
    if (name.size > 0) {
        memcpy(key + MEMBER_PREFIX_SIZE, name.data, name.size);
    }
    return (struct bytes){key, MEMBER_PREFIX_SIZE + name.size};
}

static uint32_t hash_of(struct bytes name)
{
    return (uint32_t)(hash_xxh3(name) >> 32);
}

struct bytes member_key(struct data_call *call, struct bytes name)
{
    return key_of(call, hash_of(name), name);
}

struct bytes member_name(struct collection *collection, struct bytes key)
{
    if (key.size < MEMBER_PREFIX_SIZE || key.data[0] != MEMBER_TAG) {
        collection_fail_corrupt(collection);
    }
    return (struct bytes){key.data + MEMBER_PREFIX_SIZE, key.size - MEMBER_PREFIX_SIZE};
}

/* ---- Iteration ---- */

static uint64_t count_members(const struct collection *collection, const struct member_type *type)
{
    return collection_count(collection) / type->elements_per_member;
}

static struct element member_at(struct collection *collection, uint64_t rank)
{
    struct element member = collection_at(collection, rank);

    member.key = member_name(collection, member.key);
    return member;
}

struct member_iterator member_iterate(struct data_call *call, struct collection *collection,
                                      const struct member_type *type)
{
    struct member_iterator iterator = {0};

    iterator.is_small = type->list_small(call, collection, &iterator.small);
    if (!iterator.is_small) {
        iterator.large = collection_iterate(collection, 0, count_members(collection, type), false);
    }
    return iterator;
}

bool member_next(struct member_iterator *iterator, struct element *member)
{
    if (iterator->is_small) {
        if (iterator->small.count == 0) {
            return false;
        }
        iterator->small.count--;
        *member = *iterator->small.items++;
        return true;
    }
    if (!collection_next(&iterator->large, member)) {
        return false;
    }
    member->key = member_name(iterator->large.collection, member->key);
    return true;
}

/* ---- HSCAN, SSCAN and ZSCAN ---- */

struct scan {
    uint64_t cursor; /* The lowest hash to return. */
    uint64_t count;
    bool has_pattern;
    struct bytes pattern;
};

bool member_parse_cursor(struct reply *reply, struct bytes text, uint64_t *cursor)
{
    bool has_sign = text.size > 0 && (text.data[0] == '-' || text.data[0] == '+');
    bool is_valid = !has_sign || (text.size > 1 && text.data[1] != 0);
    uint64_t value = 0;

    for (size_t i = has_sign; is_valid && i < text.size && text.data[i] != 0; i++) {
        uint8_t digit = (uint8_t)(text.data[i] - '0');
        is_valid = digit <= 9 && value <= (UINT64_MAX - digit) / 10;
        value = value * 10 + digit;
    }
    if (!is_valid) {
        reply_error(reply, "ERR invalid cursor");
        return false;
    }
    *cursor = has_sign && text.data[0] == '-' ? 0 - value : value;
    return true;
}

/* Parse [MATCH pattern] [COUNT count]. Return false after replying with an error. */
static bool parse_scan_options(struct data_call *call, struct scan *scan)
{
    for (uint32_t i = 3; i < call->argc; i += 2) {
        bool has_value = i + 1 < call->argc;
        int64_t count = 0;
        if (has_value && bytes_match_option(call->argv[i], "MATCH")) {
            scan->pattern = call->argv[i + 1];
            scan->has_pattern = !bytes_equal(scan->pattern, BYTES_LITERAL("*"));
            continue;
        }
        if (has_value && bytes_match_option(call->argv[i], "COUNT") &&
            !data_parse_i64(call->reply, call->argv[i + 1], &count)) {
            return false;
        }
        if (count < 1) {
            reply_error(call->reply, ERROR_SYNTAX);
            return false;
        }
        scan->count = (uint64_t)count;
    }
    return true;
}

/* Return the number of members whose hash is below `hash`, which may exceed 32 bits. */
static uint64_t rank_of_hash(struct data_call *call, struct collection *collection, uint64_t total,
                             uint64_t hash)
{
    return hash > UINT32_MAX
               ? total
               : collection_rank(collection, key_of(call, (uint32_t)hash, (struct bytes){0}));
}

/* Return the next scan->count members of `total`, and advance the cursor. A cursor cannot point
 * between members with the same hash, so those are returned together. */
static struct member_list scan_large(struct data_call *call, struct collection *collection,
                                     uint64_t total, struct scan *scan)
{
    uint64_t first = MIN(rank_of_hash(call, collection, total, scan->cursor), total);
    uint64_t end = total;

    if (scan->count < total - first) {
        scan->cursor = (uint64_t)hash_of(member_at(collection, first + scan->count - 1).key) + 1;
        end = rank_of_hash(call, collection, total, scan->cursor);
    }
    if (end < first || end > total) {
        collection_fail_corrupt(collection);
    }
    scan->cursor = end == total ? 0 : scan->cursor;
    struct member_list list = {data_alloc_array(call, end - first, sizeof(struct element)), 0};
    struct member_iterator members = {
        .large = collection_iterate(collection, first, end - first, false)};
    for (struct element member; member_next(&members, &member);) {
        list.items[list.count++] = member;
    }
    return list;
}

/* Keep the members that match. Return false after replying with an error. */
static bool filter_members(struct data_call *call, struct bytes pattern, struct member_list *list)
{
    uint64_t budget = GLOB_STEPS;
    size_t kept = 0;

    for (size_t i = 0; i < list->count; i++) {
        enum glob_result result = glob_match(pattern, list->items[i].key, &budget);
        if (result == GLOB_OVER_BUDGET) {
            reply_error(call->reply, ERROR_PATTERN_COST);
            return false;
        }
        if (result == GLOB_MATCH) {
            list->items[kept++] = list->items[i];
        }
        data_charge(call, 1);
    }
    list->count = kept;
    return true;
}

void member_scan(struct data_call *call, const struct member_type *type)
{
    struct scan scan = {.count = SCAN_COUNT_DEFAULT};
    struct member_list list = {0};

    if (!member_parse_cursor(call->reply, call->argv[2], &scan.cursor)) {
        return;
    }
    struct collection *collection = collection_open(call, call->argv[1], type->type, DATA_LOOKUP);
    if (collection == NULL) {
        return;
    }
    uint64_t total = count_members(collection, type);
    if (total > 0 && !parse_scan_options(call, &scan)) { /* Redis ignores them without a key. */
        return;
    }
    if (total == 0 || type->list_small(call, collection, &list)) {
        scan.cursor = 0;
    } else {
        list = scan_large(call, collection, total, &scan);
    }
    if (scan.has_pattern && !filter_members(call, scan.pattern, &list)) {
        return;
    }
    reply_array(call->reply, 2);
    reply_bulk_u64(call->reply, scan.cursor);
    reply_array(call->reply, type->reply_value != NULL ? 2 * list.count : list.count);
    for (size_t i = 0; i < list.count; i++) {
        reply_bulk(call->reply, list.items[i].key);
        if (type->reply_value != NULL) {
            type->reply_value(call, collection, list.items[i].value, true /* in_scan */);
        }
        data_charge(call, 1);
    }
}

/* ---- HRANDFIELD, SRANDMEMBER and ZRANDMEMBER ---- */

struct sample {
    struct data_call *call;
    const struct member_type *type;
    struct collection *collection;
    bool with_values;
};

uint64_t member_random_below(struct data_call *call, uint64_t end)
{
    ASSERT(end > 0);
    return data_random(call) % end; /* The bias is below end / 2^64. */
}

/* Parse count [WITHVALUES]. Return false after replying with an error. */
static bool parse_sample(struct sample *sample, int64_t *count)
{
    struct data_call *call = sample->call;
    const char *option = sample->type->values_option;
    const char *error = NULL;

    sample->with_values = call->argc > 3;
    if (sample->with_values && option == NULL) {
        error = ERROR_SYNTAX;
    } else if (!bytes_to_i64(call->argv[2], count)) {
        error = ERROR_NOT_INTEGER;
    } else if (*count == INT64_MIN) {
        error = "ERR value is out of range, value must between -9223372036854775807 and "
                "9223372036854775807";
    } else if (sample->with_values &&
               (call->argc > 4 || !bytes_match_option(call->argv[3], option))) {
        error = ERROR_SYNTAX;
    } else if (sample->with_values && (*count < -(INT64_MAX / 2) || *count > INT64_MAX / 2)) {
        error = "ERR value is out of range";
    }
    if (error != NULL) {
        reply_error(call->reply, error);
    }
    return error == NULL;
}

static void reply_sampled(const struct sample *sample, struct element member)
{
    struct data_call *call = sample->call;

    if (sample->with_values && call->reply->resp >= 3) {
        reply_array(call->reply, 2);
    }
    reply_bulk(call->reply, member.key);
    if (sample->with_values) {
        sample->type->reply_value(call, sample->collection, member.value, false /* in_scan */);
    }
    data_charge(call, 1);
}

/* Add `rank` to a hash set with linear probing, whose slots hold rank + 1. Return false if it was
 * there already. */
static bool rank_set_add(uint64_t *slots, size_t slots_count, uint64_t rank)
{
    size_t at = hash_xxh3((struct bytes){(const uint8_t *)&rank, sizeof(rank)}) % slots_count;

    for (; slots[at] != 0; at = (at + 1) % slots_count) {
        if (slots[at] == rank + 1) {
            return false;
        }
    }
    slots[at] = rank + 1;
    return true;
}

/* Reply with `count` different members of `total`, by Floyd's algorithm (Bentley and Floyd, "A
 * sample of brilliance", 1987). */
static void reply_distinct(const struct sample *sample, uint64_t count, uint64_t total)
{
    size_t slots_count = 2 * count;
    uint64_t *slots = data_alloc_array(sample->call, slots_count, sizeof(*slots));

    memset(slots, 0, slots_count * sizeof(*slots));
    for (uint64_t last = total - count; last < total; last++) {
        uint64_t rank = member_random_below(sample->call, last + 1);
        if (!rank_set_add(slots, slots_count, rank)) {
            rank = last;
            rank_set_add(slots, slots_count, rank);
        }
        reply_sampled(sample, member_at(sample->collection, rank));
    }
}

/* Reply with `count` different members, or with -count members that may repeat. */
static void reply_sample(const struct sample *sample, int64_t count)
{
    struct data_call *call = sample->call;
    uint64_t total = count_members(sample->collection, sample->type);
    uint64_t size = count < 0 && total > 0 ? (uint64_t)-count : MIN((uint64_t)count, total);

    reply_array(call->reply, sample->with_values && call->reply->resp < 3 ? 2 * size : size);
    if (count < 0) {
        for (uint64_t i = 0; i < size; i++) {
            reply_sampled(sample, member_at(sample->collection, member_random_below(call, total)));
        }
    } else if (size == total) {
        struct member_iterator members = member_iterate(call, sample->collection, sample->type);
        for (struct element member; member_next(&members, &member);) {
            reply_sampled(sample, member);
        }
    } else if (size > 0) {
        reply_distinct(sample, size, total);
    }
}

void member_random(struct data_call *call, const struct member_type *type)
{
    struct sample sample = {.call = call, .type = type};
    int64_t count = 0;

    if (call->argc > 2 && !parse_sample(&sample, &count)) {
        return;
    }
    sample.collection = collection_open(call, call->argv[1], type->type, DATA_LOOKUP);
    if (sample.collection == NULL) {
        return;
    }
    uint64_t total = count_members(sample.collection, type);
    if (call->argc > 2) {
        reply_sample(&sample, count);
    } else if (total == 0) {
        reply_null(call->reply);
    } else {
        reply_sampled(&sample, member_at(sample.collection, member_random_below(call, total)));
    }
}

/* ---- Insertion order ---- */

/* Return `sequence varint | value`. */
static struct bytes encode_stored(struct data_call *call, uint64_t sequence, struct bytes value)
{
    struct buf out = arena_buf(data_arena(call), VARINT_SIZE_MAX + value.size);

    buf_put_varint(&out, sequence);
    buf_put_bytes(&out, value);
    return buf_bytes(&out);
}

static uint64_t sequence_of(struct bytes stored)
{
    struct reader in = reader_of(stored);

    return reader_varint(&in);
}

struct bytes member_value(struct collection *collection, struct bytes stored)
{
    struct reader in = reader_of(stored);

    reader_varint(&in);
    if (in.failed) {
        collection_fail_corrupt(collection);
    }
    return reader_bytes(&in, reader_left(&in));
}

bool member_get(struct data_call *call, struct collection *collection, struct bytes name,
                struct bytes *value)
{
    struct bytes stored;
    bool found = collection_get(collection, member_key(call, name), &stored);

    if (found && value != NULL) {
        *value = member_value(collection, stored);
    }
    return found;
}

bool member_put(struct data_call *call, struct collection *collection, struct bytes name,
                struct bytes value)
{
    struct bytes key = member_key(call, name), stored;
    bool is_new = !collection_get(collection, key, &stored);
    uint64_t sequence = sequence_of(is_new ? collection_header(collection) : stored);

    if (is_new) {
        collection_set_header(collection, encode_stored(call, sequence + 1, (struct bytes){0}));
    }
    if (is_new || !bytes_equal(member_value(collection, stored), value)) {
        collection_put(collection, key, encode_stored(call, sequence, value));
    }
    return is_new;
}

/* Drop the header of an empty collection, so that collection_save deletes the key. */
static void drop_unused_header(struct collection *collection)
{
    if (collection_count(collection) == 0) {
        collection_set_header(collection, (struct bytes){0});
    }
}

bool member_remove(struct data_call *call, struct collection *collection, struct bytes name)
{
    bool existed = collection_remove(collection, member_key(call, name));

    drop_unused_header(collection);
    return existed;
}

void member_remove_range(struct collection *collection, uint64_t first, uint64_t count)
{
    collection_remove_range(collection, first, count);
    drop_unused_header(collection);
}

static int compare_sequences(const void *left, const void *right)
{
    uint64_t a = sequence_of(((const struct element *)left)->value);
    uint64_t b = sequence_of(((const struct element *)right)->value);

    return (a > b) - (a < b);
}

bool member_list_inserted(struct data_call *call, struct collection *collection, uint64_t count_max,
                          struct member_list *list)
{
    uint64_t count = collection_count(collection);

    if (count > count_max || collection_size(collection) > SMALL_SIZE_MAX) {
        return false;
    }
    *list = (struct member_list){ARENA_ARRAY(data_arena(call), struct element, count), 0};
    struct member_iterator members = {.large = collection_iterate(collection, 0, count, false)};
    for (struct element member; member_next(&members, &member);) {
        list->items[list->count++] = member;
    }
    qsort(list->items, list->count, sizeof(*list->items), compare_sequences);
    return true;
}
