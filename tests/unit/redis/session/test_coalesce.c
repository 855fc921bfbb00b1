/* tests/unit/redis/session/test_coalesce.c - one operation for several commands on a key. */
#include "tests/lib/fakes/clients_fake.h"

TEST(deferred_calls_share_an_operation)
{
    struct fake *fake = fake_ready_quorum(LISTENER_STANDALONE);
    fake_open(fake, 2, LISTENER_STANDALONE);
    fake->later = true;
    /* SET ... GET and a command with RF.WITH are not coalesced. */
    fake_send(fake, 1,
              "SET a 1\r\nSET a 2\r\nSETEX a 0 x\r\nSET b 1\r\nSETEX a 9 3\r\nGET a\r\n"
              "GET a\r\nSET a 4 GET\r\nRF.WITH R 1 GET a\r\n");
    static const char *const REPLIES[] = {
        "+OK\r\n",
        "+OK\r\n-ERR invalid expire time in 'setex' command\r\n+OK\r\n+OK\r\n",
        "$1\r\n3\r\n$1\r\n3\r\n",
        "$1\r\n3\r\n",
        "$1\r\n4\r\n",
    };
    fake_answer(fake, 1); /* SET b */
    for (size_t i = 0; i < ARRAY_COUNT(REPLIES); i++) {
        ck_assert_uint_eq(fake->pending_count, 1);
        fake_answer(fake, 0);
        ck_assert_str_eq(fake_read(fake, 1), REPLIES[i]);
    }
    /* Different keys with the same position are not coalesced. */
    struct bytes x = key_encode(&fake->kept, 0, BYTES_LITERAL("{t}5987"));
    struct bytes y = key_encode(&fake->kept, 0, BYTES_LITERAL("{t}93695"));
    ck_assert_uint_eq(key_position(x), key_position(y));
    fake_send(fake, 1, "SET {t}5987 1\r\nSET {t}5987 2\r\nSET {t}93695 3\r\nGET {t}5987\r\n");
    fake_answer_all(fake);
    ck_assert_str_eq(fake_read(fake, 1), "+OK\r\n+OK\r\n+OK\r\n$1\r\n2\r\n");
    /* A group in flight outlives its client, and is freed with the node. */
    for (uint64_t client = 1; client <= 2; client++) {
        fake_send(fake, client, "INCR c\r\nINCR c\r\nINCR c\r\nDECR c\r\n");
        fake_answer(fake, 0);
        clients_on_closed(fake->clients, fake->now, client);
        ck_assert_uint_eq(fake->pending_count, 1);
        if (client == 1) {
            fake_answer_all(fake);
            ck_assert(clients_are_idle(fake->clients));
        }
    }
    fake_free(fake);
}
END_TEST

TEST(a_coalesced_group_counts_as_one_operation)
{
    struct fake *fake = fake_new(1);
    fake->options.admitted_requests_max = 2;
    fake->options.consistency = CONSISTENCY_QUORUM;
    fake_start(fake);
    fake_open(fake, 1, LISTENER_STANDALONE);
    fake_open(fake, 2, LISTENER_STANDALONE);
    fake->later = true;
    fake_send(fake, 1, "INCR a\r\nINCR a\r\nINCR a\r\nINCR a\r\nINCR a\r\nDECR a\r\n");
    fake_answer(fake, 0); /* The remaining commands are now one group. */
    fake_send(fake, 2, "GET b\r\n");
    ck_assert_uint_eq(fake->pending_count, 2);
    fake_answer_all(fake);
    /* The fake starts each increment from 0. */
    ck_assert_str_eq(fake_read(fake, 1), ":1\r\n:1\r\n:2\r\n:3\r\n:4\r\n:-1\r\n");
    ck_assert_str_eq(fake_read(fake, 2), "$-1\r\n");
    ck_assert(clients_are_idle(fake->clients));
    fake_free(fake);
}
END_TEST

TEST(a_coalesced_group_does_not_overflow_the_table)
{
    struct fake *fake = fake_new(1);
    fake->options.requests_max = 4;
    fake->options.consistency = CONSISTENCY_QUORUM;
    fake_start(fake);
    fake_open(fake, 1, LISTENER_STANDALONE);
    fake->later = true;
    fake_send(fake, 1, "SET a 1\r\nSET a 2\r\nSET a 3\r\nSET a 4\r\nSET a 5\r\nSET a 6\r\n");
    fake_answer_all(fake);
    ck_assert_str_eq(fake_read(fake, 1), "+OK\r\n+OK\r\n+OK\r\n+OK\r\n+OK\r\n+OK\r\n");
    fake_free(fake);
}
END_TEST

/* Unread output stays bounded even if all GETs could share one read. */
TEST(coalesced_gets_respect_the_output_limit)
{
    struct fake *fake = fake_new(1);
    char set[1100],
        get[] = "GET a\r\nGET a\r\nGET a\r\nGET a\r\nGET a\r\nGET a\r\nGET a\r\nGET a\r\n";
    fake->options.client_pause_bytes = 4000;
    fake->options.consistency = CONSISTENCY_QUORUM;
    fake_start(fake);
    fake_open(fake, 1, LISTENER_STANDALONE);
    snprintf(set, sizeof(set), "SET a %01000d\r\n", 0);
    ck_assert_str_eq(fake_ask(fake, 1, set), "+OK\r\n");
    fake->later = true;
    fake_send(fake, 1, get);
    for (unsigned left = 8; left > 0;) {
        timers_run(fake->clients->timers, fake->now);
        ck_assert_uint_eq(fake->pending_count, 1);
        fake_answer(fake, 0);
        size_t count = strlen(fake_read(fake, 1)) / 1000;
        ck_assert_uint_eq(count, left == 8 ? 1 : MIN(left, 4U));
        left -= (unsigned)count;
    }
    /* The bound also holds if operations complete synchronously, as on a single node. */
    fake_send(fake, 1, set);
    fake_send(fake, 1, get);
    fake->later = false;
    fake_answer(fake, 0);
    for (unsigned left = 8; left > 0; timers_run(fake->clients->timers, fake->now)) {
        size_t count = strlen(fake_read(fake, 1)) / 1000;
        ck_assert_uint_eq(count, MIN(left, 4U));
        ck_assert_uint_eq(timers_deadline_ns(fake->clients->timers), left > 4 ? 0 : UINT64_MAX);
        left -= (unsigned)count;
    }
    fake_free(fake);
}
END_TEST

UNIT_MAIN(deferred_calls_share_an_operation, a_coalesced_group_counts_as_one_operation,
          a_coalesced_group_does_not_overflow_the_table, coalesced_gets_respect_the_output_limit)
