/* tests/unit/quorum/hints/test_hint_store.c - the stored form of a hint. */
#include "quorum/hints/hint_store.h"

#include "quorum/env/env.h"
#include "quorum/record/timestamp.h"
#include "quorum/vnode/group_commit.h"
#include "tests/lib/fakes/wire_fake.h"
#include "tests/lib/unit.h"

static struct arena arena;

static struct hint some_hint(struct maker *maker)
{
    struct hint hint = {
        .target = (uint16_t)number(maker),
        .sequence = number(maker),
        .stored_ms = (int64_t)number(maker),
        .key = some_key(maker),
        .version = some_versions(maker, 1, false)[0],
    };

    hint.version.timestamp &= TIMESTAMP_MAX;
    hint.replaced = some_dots(maker, &hint.replaced_count);
    hint.joined = some_dots(maker, &hint.joined_count);
    hint.beside = some_dots(maker, &hint.beside_count);
    return hint;
}

static struct bytes key_of(const struct hint *hint)
{
    uint8_t *key = arena_alloc(&arena, HINT_KEY_SIZE);

    hint_key(hint->target, hint->sequence, key);
    return (struct bytes){key, HINT_KEY_SIZE};
}

static bool dots_same(const struct dot *a, uint32_t a_count, const struct dot *b, uint32_t b_count)
{
    bool same = a_count == b_count;

    for (uint32_t i = 0; i < a_count && same; i++) {
        same = dot_equal(a[i], b[i]);
    }
    return same;
}

TEST(a_hint_survives_encoding)
{
    struct maker maker = {.arena = &arena};

    arena_init(&arena, 4096);
    prng_init(&maker.prng, 1);
    for (unsigned i = 0; i < 2000; i++) {
        struct hint kept = some_hint(&maker), read;
        struct buf value;
        buf_init(&value, SIZE_MAX);
        hint_encode(&kept, &value);
        ck_assert_int_eq(hint_decode(key_of(&kept), buf_bytes(&value), &arena, &read), OK);
        ck_assert_uint_eq(read.target, kept.target);
        ck_assert_uint_eq(read.sequence, kept.sequence);
        ck_assert_int_eq(read.stored_ms, kept.stored_ms);
        ck_assert(bytes_equal(read.key, kept.key));
        ck_assert(dot_equal(read.version.dot, kept.version.dot));
        ck_assert_uint_eq(read.version.timestamp, kept.version.timestamp);
        ck_assert_int_eq(read.version.expiry_ms, kept.version.expiry_ms);
        ck_assert_uint_eq(read.version.kind, kept.version.kind);
        ck_assert_uint_eq(read.version.flags, kept.version.flags);
        ck_assert(dot_equal(read.version.origin, kept.version.origin));
        ck_assert_uint_eq(read.version.revision, kept.version.revision);
        ck_assert(bytes_equal(read.version.payload, kept.version.payload));
        ck_assert(
            dots_same(read.replaced, read.replaced_count, kept.replaced, kept.replaced_count));
        ck_assert(dots_same(read.joined, read.joined_count, kept.joined, kept.joined_count));
        ck_assert(dots_same(read.beside, read.beside_count, kept.beside, kept.beside_count));
        buf_release(&value);
        arena_reset(&arena);
    }
    arena_release(&arena);
}
END_TEST

/* The decoder detects every flipped bit, every truncation and a record under the wrong key. */
TEST(a_corrupt_hint_is_refused)
{
    struct maker maker = {.arena = &arena};
    struct buf value;
    struct hint read;

    arena_init(&arena, 4096);
    prng_init(&maker.prng, 2);
    struct hint kept = some_hint(&maker);
    buf_init(&value, SIZE_MAX);
    hint_encode(&kept, &value);
    for (size_t bit = 0; bit < value.size * 8; bit++) {
        value.data[bit / 8] ^= (uint8_t)(1U << bit % 8);
        enum err err = hint_decode(key_of(&kept), buf_bytes(&value), &arena, &read);
        ck_assert_int_eq(err, bit < 8 ? ERR_UNSUPPORTED : ERR_CORRUPT);
        value.data[bit / 8] ^= (uint8_t)(1U << bit % 8);
    }
    for (size_t size = 0; size < value.size; size++) {
        struct bytes cut = {value.data, size};
        ck_assert_int_ne(hint_decode(key_of(&kept), cut, &arena, &read), OK);
    }
    kept.sequence++;
    ck_assert_int_eq(hint_decode(key_of(&kept), buf_bytes(&value), &arena, &read), ERR_CORRUPT);
    printf("COUNT hint_bits %zu\n", value.size * 8);
    buf_release(&value);
    arena_release(&arena);
}
END_TEST

static void count_delete(void *context, int family, struct bytes key, const struct bytes *value)
{
    (void)family, (void)key;
    *(unsigned *)context += value == NULL;
}

TEST(a_corrupt_hint_may_have_another_size_than_was_counted)
{
    unsigned deletes = 0;
    struct env env = {.options.io = {.context = &deletes, .put = count_delete}};
    struct group_commit commit = {.env = &env};
    struct hint_target target;
    struct hints hints = {.env = &env, .commit = &commit, .targets = &target};

    for (uint64_t size = 10; size <= 1000; size *= 100) {
        target = (struct hint_target){.count = 2, .bytes = 200};
        hints.count = 2;
        hints.bytes = 200;
        for (uint64_t sequence = 1; sequence <= 3; sequence++) { /* The last was never counted. */
            hint_drop(&hints, (struct hint_place){.sequence = sequence, .size = size},
                      HINT_CORRUPT);
        }
        ck_assert_uint_eq(hints.count, 0);
        ck_assert_uint_eq(hints.bytes, 0);
    }
    ck_assert_uint_eq(deletes, 6);
}
END_TEST

TEST(the_store_is_nearly_full_from_80_percent_on)
{
    struct env env = {.config = &(struct options){.hint_bytes_max = 1000}};

    ck_assert(!hints_are_nearly_full(&(struct hints){.env = &env, .bytes = 799}));
    ck_assert(hints_are_nearly_full(&(struct hints){.env = &env, .bytes = 800}));
}
END_TEST

UNIT_MAIN(the_store_is_nearly_full_from_80_percent_on, a_hint_survives_encoding,
          a_corrupt_hint_is_refused, a_corrupt_hint_may_have_another_size_than_was_counted)
