/* tests/unit/node/io/test_memory_budget.c - default cache sizes. */
#include "node/io/memory_budget.h"

#include <sys/resource.h>

#include "tests/lib/unit.h"

#define MB ((uint64_t)1 << 20)

TEST(the_default_cache_follows_rlimits_and_a_given_size_stays)
{
    static struct options options;

    options_init(&options);
    options.cache_bytes = 64 * MB;
    memory_budget_init(&options);
    ck_assert_uint_eq(options.cache_bytes, 64 * MB);
    options_init(&options);
    memory_budget_init(&options);
    ck_assert_uint_eq(options.cache_bytes, memory_budget_cache_bytes(1));
#ifndef __SANITIZE_ADDRESS__ /* The sanitizer's shadow memory exceeds every limit. */
    struct rlimit before, low;
    getrlimit(RLIMIT_DATA, &before);
    low = (struct rlimit){.rlim_cur = 96 * MB, .rlim_max = before.rlim_max};
    ck_assert_int_eq(setrlimit(RLIMIT_DATA, &low), 0);
    getrlimit(RLIMIT_DATA, &low);
    uint64_t each = memory_budget_cache_bytes(3);
    setrlimit(RLIMIT_DATA, &before);
    /* Excuse: The effect of a resource limit on the memory budget is not checked under qemu-user,
     * which reports success but sets no limit. */
    if (low.rlim_cur == 96 * MB) {
        ck_assert_uint_eq(each, 4 * MB);
    }
#endif
}

TEST(the_defaults_follow_from_memory_bytes_and_their_sum_fits)
{
    static struct options options;

    for (uint64_t memory = 1024 * MB; memory <= 65536 * MB; memory *= 2) {
        options_init(&options);
        options.memory_bytes = memory;
        memory_budget_init(&options);
        ck_assert_uint_eq(options.cache_bytes, memory / 8);
        ck_assert_uint_le(options.clients_max_bytes + options.client_output_max_bytes +
                              options.cache_bytes * 3 / 2 + 9 * options.write_buffer_bytes +
                              2 * options.peer_queue_max_bytes +
                              memory_budget_queue_bytes(&options) + 134 * MB,
                          memory);
    }
}

TEST(the_limits_that_were_not_set_follow_max_value_bytes)
{
    static struct options options;

    options_init(&options);
    options.memory_bytes = 16384 * MB;
    options.max_value_bytes = 512 * MB;
    options.txn_bytes_max = 600 * MB;
    memory_budget_init(&options);
    ck_assert_uint_eq(options.max_request_bytes, 1024 * MB);
    ck_assert_uint_eq(options.client_output_max_bytes, 2048 * MB);
    ck_assert_uint_eq(options.clients_max_bytes, 8192 * MB);
    ck_assert_uint_eq(options.txn_time_max_ms, 80000);
    ck_assert_uint_eq(options.txn_bytes_max, 600 * MB);
}

TEST(half_a_gigabyte_has_room_to_read_the_largest_value)
{
    static struct options options;

    options_init(&options);
    options.memory_bytes = 512 * MB;
    memory_budget_init(&options);
    ck_assert_uint_gt(options.client_output_max_bytes, options.max_value_bytes + 1024);
    ck_assert_uint_gt(options.clients_max_bytes * 3 / 4, 2 * options.max_value_bytes + 8 * MB);
}

UNIT_MAIN(half_a_gigabyte_has_room_to_read_the_largest_value,
          the_limits_that_were_not_set_follow_max_value_bytes,
          the_defaults_follow_from_memory_bytes_and_their_sum_fits,
          the_default_cache_follows_rlimits_and_a_given_size_stays)
