/* storage/rocks_clock.c - makes the timed waits of RocksDB independent of the wall clock.
 *
 * RocksDB gives its deadlines in Unix time, as for the pause before it resumes a compaction that
 * has run out of space. A clock that is set back would lengthen such a wait by as much. The linker
 * therefore passes those calls through this file (cmake/layers.cmake). */
#include <pthread.h>
#include <sys/time.h>
#include <time.h>

#include "base/time_units.h"

/* NOLINTNEXTLINE(bugprone-reserved-identifier): the linker's option --wrap dictates this name. */
__attribute__((used)) int __wrap_pthread_cond_timedwait(pthread_cond_t *condition,
                                                        pthread_mutex_t *mutex,
                                                        const struct timespec *deadline);

int __wrap_pthread_cond_timedwait(pthread_cond_t *condition, pthread_mutex_t *mutex,
                                  const struct timespec *deadline)
{
    const long second_ns = (long)NS_PER_SECOND;
    struct timeval wall;
    struct timespec until;

    gettimeofday(&wall, NULL); /* RocksDB has computed the deadline from this function. */
    clock_gettime(CLOCK_MONOTONIC, &until);
    long ns = until.tv_nsec + deadline->tv_nsec - wall.tv_usec * (long)NS_PER_US + second_ns;
    until.tv_sec += deadline->tv_sec - wall.tv_sec - 1 + ns / second_ns;
    until.tv_nsec = ns % second_ns;
    return pthread_cond_clockwait(condition, mutex, CLOCK_MONOTONIC, &until);
}
