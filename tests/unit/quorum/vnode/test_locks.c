/* tests/unit/quorum/vnode/test_locks.c - which locks conflict, and who waits for them. */
#include "quorum/vnode/locks.h"

#include "ring/slot.h"
#include "tests/unit/quorum/vnode/fixture.h"

static struct fixture fixture;
static struct locks *const locks = &fixture.layer.locks;
static struct lock_holder holders[2];
static struct lock taken[2];
static unsigned released_count;

static void begin(void)
{
    fixture_init(&fixture, (struct dispatcher){0});
    lock_holder_init(&holders[0], PEER, false /* is_sole */);
    lock_holder_init(&holders[1], PEER, false /* is_sole */);
}

static void take(unsigned index, struct bytes key, enum lock_mode mode)
{
    locks_take(locks, &holders[index], &taken[index], key, mode, RANK_BOTTOM);
}

/* Release the locks of a holder, and return the number of waits that have ended so far. */
static unsigned drop(unsigned index)
{
    locks_drop(locks, &holders[index], NULL);
    if (timers_deadline_ns(fixture.env.timers) <= fixture.env.now.ns) {
        timers_run(fixture.env.timers, fixture.env.now);
    }
    return released_count;
}

static void on_released(void *context, const struct lock_waiter *waiter)
{
    (void)context, (void)waiter;
    released_count++;
}

static bool waits(struct lock_filter filter)
{
    return locks_wait(locks, &filter, (struct lock_waiter){.on_released = on_released});
}

TEST(only_shared_locks_on_the_same_version_are_compatible)
{
    const struct rank reads[] = {RANK_BOTTOM, {5, {6, 7}, 0}};

    begin();
    const struct bytes other = key_encode(&fixture.arena, 0, bytes_of("{key}other"));
    for (enum lock_mode held = LOCK_WATCH; held <= LOCK_WRITE; held <<= 1) {
        take(0, fixture.key, held);
        for (enum lock_mode wanted = LOCK_SHARED; wanted <= LOCK_WRITE; wanted <<= 1) {
            for (unsigned i = 0; i < ARRAY_COUNT(reads); i++) {
                bool fits =
                    held == LOCK_WATCH || (held == LOCK_SHARED && wanted == LOCK_SHARED && i == 0);
                ck_assert_ptr_eq(
                    locks_find_rival(locks, &holders[1], fixture.key, wanted, reads[i]),
                    fits ? NULL : &holders[0]);
                ck_assert(!locks_find_rival(locks, &holders[0], fixture.key, wanted, reads[i]));
                ck_assert(!locks_find_rival(locks, &holders[1], other, wanted, reads[i]));
            }
        }
        (void)drop(0);
    }
    fixture_release(&fixture);
}

TEST(a_rival_is_found_on_any_of_many_watched_keys)
{
    struct lock watches[40];

    begin();
    for (unsigned i = 0; i < ARRAY_COUNT(watches); i++) {
        struct bytes name = bytes_of(arena_printf(&fixture.arena, "{key}%u", i));
        locks_take(locks, &holders[1], &watches[i], key_encode(&fixture.arena, 0, name), LOCK_WATCH,
                   RANK_BOTTOM);
    }
    ck_assert_ptr_null(locks_find_rival_of_watches(locks, &holders[1]));
    for (unsigned i = 0; i < ARRAY_COUNT(watches); i++) {
        for (enum lock_mode held = LOCK_WATCH; held <= LOCK_WRITE; held <<= 1) {
            take(0, watches[i].key, held);
            ck_assert_ptr_eq(locks_find_rival_of_watches(locks, &holders[1]),
                             (held & LOCKS_EXCLUSIVE) != 0 ? &holders[0] : NULL);
            (void)drop(0);
        }
    }
    (void)drop(1);
    fixture_release(&fixture);
}

TEST(reads_wait_for_exclusive_locks_and_writes_for_those_of_several_keys)
{
    begin();
    for (enum lock_mode held = LOCK_WATCH; held <= LOCK_WRITE; held <<= 1) {
        for (int is_sole = 0; is_sole < 2; is_sole++) {
            bool read_waits = held >= LOCK_EXPIRING, write_waits = held != LOCK_WATCH && !is_sole;
            lock_holder_init(&holders[0], PEER, is_sole);
            released_count = 0;
            take(0, fixture.key, held);
            ck_assert_int_eq(waits(lock_filter_of_read(fixture.key)), read_waits);
            ck_assert_int_eq(waits(lock_filter_of_write(fixture.key)), write_waits);
            ck_assert_int_eq(drop(0), read_waits + write_waits);
        }
    }
    fixture_release(&fixture);
}

TEST(a_wait_ends_with_the_earlier_locks_whatever_is_locked_later)
{
    begin();
    take(0, fixture.key, LOCK_SHARED);
    take(1, fixture.key, LOCK_SHARED);
    ck_assert(waits(lock_filter_of_write(fixture.key)));
    ck_assert_uint_eq(drop(1), 0);
    take(1, fixture.key, LOCK_SHARED);
    ck_assert_uint_eq(drop(0), 1);
    ck_assert_uint_eq(drop(1), 1);
    fixture_release(&fixture);
}

TEST(a_range_has_the_locks_of_its_database_and_positions)
{
    begin();
    uint16_t slot = (uint16_t)slot_partition_first(fixture.partition, PARTITIONS);
    struct lock_filter scan = {.position = key_position(fixture.key),
                               .position_end = key_position(fixture.key) + 1,
                               .modes = LOCK_WRITE};
    struct arena *arena = &fixture.arena;

    take(0, fixture.key, LOCK_WRITE);
    ck_assert(locks_have(locks, key_encode_range_tombstone(arena, 0, slot), LOCKS_ALL));
    ck_assert(!locks_have(locks, key_encode_range_tombstone(arena, 1, slot), LOCKS_ALL));
    ck_assert(
        locks_have(locks, key_encode_range_tombstone(arena, KEY_DATABASE_ALL, slot), LOCKS_ALL));
    for (uint16_t i = 0; i < PARTITIONS; i++) {
        const struct lock_filter all = {.partition = i, .modes = LOCKS_ALL};
        ck_assert_int_eq(locks_find(locks, &all) != NULL, i == fixture.partition);
    }
    ck_assert_ptr_nonnull(locks_find(locks, &scan));
    scan.position_end = scan.position--;
    ck_assert_ptr_null(locks_find(locks, &scan));
    (void)drop(0);
    fixture_release(&fixture);
}

TEST(a_holder_can_keep_its_earlier_locks)
{
    begin();
    const struct bytes other = key_encode(&fixture.arena, 0, bytes_of("other"));
    take(0, fixture.key, LOCK_WRITE);
    locks_take(locks, &holders[0], &taken[1], other, LOCK_WRITE, RANK_BOTTOM);
    locks_drop(locks, &holders[0], &taken[0]);

    ck_assert(locks_have(locks, fixture.key, LOCKS_ALL) && !locks_have(locks, other, LOCKS_ALL));
    (void)drop(0);
    ck_assert_ptr_null(locks_oldest(locks));
    fixture_release(&fixture);
}

TEST(the_number_of_waits_is_limited)
{
    begin();
    take(0, fixture.key, LOCK_WRITE);
    for (unsigned i = 0; i < 5 * REQUESTS_MAX; i++) {
        ck_assert(waits(lock_filter_of_read(fixture.key)));
    }
    ck_assert_uint_eq(drop(0), 4 * REQUESTS_MAX);
    fixture_release(&fixture);
}

UNIT_MAIN(only_shared_locks_on_the_same_version_are_compatible,
          a_rival_is_found_on_any_of_many_watched_keys,
          reads_wait_for_exclusive_locks_and_writes_for_those_of_several_keys,
          a_wait_ends_with_the_earlier_locks_whatever_is_locked_later,
          a_range_has_the_locks_of_its_database_and_positions, a_holder_can_keep_its_earlier_locks,
          the_number_of_waits_is_limited)
