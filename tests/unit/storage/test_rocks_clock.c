/* tests/unit/storage/test_rocks_clock.c - tests the timed waits of RocksDB with a wall clock that
 * is ahead of the kernel's, which is the effect of a clock that is set back during the wait. */
#include <errno.h>
#include <pthread.h>
#include <sys/time.h>
#include <time.h>

#include "base/time_units.h"
#include "tests/lib/unit.h"

enum { AHEAD_S = 3600, WAIT_NS = 20 * NS_PER_MS };

static uint64_t now_ns(clockid_t clock)
{
    struct timespec now;

    clock_gettime(clock, &now);
    return (uint64_t)now.tv_sec * NS_PER_SECOND + (uint64_t)now.tv_nsec;
}

int gettimeofday(struct timeval *restrict out, void *restrict zone)
{
    uint64_t wall_ns = now_ns(CLOCK_REALTIME);

    (void)zone;
    *out = (struct timeval){(time_t)(wall_ns / NS_PER_SECOND) + AHEAD_S,
                            (suseconds_t)(wall_ns % NS_PER_SECOND / NS_PER_US)};
    return 0;
}

/* If the wait followed the wall clock, the test would time out. */
TEST(a_wait_lasts_as_long_as_its_deadline_was_ahead)
{
    pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
    pthread_cond_t condition = PTHREAD_COND_INITIALIZER;
    uint64_t began_ns = now_ns(CLOCK_MONOTONIC), until_ns = now_ns(CLOCK_REALTIME) + WAIT_NS;
    const struct timespec until = {(time_t)(until_ns / NS_PER_SECOND) + AHEAD_S,
                                   (long)(until_ns % NS_PER_SECOND)};

    pthread_mutex_lock(&mutex);
    while (pthread_cond_timedwait(&condition, &mutex, &until) != ETIMEDOUT) {
    }
    pthread_mutex_unlock(&mutex);
    ck_assert_uint_ge(now_ns(CLOCK_MONOTONIC) - began_ns, WAIT_NS);
}

UNIT_MAIN(a_wait_lasts_as_long_as_its_deadline_was_ahead)
