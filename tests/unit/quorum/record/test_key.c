/* tests/unit/quorum/record/test_key.c - encoded keys decode to their parts and sort by slot. */
#include "quorum/record/key.h"

#include "base/prng.h"
#include "ring/slot.h"
#include "tests/lib/unit.h"

/* Return a key of `size` bytes from a small alphabet, so that hash tags and equal prefixes
 * occur. */
static struct bytes random_user(struct prng *prng, size_t size, struct arena *arena)
{
    static const uint8_t letters[] = {'a', 'b', '{', '}', 0, 0xff};
    uint8_t *data = arena_alloc(arena, size);

    for (size_t i = 0; i < size; i++) {
        data[i] = letters[prng_below(prng, sizeof(letters))];
    }
    return (struct bytes){data, size};
}

TEST(a_key_survives_encoding)
{
    enum { KEYS = 20000 };
    struct arena arena;
    struct prng prng;

    arena_init(&arena, 4096);
    prng_init(&prng, 1);
    for (int i = 0; i < KEYS; i++) {
        size_t size = prng_below(&prng, i % 100 == 0 ? 40000 : 300);
        struct bytes user = random_user(&prng, size, &arena);
        uint8_t database = (uint8_t)prng_below(&prng, 16);
        struct bytes key = key_encode(&arena, database, user);
        struct key_parts parts;
        ck_assert_int_eq(key_decode(key, &parts), OK);
        ck_assert(bytes_equal(parts.user, user));
        ck_assert_uint_eq(parts.database, database);
        ck_assert_uint_eq(parts.slot, slot_of(user));
        ck_assert_uint_eq(parts.tag, KEY_TAG_STRING);
        ck_assert_uint_eq(parts.subkey.size, 0);
        ck_assert_uint_eq(key_slot(key), parts.slot);
        ck_assert_uint_eq(key_database(key), database);
        ck_assert_uint_eq(key_position(key), (uint64_t)parts.slot << 32 | parts.hash);
        ck_assert_uint_lt(key_position(key), (uint64_t)1 << 46);
        arena_reset(&arena);
    }
    arena_release(&arena);
    printf("COUNT key_round_trips %d\n", KEYS);
}

TEST(keys_at_the_limits_of_the_length_prefix_survive_encoding)
{
    static const size_t sizes[] = {0,           1, 127, 128, 129, 16383, 16384, KEY_USER_MAX - 1,
                                   KEY_USER_MAX};
    struct arena arena;
    struct prng prng;

    arena_init(&arena, 4096);
    prng_init(&prng, 2);
    for (size_t i = 0; i < ARRAY_COUNT(sizes); i++) {
        struct bytes user = random_user(&prng, sizes[i], &arena);
        struct key_parts parts;
        ck_assert_int_eq(key_decode(key_encode(&arena, 3, user), &parts), OK);
        ck_assert(bytes_equal(parts.user, user));
    }
    arena_release(&arena);
}

TEST(a_range_tombstone_key_is_valid_in_any_slot_and_is_no_client_key)
{
    struct arena arena;
    struct key_parts parts;

    arena_init(&arena, 4096);
    for (unsigned database = 0; database <= KEY_DATABASE_ALL; database++) {
        struct bytes key =
            key_encode_range_tombstone(&arena, (uint8_t)database, (uint16_t)(database * 1000));
        ck_assert(key_is_range_tombstone(key));
        ck_assert_int_eq(key_decode(key, &parts), OK);
        ck_assert_uint_eq(parts.tag, KEY_TAG_RANGE_TOMBSTONE);
        ck_assert_uint_eq(parts.slot, database * 1000);
        ck_assert_uint_eq(parts.database, database);
    }
    ck_assert(!key_is_range_tombstone(key_encode(&arena, 0, (struct bytes){NULL, 0})));
    arena_release(&arena);
}

TEST(a_corrupt_key_may_have_no_slot)
{
    const uint8_t last[KEY_PREFIX_SIZE + 1] = {(SLOTS_COUNT - 1) >> 8, (SLOTS_COUNT - 1) & 0xff};
    const uint8_t behind[KEY_PREFIX_SIZE + 1] = {SLOTS_COUNT >> 8, SLOTS_COUNT & 0xff};

    ck_assert(key_has_slot((struct bytes){last, sizeof(last)}));
    ck_assert(!key_has_slot((struct bytes){last, KEY_PREFIX_SIZE}));
    ck_assert(!key_has_slot((struct bytes){behind, sizeof(behind)}));
}

static struct buf joined(uint16_t slot, uint32_t hash, uint64_t size, struct bytes rest)
{
    struct buf buf;

    buf_init(&buf, SIZE_MAX);
    buf_put_be16(&buf, slot);
    buf_put_u8(&buf, 0);
    buf_put_be32(&buf, hash);
    buf_put_varint(&buf, size);
    buf_put_bytes(&buf, rest);
    return buf;
}

TEST(a_key_longer_than_the_limit_is_refused)
{
    struct arena arena;
    struct prng prng;
    struct key_parts parts;

    arena_init(&arena, 4096);
    prng_init(&prng, 2);
    struct bytes user = random_user(&prng, KEY_USER_MAX + 2, &arena);
    user.size = KEY_USER_MAX;
    struct bytes longest = key_encode(&arena, 0, user);
    uint32_t hash = be32_at(longest.data + 3);
    user.size = KEY_USER_MAX + 2; /* One byte too many, plus the tag. */
    struct buf key = joined(slot_of(user), hash, KEY_USER_MAX + 1, user);
    ck_assert_int_eq(key_decode(buf_bytes(&key), &parts), ERR_MALFORMED);
    buf_release(&key);
    key = joined(slot_of(user), hash, UINT64_MAX, user);
    ck_assert_int_eq(key_decode(buf_bytes(&key), &parts), ERR_MALFORMED);
    buf_release(&key);
    arena_release(&arena);
}

/* A peer must not be able to place a key where it does not belong. */
TEST(any_change_except_to_database_or_tag_is_refused)
{
    struct arena arena;
    struct prng prng;
    int changes = 0;

    arena_init(&arena, 4096);
    prng_init(&prng, 4);
    for (size_t size = 0; size < 40; size++) {
        struct bytes key = key_encode(&arena, 2, random_user(&prng, size, &arena));
        uint8_t *data = arena_copy(&arena, key.data, key.size);
        struct key_parts parts;
        for (size_t at = 0; at < key.size; at++) {
            bool free = at == 2 || at == key.size - 1; /* Database and tag. */
            for (unsigned value = 0; value < 256; value++, changes++) {
                data[at] = (uint8_t)value;
                enum err err = key_decode((struct bytes){data, key.size}, &parts);
                /* A range tombstone has no hash. */
                bool range_tombstone = at == key.size - 1 && value == KEY_TAG_RANGE_TOMBSTONE;
                bool page = at == 2 && value == KEY_DATABASE_PAGES; /* A page has another form. */
                bool valid = (free && !range_tombstone && !page) || value == key.data[at];
                if (err != (valid ? OK : ERR_MALFORMED)) {
                    ck_abort_msg("byte %zu of a key of %zu as %u", at, size, value);
                }
            }
            data[at] = key.data[at];
        }
        for (size_t part = 0; part < key.size; part++) {
            ck_assert_int_eq(key_decode((struct bytes){data, part}, &parts), ERR_MALFORMED);
        }
        data = arena_alloc(&arena, key.size + 1);
        for (size_t i = 0; i < key.size; i++) {
            data[i] = key.data[i];
        }
        data[key.size] = 'x'; /* Only collections have subkeys. */
        struct bytes longer = {data, key.size + 1};
        ck_assert_int_eq(key_decode(longer, &parts), ERR_MALFORMED);
        data[key.size - 1] = 2;
        ck_assert_int_eq(key_decode(longer, &parts), OK);
        ck_assert_uint_eq(parts.subkey.size, 1);
        arena_reset(&arena);
    }
    arena_release(&arena);
    printf("COUNT key_changes %d\n", changes);
}

TEST(encoded_keys_sort_by_slot)
{
    struct arena arena;
    struct prng prng;

    arena_init(&arena, 1 << 16);
    prng_init(&prng, 5);
    for (int i = 0; i < 20000; i++) {
        struct bytes a = key_encode(&arena, (uint8_t)prng_below(&prng, 16),
                                    random_user(&prng, prng_below(&prng, 8), &arena));
        struct bytes b = key_encode(&arena, (uint8_t)prng_below(&prng, 16),
                                    random_user(&prng, prng_below(&prng, 8), &arena));
        if (key_slot(a) != key_slot(b)) {
            ck_assert((bytes_compare(a, b) < 0) == (key_slot(a) < key_slot(b)));
        }
        ck_assert_int_le(bytes_compare(key_at_slot(&arena, key_slot(a)), a), 0);
        ck_assert_int_gt(bytes_compare(key_at_slot(&arena, key_slot(a) + 1U), a), 0);
        arena_reset(&arena);
    }
    /* SLOTS_COUNT gives a bound above all keys. */
    ck_assert_uint_eq(be16_at(key_at_slot(&arena, SLOTS_COUNT).data), SLOTS_COUNT);
    arena_release(&arena);
}

UNIT_MAIN(a_key_survives_encoding, keys_at_the_limits_of_the_length_prefix_survive_encoding,
          a_range_tombstone_key_is_valid_in_any_slot_and_is_no_client_key,
          a_corrupt_key_may_have_no_slot, a_key_longer_than_the_limit_is_refused,
          any_change_except_to_database_or_tag_is_refused, encoded_keys_sort_by_slot)
