/* tests/unit/quorum/scrub/test_largest.c - the lists of the largest keys. */
#include "quorum/scrub/largest.h"

#include "ring/slot.h"
#include "tests/lib/unit.h"

enum { PARTITIONS = 8, KEYS = 1000, DATABASE = 3 };

static struct arena arena;
static struct largest largest;

static void begin(void)
{
    arena_init(&arena, 4096);
    largest_init(&largest, PARTITIONS);
}

static void end(void)
{
    largest_release(&largest);
    arena_release(&arena);
}

static struct bytes key_of(unsigned number, int length)
{
    return key_encode(&arena, DATABASE, bytes_of(arena_printf(&arena, "%0*u", length, number)));
}

/* Read a partition in which key `i` has the size `base` + i, if `i` is below `count`. */
static void scrub(uint16_t partition, uint64_t base, unsigned count)
{
    largest_begin_partition(&largest, partition);
    for (unsigned i = 0; i < count; i++) {
        struct bytes key = key_of(i, 1);
        if (slot_partition(key_slot(key), PARTITIONS) == partition) {
            largest_add(&largest, (struct large_key){base + i, key});
        }
    }
    largest_forget_partition(&largest, partition);
}

static void scrub_all(uint64_t base, unsigned count)
{
    for (uint16_t partition = 0; partition < PARTITIONS; partition++) {
        scrub(partition, base, count);
    }
}

static void expect_largest(uint64_t base, unsigned count)
{
    struct large_key keys[LARGEST_KEYS_MAX];

    ck_assert_uint_eq(largest_list(&largest, DATABASE, keys), LARGEST_LIST_KEYS);
    for (unsigned i = 0; i < LARGEST_LIST_KEYS; i++) {
        ck_assert_uint_eq(keys[i].size, base + count - 1 - i);
        ck_assert(bytes_equal(keys[i].key, key_of(count - 1 - i, 1)));
    }
    ck_assert_uint_eq(largest_list(&largest, 0, keys), 0);
}

TEST(one_pass_finds_the_largest_keys_although_larger_ones_were_deleted)
{
    begin();
    scrub_all(1000000, KEYS);
    expect_largest(1000000, KEYS);
    scrub_all(1, KEYS / 2);
    expect_largest(1, KEYS / 2);
    end();
}

TEST(reading_one_partition_again_keeps_the_keys_of_the_others)
{
    struct large_key keys[LARGEST_KEYS_MAX];

    begin();
    scrub_all(1, KEYS);
    for (unsigned i = 0; i < 3; i++) {
        scrub(2, 1, KEYS);
    }
    ck_assert_uint_ge(largest_list(&largest, DATABASE, keys), LARGEST_LIST_KEYS);
    for (unsigned i = 0; i < LARGEST_LIST_KEYS; i++) {
        ck_assert_uint_eq(keys[i].size, KEYS - i);
    }
    end();
}

TEST(long_names_take_bounded_memory_and_the_largest_key_stays)
{
    struct large_key keys[LARGEST_KEYS_MAX];

    begin();
    for (unsigned i = 0; i < 20; i++) {
        largest_add(&largest, (struct large_key){i == 7 ? 100 : i, key_of(i, KEY_USER_MAX)});
    }
    ck_assert_uint_eq(largest_list(&largest, DATABASE, keys), 1);
    ck_assert(bytes_equal(keys[0].key, key_of(7, KEY_USER_MAX)));
    end();
}

TEST(the_stored_record_restores_the_keys_and_any_part_of_it_is_harmless)
{
    struct buf record;

    begin();
    buf_init(&record, SIZE_MAX);
    ck_assert(!largest_encode(&largest, &record));
    scrub_all(1, KEYS);
    ck_assert(largest_encode(&largest, &record));
    ck_assert(!largest_encode(&largest, &record));
    for (size_t skipped = 40; skipped-- > 0;) {
        largest_release(&largest);
        largest_init(&largest, PARTITIONS);
        largest_recover(&largest, (struct bytes){record.data + skipped, record.size - 2 * skipped});
    }
    expect_largest(1, KEYS);
    buf_release(&record);
    end();
}

UNIT_MAIN(one_pass_finds_the_largest_keys_although_larger_ones_were_deleted,
          reading_one_partition_again_keeps_the_keys_of_the_others,
          long_names_take_bounded_memory_and_the_largest_key_stays,
          the_stored_record_restores_the_keys_and_any_part_of_it_is_harmless)
