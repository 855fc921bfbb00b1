/* tests/unit/redis/session/test_survey.c - the responses to the commands that ask all nodes. */
#include "redis/session/survey.h"

#include "tests/lib/fakes/clients_fake.h"
#include "tests/lib/unit.h"

TEST(a_malformed_request_is_refused)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    struct buf out = arena_buf(&fake->kept, 64);
    const struct bytes requests[] = {BYTES_LITERAL(""), BYTES_LITERAL("\100"),
                                     BYTES_LITERAL("\100\20\5a")};

    for (size_t i = 0; i < ARRAY_COUNT(requests); i++) {
        ck_assert(
            !clients_respond(fake->clients, fake->now, SERVER_TOPIC_SLOWLOG, requests[i], &out));
        ck_assert(
            !clients_respond(fake->clients, fake->now, SERVER_TOPIC_LARGEST, requests[i], &out));
    }
    fake_free(fake);
}

/* The other nodes of the fake respond with one empty item. */
TEST(a_malformed_item_is_left_out)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);

    expect(fake, "RF.SLOWLOG", "*0\r\n");
    expect(fake, "RF.LARGEST", "*0\r\n");
    expect(fake, "RF.FLUSHED SUMMARY", "*0\r\n");
    fake_free(fake);
}

TEST(a_response_stays_within_the_requested_size)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    struct buf out = arena_buf(&fake->kept, 127); /* It cannot grow. */

    fake->options.slowlog_slower_than_us = 0;
    for (unsigned i = 0; i < 20; i++) {
        expect(fake, "PING", "+PONG\r\n");
    }
    ck_assert(clients_respond(fake->clients, fake->now, SERVER_TOPIC_SLOWLOG,
                              BYTES_LITERAL("\177\1\0"), &out));
    ck_assert_uint_gt(out.size, 0);
    fake_free(fake);
}

UNIT_MAIN(a_malformed_request_is_refused, a_malformed_item_is_left_out,
          a_response_stays_within_the_requested_size)
