/* tests/unit/redis/tracking/test_cached_keys.c - the table of the keys that clients cache. */
#include "redis/tracking/cached_keys.h"

#include "tests/lib/unit.h"

static struct cached_key *add(struct cached_keys *keys, uint64_t hash)
{
    return cached_keys_add(keys, BYTES_LITERAL("key"), hash);
}

TEST(former_clients_do_not_accumulate)
{
    struct cached_keys keys;
    struct map present = {0};

    cached_keys_init(&keys, 7);
    struct cached_key *entry = add(&keys, 1);
    for (uint64_t reader = 1; reader <= 10000; reader++) {
        (void)map_set(&present, reader, &keys);
        (void)map_remove(&present, reader - 10);
        cached_keys_add_reader(&keys, entry, reader, &present);
        cached_keys_add_reader(&keys, entry, reader, &present);
    }
    for (uint64_t reader = 9991; reader <= 10000; reader++) {
        ck_assert(cached_key_has_reader(entry, reader));
    }
    ck_assert_uint_le(entry->readers_capacity, 20);
    ck_assert_uint_eq(keys.readers_count, entry->readers_count);
    cached_keys_remove(&keys, entry);
    ck_assert_uint_eq(keys.size + keys.count + keys.readers_count, 0);
    map_release(&present);
    cached_keys_release(&keys);
}

TEST(a_cleared_table_is_freed_in_steps)
{
    struct cached_keys keys;

    cached_keys_init(&keys, 7);
    for (uint64_t round = 0; round < 2; round++) {
        for (uint64_t hash = 0; hash < 10 - 8 * round; hash++) {
            cached_keys_expire_by(&keys, add(&keys, hash), 100);
        }
        cached_keys_clear(&keys);
    }
    ck_assert_ptr_null(cached_keys_find(&keys, 1));
    ck_assert_ptr_null(cached_keys_first_expiry(&keys));
    ck_assert_ptr_null(cached_keys_oldest(&keys));
    /* Each of the last two additions has freed two keys. */
    ck_assert(cached_keys_collect(&keys, 7));
    ck_assert(!cached_keys_collect(&keys, 1));
    cached_keys_release(&keys);
}

TEST(the_earliest_expiry_of_a_key_counts)
{
    struct cached_keys keys;

    cached_keys_init(&keys, 7);
    struct cached_key *a = add(&keys, 1), *b = add(&keys, 2);
    cached_keys_expire_by(&keys, a, 20);
    cached_keys_expire_by(&keys, b, 30);
    cached_keys_expire_by(&keys, a, 40);
    ck_assert_ptr_eq(cached_keys_first_expiry(&keys), a);
    cached_keys_expire_by(&keys, b, 10);
    ck_assert_ptr_eq(cached_keys_first_expiry(&keys), b);
    cached_keys_release(&keys);
}

UNIT_MAIN(former_clients_do_not_accumulate, a_cleared_table_is_freed_in_steps,
          the_earliest_expiry_of_a_key_counts)
