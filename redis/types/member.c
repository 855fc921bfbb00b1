#include "redis/types/member.h"

#include "base/glob.h"
#include "base/hash.h"

#include <stdlib.h>

enum {
    SCAN_COUNT_DEFAULT = 10,
    SMALL_SIZE_MAX = 128 * 1024, /* Above the size of every listpack with Redis's defaults. */
    VARINT_SIZE_MAX = 10,
    TTL_TAG = 1,
    TTL_PREFIX_SIZE = 9, /* A tag and a time, in a key of the index and in a stored value. */
};

/* ---- Keys ---- */

static struct bytes key_of(struct data_call *call, uint32_t hash, struct bytes name)
{
    struct buf key = arena_buf(data_temporary_arena(call), MEMBER_PREFIX_SIZE + name.size);

    buf_put_u8(&key, MEMBER_TAG);
    buf_put_be32(&key, hash);
    data_append(call, &key, name);
    return buf_bytes(&key);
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

/* ---- Stored values ---- */

static struct bytes encode_stored(struct data_call *call, uint64_t sequence, struct member member)
{
    struct buf out =
        arena_buf(data_arena(call), TTL_PREFIX_SIZE + VARINT_SIZE_MAX + member.value.size);

    if (member.expiry_ms != 0) {
        buf_put_u8(&out, 0);
        buf_put_be64(&out, (uint64_t)member.expiry_ms);
    }
    buf_put_varint(&out, sequence);
    data_append(call, &out, member.value);
    return buf_bytes(&out);
}

/* Read a stored value up to the value. Return its sequence number, and set `*expiry_ms`. */
static uint64_t read_stored(struct reader *in, int64_t *expiry_ms)
{
    uint64_t sequence = reader_varint(in);

    *expiry_ms = 0;
    if (sequence == 0) {
        *expiry_ms = (int64_t)reader_be64(in);
        sequence = reader_varint(in);
        in->failed |= *expiry_ms <= 0;
    }
    return sequence;
}

static uint64_t sequence_of(struct bytes stored)
{
    struct reader in = reader_of(stored);
    int64_t ignored;

    return read_stored(&in, &ignored);
}

struct member member_decode(struct collection *collection, struct bytes stored)
{
    struct reader in = reader_of(stored);
    struct member member;

    (void)read_stored(&in, &member.expiry_ms);
    if (in.failed) {
        collection_fail_corrupt(collection);
    }
    member.value = reader_bytes(&in, reader_left(&in));
    return member;
}

struct bytes member_value(struct collection *collection, struct bytes stored)
{
    return member_decode(collection, stored).value;
}

static bool has_expired(struct member member, int64_t now_ms)
{
    return member.expiry_ms != 0 && member.expiry_ms <= now_ms;
}

/* ---- The index of expiry times ---- */

/* Return the key in the index of the member whose own key is `key`. */
static struct bytes ttl_key(struct data_call *call, int64_t expiry_ms, struct bytes key)
{
    struct buf out = arena_buf(data_arena(call), TTL_PREFIX_SIZE + key.size);

    buf_put_u8(&out, TTL_TAG);
    buf_put_be64(&out, (uint64_t)expiry_ms);
    buf_put(&out, key.data + 1, key.size - 1);
    return buf_bytes(&out);
}

/* Return the expiry time in a key of the index. */
static int64_t ttl_key_time(struct collection *collection, struct bytes key)
{
    if (key.size < TTL_PREFIX_SIZE + MEMBER_PREFIX_SIZE - 1 || key.data[0] != TTL_TAG ||
        (int64_t)be64_at(key.data + 1) <= 0) {
        collection_fail_corrupt(collection);
    }
    return (int64_t)be64_at(key.data + 1);
}

/* Return the number of elements that precede the index. */
static uint64_t ttl_index_rank(struct collection *collection)
{
    return collection_count(collection) - collection_ttls(collection)->count;
}

/* Return the number of stored members that expire by `until_ms`. */
static uint64_t count_expired(struct data_call *call, struct collection *collection,
                              int64_t until_ms)
{
    const struct field_ttls *ttls = collection_ttls(collection);

    if (ttls->count == 0 || ttls->first_ms > until_ms) {
        return 0;
    }
    struct bytes next = ttl_key(call, MIN(until_ms, INT64_MAX - 1) + 1, BYTES_LITERAL("\0"));
    uint64_t count = collection_rank(collection, next) - ttl_index_rank(collection);
    if (count > ttls->count) {
        collection_fail_corrupt(collection);
    }
    return count;
}

/* Bring the first and the last time in the head up to date. `removed_ms` and `added_ms` are the
 * times that the index has lost and gained, or 0. An end of the index is read only if it may have
 * moved inward. */
static void update_ttls(struct collection *collection, int64_t removed_ms, int64_t added_ms)
{
    struct field_ttls *ttls = collection_ttls(collection);
    uint64_t count = collection_count(collection);

    if (ttls->count > count / 2) {
        collection_fail_corrupt(collection);
    }
    if (ttls->count == 0) {
        *ttls = (struct field_ttls){0};
        return;
    }
    if (added_ms != 0 && (ttls->first_ms == 0 || added_ms <= ttls->first_ms)) {
        ttls->first_ms = added_ms;
    } else if (removed_ms == ttls->first_ms) {
        ttls->first_ms =
            ttl_key_time(collection, collection_at(collection, count - ttls->count).key);
    }
    if (2 * ttls->count < count) {
        ttls->end_ms = 0;
    } else if (ttls->end_ms != 0 && added_ms >= ttls->end_ms) {
        ttls->end_ms = added_ms;
    } else if (ttls->end_ms == 0 || removed_ms == ttls->end_ms) {
        ttls->end_ms = ttl_key_time(collection, collection_at(collection, count - 1).key);
    }
}

/* Follow a change of the member with `key`. A time of 0 means no TTL, or no member. */
static void change_ttl(struct data_call *call, struct collection *collection, struct bytes key,
                       int64_t old_ms, int64_t new_ms)
{
    struct field_ttls *ttls = collection_ttls(collection);

    if (ttls->count == 0 && old_ms == 0 && new_ms == 0) {
        return;
    }
    if (old_ms != new_ms) {
        if ((old_ms != 0 && !collection_remove(collection, ttl_key(call, old_ms, key))) ||
            (new_ms != 0 &&
             !collection_put(collection, ttl_key(call, new_ms, key), (struct bytes){0}))) {
            collection_fail_corrupt(collection);
        }
        ttls->count = ttls->count + (new_ms != 0) - (old_ms != 0);
    }
    update_ttls(collection, old_ms == new_ms ? 0 : old_ms, new_ms);
}

/* ---- Iteration ---- */

/* Return the number of stored members, including those that have expired. */
static uint64_t count_members(struct collection *collection, const struct member_type *type)
{
    return ttl_index_rank(collection) / type->elements_per_member;
}

/* Return the number of stored members that have expired. */
static uint64_t count_hidden(struct data_call *call, struct collection *collection)
{
    const struct field_ttls *ttls = collection_ttls(collection);

    if (!data_has_expired(call, collection_key(collection), ttls->first_ms)) {
        return 0;
    }
    uint64_t expired = count_expired(call, collection, call->context->now_ms);
    if (expired < ttls->count) { /* The result holds until the next member expires. */
        struct bytes next = collection_at(collection, ttl_index_rank(collection) + expired).key;
        (void)data_has_expired(call, collection_key(collection), ttl_key_time(collection, next));
    }
    return expired;
}

uint64_t member_count(struct data_call *call, struct collection *collection,
                      const struct member_type *type)
{
    return count_members(collection, type) - count_hidden(call, collection);
}

uint64_t member_count_expired(struct data_call *call, const struct data_key *key)
{
    int64_t first_ms = page_head_ttls(key->value.type, key->value.bytes).first_ms;

    return data_has_expired(call, key, first_ms)
               ? count_hidden(call, collection_open_found(call, key))
               : 0;
}

/* Iterate in the order of the tree over those of `count` stored members that have not expired. */
static struct member_iterator iterate_stored(struct data_call *call, struct collection *collection,
                                             uint64_t first, uint64_t count)
{
    return (struct member_iterator){
        .large = collection_iterate(collection, first, count, false),
        .expired_ms = collection_ttls(collection)->count > 0 ? call->context->now_ms : 0};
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
        return iterate_stored(call, collection, 0, count_members(collection, type));
    }
    for (size_t i = 0; i < iterator.small.count; i++) {
        struct element *member = &iterator.small.items[i];
        member->key = collection_keep(call, member->key);
        member->value = collection_keep(call, member->value);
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
    struct collection *collection = iterator->large.collection;
    do {
        if (!collection_next(&iterator->large, member)) {
            return false;
        }
    } while (iterator->expired_ms != 0 &&
             has_expired(member_decode(collection, member->value), iterator->expired_ms));
    member->key = member_name(collection, member->key);
    return true;
}

/* ---- HSCAN, SSCAN and ZSCAN ---- */

struct scan {
    const struct member_type *type;
    struct collection *collection;
    uint64_t cursor; /* The lowest hash to return. */
    uint64_t count;
    bool has_pattern, omits_values;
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

const char *member_scan_option_error(struct bytes option)
{
    return bytes_match_option(option, "NOVALUES") ? "ERR NOVALUES option can only be used in HSCAN"
           : bytes_match_option(option, "NOSCORES")
               ? "ERR NOSCORES option can only be used in ZSCAN"
               : ERROR_SYNTAX;
}

/* Parse the options of member_scan. Return false after replying with an error. */
static bool parse_scan_options(struct data_call *call, enum value_type type, struct scan *scan)
{
    for (uint32_t i = 3; i < call->argc; i++) {
        struct bytes option = call->argv[i];
        bool has_value = i + 1 < call->argc;
        int64_t count = 0;
        if (type != VALUE_SET &&
            bytes_match_option(option, type == VALUE_HASH ? "NOVALUES" : "NOSCORES")) {
            scan->omits_values = true;
            continue;
        }
        if (has_value && bytes_match_option(option, "MATCH")) {
            scan->pattern = call->argv[++i];
            scan->has_pattern = !bytes_equal(scan->pattern, BYTES_LITERAL("*"));
            continue;
        }
        if (has_value && bytes_match_option(option, "COUNT") &&
            !data_parse_i64(call->reply, call->argv[++i], &count)) {
            return false;
        }
        if (count < 1) {
            reply_error(call->reply, member_scan_option_error(option));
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

/* Iterate over the next scan->count members of `total`, and advance the cursor. A cursor cannot
 * point between members with the same hash, so those are returned together. */
static struct member_iterator scan_large(struct data_call *call, struct collection *collection,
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
    if (end == total) {
        scan->cursor = 0;
    }
    return iterate_stored(call, collection, first, end - first);
}

enum { GLOB_STEPS_PER_WORK = 32 }; /* For one unit of data_charge. */

/* Reply with the cursor and the members that match, or with an error. */
static void reply_scan(struct data_call *call, const struct scan *scan,
                       struct member_iterator *members)
{
    struct reply *reply = call->reply;
    size_t reply_start = reply->buf->size, count = 0;
    uint64_t budget = GLOB_STEPS;

    reply_array(reply, 2);
    reply_bulk_u64(reply, scan->cursor);
    size_t members_start = reply->buf->size;
    for (struct element member; member_next(members, &member);) {
        uint64_t budget_before = budget;
        enum glob_result result =
            scan->has_pattern ? glob_match(scan->pattern, member.key, &budget) : GLOB_MATCH;
        if (result == GLOB_OVER_BUDGET) {
            reply->buf->size = reply_start;
            reply_error(reply, ERROR_PATTERN_COST);
            return;
        }
        if (result == GLOB_MATCH) {
            reply_bulk(reply, member.key);
            count++;
        }
        if (result == GLOB_MATCH && !scan->omits_values) {
            scan->type->reply_value(call, scan->collection, member.value, true /* in_scan */);
            count++;
        }
        data_charge(call, 1 + (uint32_t)((budget_before - budget) / GLOB_STEPS_PER_WORK));
        collection_release_pages(call);
    }
    reply_array_since(reply, members_start, count);
}

void member_scan(struct data_call *call, const struct member_type *type)
{
    struct scan scan = {.count = SCAN_COUNT_DEFAULT, .omits_values = type->reply_value == NULL};

    if (!member_parse_cursor(call->reply, call->argv[2], &scan.cursor)) {
        return;
    }
    struct collection *collection = collection_open(call, call->argv[1], type->type, DATA_LOOKUP);
    if (collection == NULL) {
        return;
    }
    uint64_t total = count_members(collection, type);
    /* Redis ignores the options without a key. */
    if (total > 0 && !parse_scan_options(call, type->type, &scan)) {
        return;
    }
    scan.type = type;
    scan.collection = collection;
    struct member_iterator members = {.is_small = true};
    if (member_count(call, collection, type) > 0) {
        members = member_iterate(call, collection, type);
    }
    if (members.is_small) {
        scan.cursor = 0;
    } else {
        members = scan_large(call, collection, total, &scan);
    }
    reply_scan(call, &scan, &members);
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
    collection_release_pages(call);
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

/* Return a random member. While some have expired, this takes several draws. The rank must also be
 * new to the set `slots`, unless that is NULL. */
static struct element draw_member(const struct sample *sample, uint64_t *slots, size_t slots_count)
{
    struct collection *collection = sample->collection;
    uint64_t stored = count_members(collection, sample->type);

    /* Unless the index is wrong, the chance that all these draws fail is below e^-64. */
    for (uint64_t draws = 0; draws / 64 < stored; draws++) {
        uint64_t rank = member_random_below(sample->call, stored);
        struct element member = member_at(collection, rank);
        if ((collection_ttls(collection)->count == 0 ||
             !has_expired(member_decode(collection, member.value),
                          sample->call->context->now_ms)) &&
            (slots == NULL || rank_set_add(slots, slots_count, rank))) {
            return member;
        }
        collection_release_pages(sample->call);
    }
    collection_fail_corrupt(collection);
}

/* Reply with `count` of the `total` members, in one pass (Knuth, TAOCP 3.4.2, Algorithm S). */
static void reply_in_order(const struct sample *sample, uint64_t count, uint64_t total)
{
    struct member_iterator members = member_iterate(sample->call, sample->collection, sample->type);

    for (struct element member; count > 0; total--) {
        if (!member_next(&members, &member)) {
            collection_fail_corrupt(sample->collection);
        }
        if (count == total || member_random_below(sample->call, total) < count) {
            reply_sampled(sample, member);
            count--;
        }
        collection_release_pages(sample->call);
    }
}

/* Reply with `count` different members, which are at most half of those that have not expired. */
static void reply_drawn(const struct sample *sample, uint64_t count)
{
    uint64_t *slots = data_alloc_array(sample->call, 2 * count, sizeof(*slots));

    memset(slots, 0, 2 * count * sizeof(*slots));
    for (uint64_t i = 0; i < count; i++) {
        reply_sampled(sample, draw_member(sample, slots, 2 * count));
    }
}

/* Reply with `count` different members, or with -count members that may repeat. */
static void reply_sample(const struct sample *sample, int64_t count)
{
    struct data_call *call = sample->call;
    uint64_t total = member_count(call, sample->collection, sample->type);
    uint64_t size = count < 0 && total > 0 ? (uint64_t)-count : MIN((uint64_t)count, total);
    bool has_expired_members = total < count_members(sample->collection, sample->type);

    reply_array(call->reply, sample->with_values && call->reply->resp < 3 ? 2 * size : size);
    if (count < 0) {
        for (uint64_t i = 0; i < size; i++) {
            reply_sampled(sample, draw_member(sample, NULL, 0));
        }
    } else if (size == total || (has_expired_members && size > total / 2)) {
        reply_in_order(sample, size, total);
    } else if (size > 0 && has_expired_members) {
        reply_drawn(sample, size);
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
    if (call->argc > 2) {
        reply_sample(&sample, count);
    } else if (member_count(call, sample.collection, type) == 0) {
        reply_null(call->reply);
    } else {
        reply_sampled(&sample, draw_member(&sample, NULL, 0));
    }
}

/* ---- Insertion order ---- */

bool member_find(struct data_call *call, struct collection *collection, struct bytes name,
                 struct member *member)
{
    struct bytes stored;

    if (!collection_get(collection, member_key(call, name), &stored)) {
        return false;
    }
    const struct member found = member_decode(collection, stored);
    if (data_has_expired(call, collection_key(collection), found.expiry_ms)) {
        return false;
    }
    *member = found;
    return true;
}

bool member_get(struct data_call *call, struct collection *collection, struct bytes name,
                struct bytes *value)
{
    struct member member;
    bool found = member_find(call, collection, name, &member);

    if (found && value != NULL) {
        *value = member.value;
    }
    return found;
}

/* Return true if a member that is being replaced or removed has expired, and then report that. */
static bool report_if_expired(struct data_call *call, struct collection *collection,
                              struct member member)
{
    if (!data_has_expired(call, collection_key(collection), member.expiry_ms)) {
        return false;
    }
    if (call->expired_count++ == 0) {
        data_notify(call, NOTIFY_HASH, "hexpired", collection_key(collection));
    }
    return true;
}

static uint64_t next_sequence(struct data_call *call, struct collection *collection)
{
    struct reader header = reader_of(collection_header(collection));
    uint64_t sequence = reader_varint(&header) % INT64_MAX + 1; /* Never 0. */
    struct buf out = arena_buf(data_arena(call), VARINT_SIZE_MAX);

    buf_put_varint(&out, sequence);
    collection_set_header(collection, buf_bytes(&out));
    return sequence;
}

bool member_store(struct data_call *call, struct collection *collection, struct bytes name,
                  struct member member)
{
    struct bytes key = member_key(call, name), stored;
    bool is_stored = collection_get(collection, key, &stored);
    const struct member old = is_stored ? member_decode(collection, stored) : (struct member){0};
    bool is_new = !is_stored || report_if_expired(call, collection, old);

    if (member.expiry_ms == MEMBER_KEEP_TTL) {
        member.expiry_ms = is_new ? 0 : old.expiry_ms;
    }
    if (is_new || old.expiry_ms != member.expiry_ms || !bytes_equal(old.value, member.value)) {
        uint64_t sequence = is_new ? next_sequence(call, collection) : sequence_of(stored);
        collection_put(collection, key, encode_stored(call, sequence, member));
        change_ttl(call, collection, key, old.expiry_ms, member.expiry_ms);
    }
    return is_new;
}

bool member_put(struct data_call *call, struct collection *collection, struct bytes name,
                struct bytes value)
{
    return member_store(call, collection, name, (struct member){.value = value});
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
    struct bytes key = member_key(call, name), stored;
    struct member old = {0};

    if (collection_ttls(collection)->count > 0 && collection_get(collection, key, &stored)) {
        old = member_decode(collection, stored);
    }
    /* An expired member is removed too, or it would return if the clocks were set back. */
    if (!collection_remove(collection, key)) {
        return false;
    }
    change_ttl(call, collection, key, old.expiry_ms, 0);
    drop_unused_header(collection);
    return !report_if_expired(call, collection, old);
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
    uint64_t count = ttl_index_rank(collection);

    if (count > count_max || collection_size(collection) > SMALL_SIZE_MAX) {
        return false;
    }
    *list = (struct member_list){ARENA_ARRAY(data_arena(call), struct element, count), 0};
    struct member_iterator members = iterate_stored(call, collection, 0, count);
    for (struct element member; member_next(&members, &member);) {
        list->items[list->count++] = member;
    }
    qsort(list->items, list->count, sizeof(*list->items), compare_sequences);
    return true;
}

/* ---- Active expiry ---- */

static bool may_purge_more(struct data_call *call, uint64_t size_max)
{
    const struct txn_view *view = data_view(call->context);
    uint32_t records_count;

    (void)txn_view_used(view, &records_count);
    return data_arena(call)->used + txn_view_used_bytes(view) < size_max &&
           records_count < call->context->host.options->txn_keys_max / 4;
}

/* Members with the same time are in the same order in both parts of the tree, so a mass expiry
 * reads and writes each page about once. */
bool member_purge(struct data_call *call, struct collection *collection, int64_t until_ms,
                  uint64_t size_max)
{
    struct field_ttls *ttls = collection_ttls(collection);
    uint64_t due = count_expired(call, collection, until_ms), done = 0;

    for (; done < due && (done == 0 || may_purge_more(call, size_max)); done++) {
        struct bytes entry = collection_at(collection, ttl_index_rank(collection) + done).key;
        (void)ttl_key_time(collection, entry);
        size_t size = entry.size - TTL_PREFIX_SIZE + 1;
        uint8_t *key = arena_copy(data_arena(call), entry.data + TTL_PREFIX_SIZE - 1, size);
        key[0] = MEMBER_TAG;
        if (!collection_remove(collection, (struct bytes){key, size})) {
            collection_fail_corrupt(collection);
        }
    }
    if (done > 0) {
        collection_remove_range(collection, ttl_index_rank(collection), done);
        ttls->count -= done;
        update_ttls(collection, ttls->first_ms, 0);
        drop_unused_header(collection);
        call->expired_count += done;
    }
    return done < due;
}
