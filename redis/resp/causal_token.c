#include "redis/resp/causal_token.h"

#include "base/base64.h"
#include "base/hash.h"
#include "base/mutant.h"
#include "quorum/record/timestamp.h"

#include <string.h>

enum {
    FORMAT = 1,
    HEADER_SIZE = 1 + 4 + 4 + 8,
    MAC_SIZE = 16,
    CHECKSUM_SIZE = 4,
    CLUSTER_ID_SIZE = 16,
    GROUP_SIZE_MIN = 8 + 1 + 2, /* An actor with one dot. */
    /* The varint that counts the actors, and the second bytes of two counts above 127 dots. */
    COUNT_SIZE = 1 + 2,
    GROUP_HEADER_SIZE = 8 + 1, /* An actor and the varint that counts its dots. */
    FLOOR_SIZE_MAX = 40,       /* What a context leaves free beside its dots. */
    FUTURE_TOLERANCE_MS = 3600 * 1000,
    RAW_SIZE_MAX = CAUSAL_TOKEN_SIZE_MAX / 4 * 3,
    DOTS_SIZE_MAX = RAW_SIZE_MAX - HEADER_SIZE - COUNT_SIZE - MAC_SIZE - CHECKSUM_SIZE,
};

/* ---- Writing ---- */

static struct seen_dot *sorted_by_dot(const struct seen_dot *dots, uint32_t count,
                                      struct arena *arena)
{
    struct seen_dot *copy = arena_copy(arena, dots, sizeof(*dots) * count);

    for (uint32_t i = 1; i < count; i++) { /* Insertion sort: few dots, nearly sorted. */
        struct seen_dot dot = copy[i];
        uint32_t at = i;
        while (at > 0 && dot_compare(copy[at - 1].dot, dot.dot) > 0) {
            copy[at] = copy[at - 1];
            at--;
        }
        copy[at] = dot;
    }
    return copy;
}

/* Remove repeated dots, which a faulty replica may report, from a sorted array. Return how many
 * remain. */
static uint32_t remove_repeats(struct seen_dot *dots, uint32_t count)
{
    uint32_t kept = 0;

    for (uint32_t i = 0; i < count; i++) {
        if (kept == 0 || dot_compare(dots[kept - 1].dot, dots[i].dot) != 0) {
            dots[kept++] = dots[i];
        }
    }
    return kept;
}

static size_t varint_size(uint64_t value)
{
    size_t size = 1;

    for (; value >= 0x80; value >>= 7) {
        size++;
    }
    return size;
}

/* Return a copy sorted by descending timestamp. The dot breaks ties, so that equal sets give
 * equal tokens. */
static struct seen_dot *newest_first(const struct seen_dot *dots, uint32_t count,
                                     struct arena *arena)
{
    struct seen_dot *copy = arena_copy(arena, dots, sizeof(*dots) * count);

    for (uint32_t i = 1; i < count; i++) {
        struct seen_dot dot = copy[i];
        uint32_t at = i;
        while (at > 0 && (copy[at - 1].timestamp < dot.timestamp ||
                          (copy[at - 1].timestamp == dot.timestamp &&
                           dot_compare(copy[at - 1].dot, dot.dot) < 0))) {
            copy[at] = copy[at - 1];
            at--;
        }
        copy[at] = dot;
    }
    return copy;
}

/* Return how many leading dots certainly fit in `left` bytes. The first has the newest timestamp.
 */
static uint32_t count_that_fit(const struct seen_dot *dots, uint32_t count, size_t left)
{
    for (uint32_t i = 0; i < count; i++) {
        uint32_t first = 0;
        while (dots[first].dot.actor != dots[i].dot.actor) {
            first++;
        }
        size_t size = (first == i ? GROUP_HEADER_SIZE : 0U) + varint_size(dots[i].dot.counter) +
                      varint_size(dots[0].timestamp - dots[i].timestamp);
        if (size > left) {
            return i;
        }
        left -= size;
    }
    return count;
}

static void put_dots(struct buf *out, const struct seen_dot *dots, uint32_t count, uint64_t newest)
{
    uint32_t actors = 0;

    for (uint32_t i = 0; i < count; i++) {
        actors += i == 0 || dots[i].dot.actor != dots[i - 1].dot.actor;
    }
    buf_put_varint(out, actors);
    for (uint32_t first = 0; first < count;) {
        uint32_t end = first + 1;
        uint64_t before = 0;
        while (end < count && dots[end].dot.actor == dots[first].dot.actor) {
            end++;
        }
        buf_put_be64(out, dots[first].dot.actor);
        buf_put_varint(out, end - first);
        for (uint32_t i = first; i < end; i++) {
            ASSERT(dots[i].dot.counter > before);
            buf_put_varint(out, dots[i].dot.counter - before);
            buf_put_varint(out, newest - dots[i].timestamp);
            before = dots[i].dot.counter;
        }
        first = end;
    }
}

static void make_mac(const struct causal_token_binding *binding, struct bytes body,
                     struct arena *arena, uint8_t mac[MAC_SIZE])
{
    size_t size = body.size + CLUSTER_ID_SIZE + binding->key.size;
    uint8_t *all = arena_alloc(arena, size);

    memcpy(all, body.data, body.size);
    memcpy(all + body.size, binding->cluster_id, CLUSTER_ID_SIZE);
    memcpy(all + body.size + CLUSTER_ID_SIZE, binding->key.data, binding->key.size);
    hash_siphash128((struct bytes){all, size}, binding->context_key, mac);
}

static uint32_t key_tag(struct bytes key)
{
    return (uint32_t)(hash_xxh3(key) >> 32);
}

/* The dots must fit. */
static void put_token(const struct causal_token_binding *binding, const struct seen_dot *dots,
                      uint32_t count, struct rank floor, struct arena *arena, struct buf *out)
{
    struct seen_dot *in_order = sorted_by_dot(dots, count, arena);
    count = remove_repeats(in_order, count);
    uint64_t newest = 0;
    uint8_t mac[MAC_SIZE];
    struct buf raw;

    for (uint32_t i = 0; i < count; i++) {
        newest = MAX(newest, in_order[i].timestamp);
    }
    buf_init(&raw, RAW_SIZE_MAX);
    buf_put_u8(&raw, FORMAT);
    buf_put_be32(&raw, be32_at(binding->cluster_id));
    buf_put_be32(&raw, key_tag(binding->key));
    buf_put_be64(&raw, newest);
    put_dots(&raw, in_order, count, newest);
    if (floor.timestamp != 0) {
        base_encode(floor, &raw);
    }
    make_mac(binding, buf_bytes(&raw), arena, mac);
    buf_put(&raw, mac, sizeof(mac));
    buf_put_be32(&raw, (uint32_t)hash_xxh3(buf_bytes(&raw)));
    base64_put(out, buf_bytes(&raw), BASE64_URL);
    buf_release(&raw);
}

void causal_token_encode(const struct causal_token_binding *binding, const struct seen_dot *dots,
                         uint32_t count, struct arena *arena, struct buf *out)
{
    dots = newest_first(dots, count, arena);
    put_token(binding, dots, count_that_fit(dots, count, DOTS_SIZE_MAX), (struct rank){0}, arena,
              out);
}

uint32_t causal_token_encode_context(const struct causal_token_binding *binding,
                                     const struct seen_dot *dots, uint32_t count, struct rank floor,
                                     struct arena *arena, struct buf *out)
{
    struct seen_dot *copy = arena_copy(arena, dots, sizeof(*dots) * count);
    uint64_t newest = 0;

    for (uint32_t i = 0; i < count; i++) {
        newest = MAX(newest, dots[i].timestamp);
    }
    for (uint32_t i = 0; i < count; i++) {
        copy[i].timestamp = newest;
    }
    count = count_that_fit(copy, count, DOTS_SIZE_MAX - FLOOR_SIZE_MAX);
    put_token(binding, copy, count, floor, arena, out);
    return count;
}

/* ---- Reading ---- */

uint64_t causal_token_timestamp_max(uint64_t hlc, int64_t wall_ms)
{
    uint64_t limit = timestamp_limit(wall_ms);
    uint64_t now_ms = MAX(hlc >> 16, (uint64_t)MAX(wall_ms, (int64_t)0));

    return MIN(now_ms + FUTURE_TOLERANCE_MS, limit >> 16) << 16;
}

/* Read the dots of one actor. */
static bool get_group(struct reader *in, uint64_t newest, struct seen_dot *dots, uint32_t *count,
                      uint32_t count_max)
{
    uint64_t actor = reader_be64(in);
    uint64_t size = reader_varint(in);
    uint64_t counter = 0;

    if (in->failed || size == 0 || size > count_max - *count ||
        (*count > 0 && dots[*count - 1].dot.actor >= actor)) {
        return false;
    }
    for (uint64_t i = 0; i < size; i++) {
        uint64_t step = reader_varint(in);
        uint64_t age = reader_varint(in);
        if (in->failed || step == 0 || step > DOT_COUNTER_MAX - counter || age > newest) {
            return false;
        }
        counter += step;
        dots[(*count)++] = (struct seen_dot){.dot = {.actor = actor, .counter = counter},
                                             .timestamp = newest - age};
    }
    return true;
}

static bool get_context(struct bytes body, struct arena *arena, struct causal_context *out)
{
    struct reader in = reader_of(body);
    uint32_t count_max = (uint32_t)(body.size / 2); /* A dot takes at least two bytes. */
    struct seen_dot *found = ARENA_ARRAY(arena, struct seen_dot, count_max + 1);
    uint32_t found_count = 0;

    reader_bytes(&in, HEADER_SIZE - 8);
    uint64_t newest = reader_be64(&in);
    uint64_t actors = reader_varint(&in);
    if (in.failed || actors > body.size / GROUP_SIZE_MIN) {
        return false;
    }
    for (uint64_t i = 0; i < actors; i++) {
        if (!get_group(&in, newest, found, &found_count, count_max)) {
            return false;
        }
    }
    struct rank floor = reader_left(&in) > 0 ? base_decode(&in) : (struct rank){0};
    if (!reader_done(&in) || floor.timestamp > newest) {
        return false;
    }
    *out = (struct causal_context){found, found_count, floor};
    return true;
}

enum causal_token_result causal_token_decode_context(const struct causal_token_binding *binding,
                                                     struct bytes token, struct arena *arena,
                                                     struct causal_context *out)
{
    struct bytes raw;
    uint8_t mac[MAC_SIZE];

    if (token.size > CAUSAL_TOKEN_SIZE_MAX || !base64_get(token, BASE64_URL, arena, &raw) ||
        raw.size < HEADER_SIZE + 1 + MAC_SIZE + CHECKSUM_SIZE) {
        return CAUSAL_TOKEN_MALFORMED;
    }
    struct bytes checked = {raw.data, raw.size - CHECKSUM_SIZE};
    struct bytes body = {raw.data, checked.size - MAC_SIZE};
    if (be32_at(raw.data + checked.size) != (uint32_t)hash_xxh3(checked) ||
        body.data[0] != FORMAT) {
        return CAUSAL_TOKEN_MALFORMED;
    }
    if (be32_at(body.data + 1) != be32_at(binding->cluster_id)) {
        return CAUSAL_TOKEN_OTHER_CLUSTER;
    }
    if (be32_at(body.data + 5) != key_tag(binding->key) && !MUTANT(context_not_bound)) {
        return CAUSAL_TOKEN_OTHER_KEY;
    }
    make_mac(binding, body, arena, mac);
    if (!hash_equal(mac, raw.data + body.size, sizeof(mac)) && !MUTANT(context_not_bound) &&
        !MUTANT(context_unchecked)) {
        return CAUSAL_TOKEN_FORGED;
    }
    if (be64_at(body.data + HEADER_SIZE - 8) > binding->timestamp_max) {
        return CAUSAL_TOKEN_IN_FUTURE;
    }
    return get_context(body, arena, out) ? CAUSAL_TOKEN_OK : CAUSAL_TOKEN_MALFORMED;
}

enum causal_token_result causal_token_decode(const struct causal_token_binding *binding,
                                             struct bytes token, struct arena *arena,
                                             struct seen_dot **dots, uint32_t *count)
{
    struct causal_context context;
    enum causal_token_result result = causal_token_decode_context(binding, token, arena, &context);

    if (result == CAUSAL_TOKEN_OK) {
        *dots = context.dots;
        *count = context.count;
    }
    return result;
}

const char *causal_token_error_text(enum causal_token_result result)
{
    switch (result) {
    case CAUSAL_TOKEN_OK:
        return "ok";
    case CAUSAL_TOKEN_MALFORMED:
        return "the context is malformed: pass the exact context that RF.GET returned";
    case CAUSAL_TOKEN_OTHER_CLUSTER:
        return "the context belongs to another cluster: read the key with RF.GET";
    case CAUSAL_TOKEN_OTHER_KEY:
        return "the context belongs to another key: read this key with RF.GET";
    case CAUSAL_TOKEN_FORGED:
        return "the context was not issued by this cluster: read the key with RF.GET";
    case CAUSAL_TOKEN_IN_FUTURE:
        return "the context is far ahead of this node's clock: read the key with RF.GET";
    }
    return "";
}
