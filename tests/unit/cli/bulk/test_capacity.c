/* tests/unit/cli/bulk/test_capacity.c - tests the figures on size and eviction. */
#include "cli/bulk/capacity.h"

#include "tests/lib/unit.h"

#define INFO(process, evicted, bytes)                                                              \
    "\nprocess_id:" #process                                                                       \
    "\r\nmaxmemory:0\r\nmaxmemory_policy:noeviction\r\nevicted_keys:" #evicted                     \
    "\r\ndatabase0:keys=1,expires=0,bytes=50,maxmemory=0,policy=noeviction"                        \
    "\r\ndatabase1:keys=1,expires=1,bytes=" #bytes ",maxmemory=100,policy=volatile-lru\r\n"

static const struct capacity_use QUEUE = {1, 1}, CACHE = {2, 2}, CACHE_WITHOUT_TTLS = {2, 0};

TEST(evictions_after_a_restart_count_in_the_databases_that_evict)
{
    const struct capacity before = capacity_of_info(INFO(7, 90, 50));
    const struct capacity after = capacity_of_info(INFO(8, 5, 50));

    ck_assert(!capacity_is_continuous(&before, &after));
    ck_assert_uint_eq(capacity_evicted(&before, &after, CACHE), 5);
    ck_assert_uint_eq(capacity_evicted(&before, &after, CACHE_WITHOUT_TTLS), 0);
    ck_assert_uint_eq(capacity_evicted(&before, &after, QUEUE), 0);
}

TEST(an_exceeded_limit_threatens_only_the_keys_that_it_can_evict)
{
    const struct capacity full = capacity_of_info(INFO(7, 0, 100));
    const struct capacity exceeded = capacity_of_info(INFO(7, 0, 101));

    ck_assert(!capacity_is_exceeded(&full, CACHE));
    ck_assert(capacity_is_exceeded(&exceeded, CACHE));
    ck_assert(!capacity_is_exceeded(&exceeded, CACHE_WITHOUT_TTLS));
    ck_assert(!capacity_is_exceeded(&exceeded, QUEUE));
}

TEST(a_disk_near_its_reserve_threatens_only_the_keys_that_can_be_evicted)
{
    struct capacity capacity = capacity_of_info(
        INFO(7, 0, 50) "used_memory:100\r\ndisk_free_bytes:1049\r\ndisk_reserve_bytes:1000\r\n");

    ck_assert(capacity_is_exceeded(&capacity, CACHE));
    ck_assert(!capacity_is_exceeded(&capacity, QUEUE));
    ck_assert(!capacity_is_near_reserve(&capacity, QUEUE));
    capacity.disk_free_bytes = 1050;
    ck_assert(!capacity_is_exceeded(&capacity, CACHE));
    ck_assert(capacity_is_near_reserve(&capacity, CACHE));
    capacity.disk_free_bytes = 1150;
    ck_assert(!capacity_is_near_reserve(&capacity, CACHE));
}

UNIT_MAIN(a_disk_near_its_reserve_threatens_only_the_keys_that_can_be_evicted,
          evictions_after_a_restart_count_in_the_databases_that_evict,
          an_exceeded_limit_threatens_only_the_keys_that_it_can_evict)
