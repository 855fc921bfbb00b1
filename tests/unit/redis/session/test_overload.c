/* tests/unit/redis/session/test_overload.c - what counts as an overload of a queue. */
#include "base/time_units.h"
#include "redis/session/overload.h"
#include "tests/lib/unit.h"

struct queue {
    struct overload overload;
    uint64_t now_ns;
    uint32_t results_count;
};

/* Admit eight requests that have waited for two seconds. Return whether there is an overload. */
static bool admit_after(struct queue *queue, uint64_t ms, uint32_t queued_count)
{
    queue->now_ns += ms * NS_PER_MS;
    const struct overload_sample sample = {.now_ns = queue->now_ns,
                                           .timeout_ns = NS_PER_SECOND,
                                           .waited_ns = 2 * NS_PER_SECOND,
                                           .queued_count = queued_count,
                                           .window = 8,
                                           .is_first = true};
    for (unsigned i = 0; i < 8; i++) {
        overload_on_admitted(&queue->overload, &sample);
    }
    return overload_is_active(&queue->overload, queue->now_ns);
}

static void give_up(struct queue *queue, unsigned count)
{
    const struct overload_sample sample = {.now_ns = queue->now_ns,
                                           .timeout_ns = NS_PER_SECOND,
                                           .waited_ns = 400 * NS_PER_MS,
                                           .queued_count = 100,
                                           .results_count = queue->results_count};

    for (unsigned i = 0; i < count; i++) {
        overload_on_gave_up(&queue->overload, &sample);
    }
}

TEST(only_many_clients_that_keep_giving_up_are_an_overload)
{
    static const unsigned COUNTS[] = {0, 1, 1, 1, 1, 250, 250, 0, 2, 2, 2};
    struct queue queue = {.now_ns = 0};

    for (size_t i = 0; i < ARRAY_COUNT(COUNTS); i++) {
        give_up(&queue, COUNTS[i]);
        ck_assert_int_eq(admit_after(&queue, 200, 100), i == ARRAY_COUNT(COUNTS) - 1);
    }
    ck_assert_uint_eq(overload_wait_max_ns(&queue.overload), 50 * NS_PER_MS);
    ck_assert(!admit_after(&queue, 1000, 100)); /* Nothing has been shed. */
}
END_TEST

TEST(a_stall_is_no_overload_but_steady_growth_is)
{
    struct queue queue = {.now_ns = 0};

    ck_assert(!admit_after(&queue, 200, 10));
    ck_assert(!admit_after(&queue, 4000, 900));
    ck_assert(!admit_after(&queue, 200, 800));
    ck_assert(!admit_after(&queue, 200, 1000));
    ck_assert(!admit_after(&queue, 200, 1100));
    ck_assert(admit_after(&queue, 200, 1200));
}
END_TEST

/* A window that has just shrunk admits nothing for a while, although operations end. */
TEST(an_overload_is_noticed_without_admissions_unless_the_node_is_stalled)
{
    for (unsigned results_per_interval = 0; results_per_interval < 2; results_per_interval++) {
        struct queue queue = {.now_ns = 0};
        for (unsigned i = 0; i < 4; i++) {
            queue.now_ns += 200 * NS_PER_MS;
            queue.results_count += results_per_interval;
            give_up(&queue, 10);
        }
        ck_assert_int_eq(overload_is_active(&queue.overload, queue.now_ns),
                         results_per_interval > 0);
    }
}
END_TEST

UNIT_MAIN(an_overload_is_noticed_without_admissions_unless_the_node_is_stalled,
          only_many_clients_that_keep_giving_up_are_an_overload,
          a_stall_is_no_overload_but_steady_growth_is)
