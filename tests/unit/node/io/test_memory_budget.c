/* tests/unit/node/io/test_memory_budget.c - when free memory goes back to the system. */
#include "node/io/memory_budget.h"

#include <sys/resource.h>

#include "tests/lib/unit.h"

#define MB ((uint64_t)1 << 20)
#define SECOND_NS ((uint64_t)1000000000)

enum { IDLE, BUSY };

/* A second later: is it time to give back? What was free then is given back. */
static bool second_later(struct ration *ration, uint64_t resident_mb, uint64_t used_mb, int does)
{
    struct shell_stats stats = {
        .resident_bytes = resident_mb * MB,
        .cpu_user_us = ration->cpu_us + (does == BUSY ? 900000 : 1000),
        .storage.memory_bytes = 10 * MB,
    };
    bool is_due = ration_is_due(ration, &stats, used_mb * MB, ration->looked_ns + SECOND_NS);

    if (is_due) {
        ration->kept_bytes = 0;
    }
    return is_due;
}

TEST(what_a_burst_leaves_is_given_back_once_nobody_waits)
{
    struct ration ration = {.memory_bytes = 16384 * MB};

    ck_assert(!second_later(&ration, 30, 10, IDLE));
    ck_assert(!second_later(&ration, 260, 240, BUSY));
    ck_assert(!second_later(&ration, 260, 240, IDLE)); /* All of it is in use. */
    ck_assert(!second_later(&ration, 260, 10, BUSY));
    ck_assert(second_later(&ration, 260, 10, IDLE)); /* As resident as before, and free. */
    ck_assert(!second_later(&ration, 30, 10, IDLE));
}

TEST(what_the_allocator_cannot_give_back_is_not_asked_for_again)
{
    struct ration ration = {.memory_bytes = 16384 * MB, .kept_bytes = 100 * MB};

    ck_assert(!second_later(&ration, 120, 10, IDLE));
    ck_assert(!second_later(&ration, 180, 10, IDLE));
    ck_assert(second_later(&ration, 190, 10, IDLE));
}

TEST(where_memory_is_scarce_it_is_given_back_at_once)
{
    struct ration ration = {.memory_bytes = 128 * MB};

    ck_assert(!second_later(&ration, 60, 10, BUSY));
    ck_assert(second_later(&ration, 70, 10, BUSY));
}

TEST(the_default_cache_follows_rlimits_and_a_given_size_stays)
{
    static struct options options;
    struct ration ration;

    options_init(&options);
    options.cache_bytes = 64 * MB;
    ration_fit(&ration, &options);
    ck_assert_uint_eq(options.cache_bytes, 64 * MB);
    options_init(&options);
    ration_fit(&ration, &options);
    ck_assert_uint_eq(options.cache_bytes, ration.memory_bytes / 8 / MB * MB);
#ifndef __SANITIZE_ADDRESS__ /* Its shadow memory exceeds every limit. */
    struct rlimit before, low;
    getrlimit(RLIMIT_DATA, &before);
    low = (struct rlimit){.rlim_cur = 96 * MB, .rlim_max = before.rlim_max};
    setrlimit(RLIMIT_DATA, &low);
    uint64_t each = ration_cache_bytes(3);
    setrlimit(RLIMIT_DATA, &before);
    ck_assert_uint_eq(each, 4 * MB);
#endif
}

UNIT_MAIN(the_default_cache_follows_rlimits_and_a_given_size_stays,
          what_a_burst_leaves_is_given_back_once_nobody_waits,
          what_the_allocator_cannot_give_back_is_not_asked_for_again,
          where_memory_is_scarce_it_is_given_back_at_once)
