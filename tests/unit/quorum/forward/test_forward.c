/* tests/unit/quorum/forward/test_forward.c - the deadline of a forwarded write, with clocks
 * that drift or are suspended. */
#include "base/time_units.h"
#include "quorum/forward/forward.h"

#include "quorum/env/env.h"
#include "quorum/record/message.h"
#include "tests/lib/unit.h"

#include <string.h>

enum { TIMEOUT_MS = 300, SENDER = 1 };

static struct member members[2];
static struct env env;

static void reset(void)
{
    memset(members, 0, sizeof(members));
    env = (struct env){.members = members, .options.members_count = 2};
}

/* Receive a PONG one millisecond after its PING. The sender's clock reads `clock_ns`. */
static void receive_pong(uint64_t now_ns, uint64_t clock_ns)
{
    env.now.ns = now_ns;
    member_observe_clock(&env, SENDER, now_ns - NS_PER_SECOND / 1000, clock_ns);
}

/* Return true if a write that arrives at `now_ns` may start. It was sent at `clock_ns` by the
 * sender's clock, and after `after_ns` by the local one. */
static bool may_start(uint64_t now_ns, uint64_t clock_ns, uint64_t after_ns)
{
    const struct message message = {.sent_after_ns = after_ns};

    env.now.ns = now_ns;
    return forward_start_by_ns(&env, SENDER, &message, clock_ns / 1000000, TIMEOUT_MS) >= now_ns;
}

START_TEST(a_write_may_start_until_its_sender_times_out)
{
    reset();
    receive_pong(100 * NS_PER_SECOND, 7000 * NS_PER_SECOND);
    ck_assert(may_start(101 * NS_PER_SECOND, 7001 * NS_PER_SECOND, 100 * NS_PER_SECOND));
    ck_assert(
        may_start(101 * NS_PER_SECOND, 7001 * NS_PER_SECOND - 290000000, 100 * NS_PER_SECOND));
    ck_assert(
        !may_start(101 * NS_PER_SECOND, 7001 * NS_PER_SECOND - 310000000, 100 * NS_PER_SECOND));
}
END_TEST

START_TEST(a_delayed_pong_does_not_make_an_old_write_look_new)
{
    reset();
    receive_pong(100 * NS_PER_SECOND, 7000 * NS_PER_SECOND);
    env.now.ns = 103 * NS_PER_SECOND;
    member_observe_clock(&env, SENDER, 101 * NS_PER_SECOND, 7001 * NS_PER_SECOND);
    ck_assert(!may_start(103 * NS_PER_SECOND, 7002 * NS_PER_SECOND, 101 * NS_PER_SECOND));
}
END_TEST

START_TEST(a_pong_corrects_the_estimate_after_the_sender_was_suspended)
{
    reset();
    receive_pong(100 * NS_PER_SECOND, 7000 * NS_PER_SECOND);
    receive_pong(160 * NS_PER_SECOND, 7001 * NS_PER_SECOND);
    ck_assert(may_start(161 * NS_PER_SECOND, 7002 * NS_PER_SECOND, 160 * NS_PER_SECOND));
    ck_assert(
        !may_start(161 * NS_PER_SECOND, 7002 * NS_PER_SECOND - 310000000, 160 * NS_PER_SECOND));
}
END_TEST

START_TEST(clock_drift_does_not_move_the_deadline)
{
    reset();
    for (uint64_t i = 1; i < 100000; i++) { /* A day, at 200 ppm. */
        receive_pong((200 + i) * NS_PER_SECOND, (7000 + i) * NS_PER_SECOND + i * 200000);
        ck_assert(may_start((200 + i) * NS_PER_SECOND,
                            (7000 + i) * NS_PER_SECOND + i * 200000 - 295000000, NS_PER_SECOND));
        ck_assert(!may_start((200 + i) * NS_PER_SECOND,
                             (7000 + i) * NS_PER_SECOND + i * 200000 - 305000000, NS_PER_SECOND));
    }
    reset();
    for (uint64_t i = 1; i < 100000; i++) { /* The opposite drift. */
        receive_pong((200 + i) * NS_PER_SECOND, (7000 + i) * NS_PER_SECOND - i * 200000);
        ck_assert(may_start((200 + i) * NS_PER_SECOND,
                            (7000 + i) * NS_PER_SECOND - i * 200000 - 295000000, NS_PER_SECOND));
        ck_assert(!may_start((200 + i) * NS_PER_SECOND,
                             (7000 + i) * NS_PER_SECOND - i * 200000 - 305000000, NS_PER_SECOND));
    }
}
END_TEST

START_TEST(a_write_that_arrived_while_this_node_was_suspended_is_refused)
{
    reset();
    receive_pong(100 * NS_PER_SECOND, 7000 * NS_PER_SECOND);
    ck_assert(!may_start(100 * NS_PER_SECOND + 1, 7005 * NS_PER_SECOND, 99 * NS_PER_SECOND));
    receive_pong(101 * NS_PER_SECOND, 7060 * NS_PER_SECOND);
    ck_assert(may_start(101 * NS_PER_SECOND + 1, 7060 * NS_PER_SECOND, 100 * NS_PER_SECOND));
}
END_TEST

UNIT_MAIN(a_write_may_start_until_its_sender_times_out,
          a_delayed_pong_does_not_make_an_old_write_look_new,
          a_pong_corrects_the_estimate_after_the_sender_was_suspended,
          clock_drift_does_not_move_the_deadline,
          a_write_that_arrived_while_this_node_was_suspended_is_refused)
