/* tests/unit/quorum/coordinator/test_forward.c - how long a write that was passed on may still be
 * begun, by clocks that stand still or begin anew. */
#include "quorum/coordinator/forward.h"

#include "quorum/coordinator/coordinator.h"
#include "quorum/env/env.h"
#include "quorum/record/message.h"
#include "tests/lib/unit.h"

#include <string.h>

#define SECOND 1000000000ULL

enum { TIMEOUT_MS = 300, OWN = 0, SENDER = 1 };

static struct member members[2];
static struct env env;
static const struct coordinator coordinator = {.env = &env};

static void fresh(void)
{
    memset(members, 0, sizeof(members));
    env = (struct env){.members = members, .options.members_count = 2};
}

/* A PONG has come, a millisecond after its PING was sent; its sender's clock says `clock_ns`. */
static void hear(uint64_t now_ns, uint64_t clock_ns)
{
    env.now.ns = now_ns;
    member_observe_clock(&env, SENDER, now_ns - SECOND / 1000, clock_ns);
}

/* Whether a write is begun that comes `now_ns`, and was sent when its sender's clock said that. */
static bool begins(uint64_t now_ns, uint64_t clock_ns, uint64_t after_ns)
{
    const struct message message = {
        .type = MESSAGE_FORWARD,
        .forward.op = {.kind = OP_SET, .timeout_ms = TIMEOUT_MS},
        .forward.sent_ms = clock_ns / 1000000,
        .sent_after_ns = after_ns,
    };

    env.now.ns = now_ns;
    return forward_start_by_ns(&coordinator, SENDER, &message) >= now_ns;
}

START_TEST(a_write_is_begun_until_its_sender_has_given_it_up)
{
    fresh();
    hear(100 * SECOND, 7000 * SECOND);
    ck_assert(begins(101 * SECOND, 7001 * SECOND, 100 * SECOND));
    ck_assert(begins(101 * SECOND, 7001 * SECOND - 290000000, 100 * SECOND));
    ck_assert(!begins(101 * SECOND, 7001 * SECOND - 310000000, 100 * SECOND));
}
END_TEST

START_TEST(a_slow_answer_makes_no_write_look_new)
{
    fresh();
    hear(100 * SECOND, 7000 * SECOND);
    env.now.ns = 103 * SECOND;
    member_observe_clock(&env, SENDER, 101 * SECOND, 7001 * SECOND);
    ck_assert(!begins(103 * SECOND, 7002 * SECOND, 101 * SECOND));
}
END_TEST

START_TEST(no_write_is_refused_once_a_clock_that_stood_still_was_heard)
{
    fresh();
    hear(100 * SECOND, 7000 * SECOND);
    hear(160 * SECOND, 7001 * SECOND);
    ck_assert(begins(161 * SECOND, 7002 * SECOND, 160 * SECOND));
    ck_assert(!begins(161 * SECOND, 7002 * SECOND - 310000000, 160 * SECOND));
}
END_TEST

START_TEST(clocks_that_drift_apart_refuse_nothing)
{
    fresh();
    for (uint64_t i = 1; i < 100000; i++) { /* A day, at 200 ppm. */
        hear((200 + i) * SECOND, (7000 + i) * SECOND + i * 200000);
        ck_assert(begins((200 + i) * SECOND, (7000 + i) * SECOND + i * 200000 - 295000000, SECOND));
        ck_assert(
            !begins((200 + i) * SECOND, (7000 + i) * SECOND + i * 200000 - 305000000, SECOND));
    }
    fresh();
    for (uint64_t i = 1; i < 100000; i++) { /* And back. */
        hear((200 + i) * SECOND, (7000 + i) * SECOND - i * 200000);
        ck_assert(begins((200 + i) * SECOND, (7000 + i) * SECOND - i * 200000 - 295000000, SECOND));
        ck_assert(
            !begins((200 + i) * SECOND, (7000 + i) * SECOND - i * 200000 - 305000000, SECOND));
    }
}
END_TEST

START_TEST(what_came_while_our_own_clock_stood_still_is_not_begun)
{
    fresh();
    hear(100 * SECOND, 7000 * SECOND);
    ck_assert(!begins(100 * SECOND + 1, 7005 * SECOND, 99 * SECOND));
    hear(101 * SECOND, 7060 * SECOND);
    ck_assert(begins(101 * SECOND + 1, 7060 * SECOND, 100 * SECOND));
}
END_TEST

UNIT_MAIN(a_write_is_begun_until_its_sender_has_given_it_up, a_slow_answer_makes_no_write_look_new,
          no_write_is_refused_once_a_clock_that_stood_still_was_heard,
          clocks_that_drift_apart_refuse_nothing,
          what_came_while_our_own_clock_stood_still_is_not_begun)
