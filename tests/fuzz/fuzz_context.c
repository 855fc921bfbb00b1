/* tests/fuzz/fuzz_context.c - fuzzes the context tokens of causal writes.
 *
 * The first byte selects the mode. 0: a token; 1: a payload, which the fuzzer signs; 2: dots to
 * encode. Properties:
 * - only the output of causal_token_encode is accepted, and it round-trips;
 * - a token that is truncated, modified, or from another key, cluster or secret is rejected with
 *   the matching error;
 * - an error leaves the out-parameters unchanged, and memory use is linear in the token size. */
#include "redis/resp/causal_token.h"

#include "base/hash.h"
#include "tests/fuzz/fuzz.h"
#include "tests/fuzz/fuzz_object.h"

#include <string.h>

enum {
    MODE_TOKEN,
    MODE_SIGNED,
    MODE_DOTS,
    MODES_COUNT,
    DOTS_MAX = 64,
    DOTS_FIT = 25, /* At least this many dots fit, whatever their values. */
    MEMORY_FACTOR = 32,
    MEMORY_SLACK = 128 * 1024,
};

enum mark { MARK_REFUSED, MARK_SIGNED_TAKEN, MARK_SIGNED_REFUSED, MARK_MADE, MARK_CHANGED };
const char *const FUZZ_MARKS[] = {"refused", "signed_taken", "signed_refused",
                                  "made",    "changed",      NULL};

static const uint8_t CLUSTER_ID[] = "cluster-of-fuzz";
static const uint8_t CONTEXT_KEY[] = "secret-of-fuzz!";
static const uint8_t OTHER_16[] = "fifteen letters";
static_assert(sizeof(CLUSTER_ID) == 16 && sizeof(CONTEXT_KEY) == 16 && sizeof(OTHER_16) == 16,
              "ids and keys have 16 bytes");

static const struct causal_token_binding BINDING = {
    .cluster_id = CLUSTER_ID,
    .context_key = CONTEXT_KEY,
    .timestamp_max = UINT64_MAX,
    .key = {(const uint8_t *)"stored name", 11},
};

static enum causal_token_result decode(const struct causal_token_binding *binding,
                                       struct bytes token, struct arena *arena,
                                       struct seen_dot **dots, uint32_t *count)
{
    struct seen_dot nothing, *found = &nothing;
    uint32_t found_count = 12345;
    struct fuzz_memory memory = fuzz_memory_begin();
    enum causal_token_result result =
        causal_token_decode(binding, token, arena, &found, &found_count);

    ASSERT(fuzz_memory_taken(&memory) <= MEMORY_FACTOR * token.size + MEMORY_SLACK);
    ASSERT(strlen(causal_token_error_text(result)) > 0);
    if (result == CAUSAL_TOKEN_OK) {
        ASSERT(found != &nothing);
        *dots = found;
        *count = found_count;
    } else {
        ASSERT(found == &nothing);
        ASSERT(found_count == 12345);
    }
    return result;
}

/* Return whether `some` is a subset of `all` that omits only older dots. Both are sorted. */
static bool newest_dots(const struct seen_dot *some, uint32_t some_count,
                        const struct seen_dot *all, uint32_t all_count)
{
    uint64_t oldest = UINT64_MAX, newest_left_out = 0;
    uint32_t at = 0;

    for (uint32_t i = 0; i < all_count; i++) {
        if (at < some_count && dot_equal(some[at].dot, all[i].dot) &&
            some[at].timestamp == all[i].timestamp) {
            oldest = MIN(oldest, all[i].timestamp);
            at++;
        } else {
            newest_left_out = MAX(newest_left_out, all[i].timestamp);
        }
    }
    return at == some_count && newest_left_out <= oldest;
}

/* Check that sorted dots round-trip, or that the newest are kept if not all fit. */
static void check_round(const struct seen_dot *dots, uint32_t count, struct arena *arena,
                        struct buf *token)
{
    struct seen_dot *again = NULL;
    uint32_t again_count = 0;

    causal_token_encode(&BINDING, dots, count, arena, token);
    ASSERT(token->size <= CAUSAL_TOKEN_SIZE_MAX);
    for (size_t i = 0; i < token->size; i++) {
        ASSERT(token->data[i] > ' ');
        ASSERT(token->data[i] < 0x7f);
    }
    ASSERT(decode(&BINDING, buf_bytes(token), arena, &again, &again_count) == CAUSAL_TOKEN_OK);
    ASSERT(again_count == count || again_count >= DOTS_FIT);
    ASSERT(newest_dots(again, again_count, dots, count));
}

static void check_sorted(const struct seen_dot *dots, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        ASSERT(dots[i].dot.counter > 0);
        ASSERT(i == 0 || dot_compare(dots[i - 1].dot, dots[i].dot) < 0);
    }
}

/* ---- Any text ---- */

static void check_token(struct bytes token, struct arena *arena)
{
    struct seen_dot *dots = NULL;
    uint32_t count = 0;
    struct buf again;

    if (decode(&BINDING, token, arena, &dots, &count) != CAUSAL_TOKEN_OK) {
        fuzz_mark(MARK_REFUSED);
        return;
    }
    buf_init(&again, SIZE_MAX);
    causal_token_encode(&BINDING, dots, count, arena, &again);
    ASSERT(bytes_equal(buf_bytes(&again), token));
    buf_release(&again);
}

/* ---- Arbitrary payloads with a valid signature ---- */

static void check_signed(struct bytes said, struct arena *arena)
{
    struct seen_dot *dots = NULL;
    uint32_t count = 0;
    struct buf token, again;

    buf_init(&token, SIZE_MAX);
    buf_init(&again, SIZE_MAX);
    fuzz_sign_token(&BINDING, said, &token);
    enum causal_token_result result = decode(&BINDING, buf_bytes(&token), arena, &dots, &count);
    ASSERT(result == CAUSAL_TOKEN_OK || result == CAUSAL_TOKEN_MALFORMED);
    fuzz_mark(result == CAUSAL_TOKEN_OK ? MARK_SIGNED_TAKEN : MARK_SIGNED_REFUSED);
    if (result == CAUSAL_TOKEN_OK) {
        check_sorted(dots, count);
        check_round(dots, count, arena, &again);
        ASSERT(again.size <= token.size);
    }
    buf_release(&token);
    buf_release(&again);
}

/* ---- Valid tokens and their mutations ---- */

static void check_elsewhere(struct bytes token, struct arena *arena)
{
    struct causal_token_binding other_key = BINDING, other_cluster = BINDING,
                                other_secret = BINDING;
    struct seen_dot *dots;
    uint32_t count;

    other_key.key.size--;
    other_cluster.cluster_id = OTHER_16;
    other_secret.context_key = OTHER_16;
    ASSERT(decode(&other_key, token, arena, &dots, &count) == CAUSAL_TOKEN_OTHER_KEY);
    ASSERT(decode(&other_cluster, token, arena, &dots, &count) == CAUSAL_TOKEN_OTHER_CLUSTER);
    ASSERT(decode(&other_secret, token, arena, &dots, &count) == CAUSAL_TOKEN_FORGED);
}

static void check_changed(struct bytes token, struct prng *prng, struct arena *arena)
{
    struct seen_dot *dots;
    uint32_t count;

    for (unsigned i = 0; i < 8; i++) {
        uint8_t *changed = fuzz_exact(token);
        size_t at = (size_t)prng_below(prng, token.size);
        size_t size = prng_chance(prng, 3) ? at : token.size;
        changed[at] = (uint8_t)(changed[at] ^ (1U << prng_below(prng, 7)));
        struct bytes text = {changed, size};
        ASSERT(decode(&BINDING, text, arena, &dots, &count) != CAUSAL_TOKEN_OK);
        fuzz_mark(MARK_CHANGED);
        mem_free(changed);
    }
}

/* Derive sorted dots with few actors from the input, using one byte per dot. */
static uint32_t dots_of(struct bytes input, struct seen_dot *dots)
{
    struct reader in = reader_of(input);
    struct dot dot = {reader_u8(&in), 0};
    uint64_t base = reader_be64(&in);
    uint32_t count = 0;

    while (reader_left(&in) > 0 && count < DOTS_MAX) {
        uint8_t step = reader_u8(&in);
        uint64_t actor_step = (step & 0x80) == 0 ? 0 : (step & 0x40) == 0 ? 1 : UINT64_MAX / 8;
        if (actor_step > UINT64_MAX - dot.actor) {
            break;
        }
        if (actor_step > 0) {
            dot.counter = 0;
        }
        dot.actor += actor_step;
        uint64_t counter_step = (step & 0x20) == 0 ? 1 + (step & 0x0fU) : UINT64_MAX / 3;
        if (counter_step > DOT_COUNTER_MAX - dot.counter) {
            break;
        }
        dot.counter += counter_step;
        uint64_t timestamp = (step & 0x10) == 0 ? base ^ step : step;
        dots[count++] = (struct seen_dot){.dot = dot, .timestamp = timestamp};
    }
    return count;
}

static void check_dots(struct bytes input, struct arena *arena)
{
    struct seen_dot dots[DOTS_MAX], shuffled[DOTS_MAX];
    uint32_t count = dots_of(input, dots);
    struct prng prng;
    struct buf token, again;

    prng_init(&prng, hash_xxh3(input));
    buf_init(&token, SIZE_MAX);
    buf_init(&again, SIZE_MAX);
    check_round(dots, count, arena, &token);
    fuzz_mark(MARK_MADE);
    memcpy(shuffled, dots, sizeof(dots[0]) * count);
    for (uint32_t i = count; i > 1; i--) {
        uint32_t j = (uint32_t)prng_below(&prng, i);
        struct seen_dot dot = shuffled[i - 1];
        shuffled[i - 1] = shuffled[j];
        shuffled[j] = dot;
    }
    causal_token_encode(&BINDING, shuffled, count, arena, &again);
    ASSERT(bytes_equal(buf_bytes(&token), buf_bytes(&again)));
    check_elsewhere(buf_bytes(&token), arena);
    check_changed(buf_bytes(&token), &prng, arena);
    buf_release(&token);
    buf_release(&again);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct bytes input = {data, size};
    unsigned mode = fuzz_mode(&input, MODES_COUNT);
    struct arena arena;

    arena_init(&arena, 1024);
    switch (mode) {
    case MODE_TOKEN:
        check_token(input, &arena);
        break;
    case MODE_SIGNED:
        check_signed(input, &arena);
        break;
    default:
        check_dots(input, &arena);
        break;
    }
    arena_release(&arena);
    return 0;
}
