/* tests/unit/node/io/test_memory_budget.c - heap trimming and default cache sizes. */
#include "node/io/memory_budget.h"

#include <sys/resource.h>

#include "tests/lib/unit.h"

#define MB ((uint64_t)1 << 20)
#define SECOND_NS ((uint64_t)1000000000)

enum { IDLE, BUSY };

/* Advance one second and return whether a trim is due. A trim releases all unused memory. */
static bool second_later(struct memory_budget *memory_budget, uint64_t resident_mb,
                         uint64_t used_mb, int does)
{
    struct shell_stats stats = {
        .resident_bytes = resident_mb * MB,
        .cpu_user_us = memory_budget->cpu_us + (does == BUSY ? 900000 : 1000),
        .storage.memory_bytes = 10 * MB,
    };
    bool is_due = memory_budget_should_trim(memory_budget, &stats, used_mb * MB,
                                            memory_budget->checked_ns + SECOND_NS);

    if (is_due) {
        memory_budget->kept_bytes = 0;
    }
    return is_due;
}

TEST(the_heap_is_trimmed_after_a_burst_once_the_node_is_idle)
{
    struct memory_budget memory_budget = {.memory_bytes = 16384 * MB};

    ck_assert(!second_later(&memory_budget, 30, 10, IDLE));
    ck_assert(!second_later(&memory_budget, 260, 240, BUSY));
    ck_assert(!second_later(&memory_budget, 260, 240, IDLE)); /* All of it is in use. */
    ck_assert(!second_later(&memory_budget, 260, 10, BUSY));
    /* The memory is still resident, but unused. */
    ck_assert(second_later(&memory_budget, 260, 10, IDLE));
    ck_assert(!second_later(&memory_budget, 30, 10, IDLE));
}

TEST(a_trim_that_released_nothing_is_not_repeated)
{
    struct memory_budget memory_budget = {.memory_bytes = 16384 * MB, .kept_bytes = 100 * MB};

    ck_assert(!second_later(&memory_budget, 120, 10, IDLE));
    ck_assert(!second_later(&memory_budget, 180, 10, IDLE));
    ck_assert(second_later(&memory_budget, 190, 10, IDLE));
}

TEST(the_heap_is_trimmed_at_once_if_memory_is_scarce)
{
    struct memory_budget memory_budget = {.memory_bytes = 128 * MB};

    ck_assert(!second_later(&memory_budget, 60, 10, BUSY));
    ck_assert(second_later(&memory_budget, 70, 10, BUSY));
}

TEST(the_default_cache_follows_rlimits_and_a_given_size_stays)
{
    static struct options options;
    struct memory_budget memory_budget;

    options_init(&options);
    options.cache_bytes = 64 * MB;
    memory_budget_init(&memory_budget, &options);
    ck_assert_uint_eq(options.cache_bytes, 64 * MB);
    options_init(&options);
    memory_budget_init(&memory_budget, &options);
    ck_assert_uint_eq(options.cache_bytes, memory_budget.memory_bytes / 8 / MB * MB);
#ifndef __SANITIZE_ADDRESS__ /* The sanitizer's shadow memory exceeds every limit. */
    struct rlimit before, low;
    getrlimit(RLIMIT_DATA, &before);
    low = (struct rlimit){.rlim_cur = 96 * MB, .rlim_max = before.rlim_max};
    setrlimit(RLIMIT_DATA, &low);
    uint64_t each = memory_budget_cache_bytes(3);
    setrlimit(RLIMIT_DATA, &before);
    ck_assert_uint_eq(each, 4 * MB);
#endif
}

UNIT_MAIN(the_default_cache_follows_rlimits_and_a_given_size_stays,
          the_heap_is_trimmed_after_a_burst_once_the_node_is_idle,
          a_trim_that_released_nothing_is_not_repeated,
          the_heap_is_trimmed_at_once_if_memory_is_scarce)
