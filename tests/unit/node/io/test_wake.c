/* tests/unit/node/io/test_wake.c - a thread wakes a loop. */
#include "node/io/wake.h"

#include <semaphore.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#include "tests/lib/unit.h"

enum { PATIENCE_S = 10 };

static uv_loop_t loop;
static struct wake wake;
static sem_t woken;
static unsigned wakes;
/* Block the sender right after its write has woken the loop. */
static thread_local bool loses_processor;
static bool loop_went_on; /* The loop must continue regardless. */

ssize_t write(int fd, const void *data, size_t size)
{
    ssize_t result = syscall(SYS_write, fd, data, size);

    if (loses_processor) {
        struct timespec until;
        clock_gettime(CLOCK_REALTIME, &until);
        until.tv_sec += PATIENCE_S;
        loop_went_on = sem_timedwait(&woken, &until) == 0;
    }
    return result;
}

static void on_wake(void *context)
{
    ck_assert_ptr_eq(context, &wakes);
    wakes++;
    ck_assert_int_eq(sem_post(&woken), 0);
    uv_stop(&loop);
}

static void wake_from_below(void *context)
{
    (void)context;
    loses_processor = true;
    wake_send(&wake);
}

static void begin(void)
{
    ck_assert_int_eq(uv_loop_init(&loop), 0);
    ck_assert_int_eq(sem_init(&woken, 0, 0), 0);
    wake_init(&wake, &loop, on_wake, &wakes);
}

static void end(void)
{
    wake_close(&wake);
    ck_assert_int_eq(uv_run(&loop, UV_RUN_DEFAULT), 0);
    ck_assert_int_eq(uv_loop_close(&loop), 0);
}

TEST(the_loop_does_not_wait_for_the_sender)
{
    uv_thread_t thread;

    begin();
    ck_assert_int_eq(uv_thread_create(&thread, wake_from_below, NULL), 0);
    (void)uv_run(&loop, UV_RUN_DEFAULT);
    ck_assert_int_eq(uv_thread_join(&thread), 0);
    ck_assert(loop_went_on);
    ck_assert_uint_eq(wakes, 1);
    end();
}

TEST(pending_wakeups_are_coalesced_and_a_later_one_is_delivered)
{
    begin();
    for (unsigned i = 1; i <= 2; i++) {
        wake_send(&wake);
        wake_send(&wake);
        (void)uv_run(&loop, UV_RUN_DEFAULT);
        ck_assert_uint_eq(wakes, i);
        (void)uv_run(&loop, UV_RUN_NOWAIT);
        ck_assert_uint_eq(wakes, i);
    }
    end();
}

UNIT_MAIN(the_loop_does_not_wait_for_the_sender,
          pending_wakeups_are_coalesced_and_a_later_one_is_delivered)
