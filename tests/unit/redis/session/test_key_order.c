/* tests/unit/redis/session/test_key_order.c - the order of the commands on one key, in a
 * `quorum` database. */
#include "tests/lib/fakes/clients_fake.h"

TEST(a_key_in_flight_defers_later_commands_on_it)
{
    struct fake *fake = fake_ready_quorum(LISTENER_STANDALONE);
    fake->later = true;
    fake_send(fake, 1, "SET a 1\r\nGET b\r\nGET a\r\nGET c\r\n");
    ck_assert_uint_eq(fake->pending_count, 3); /* Only GET a is deferred. */
    fake_answer(fake, 1);
    ck_assert_str_eq(fake_read(fake, 1), ""); /* GET b is done; its reply waits for SET a. */
    fake_answer(fake, 0);
    ck_assert_str_eq(fake_read(fake, 1), "+OK\r\n$-1\r\n");
    ck_assert_uint_eq(fake->pending_count, 2);
    fake_answer(fake, 0);
    fake_answer(fake, 0);
    ck_assert_str_eq(fake_read(fake, 1), "$1\r\n1\r\n$-1\r\n");
    fake_free(fake);
}
END_TEST

TEST(deferred_calls_run_in_program_order)
{
    struct fake *fake = fake_ready_quorum(LISTENER_STANDALONE);
    fake_open(fake, 2, LISTENER_STANDALONE);
    fake->later = true;
    fake_send(fake, 1, "SET a 1\r\nSET a 2\r\nRF.WITH R 1 GET a\r\nSET a 3\r\nGET a\r\nPING\r\n");
    for (unsigned i = 0; i < 2; i++) {
        ck_assert_uint_eq(fake->pending_count, 1);
        fake_answer(fake, 0);
    }
    ck_assert_str_eq(fake_read(fake, 1), "+OK\r\n+OK\r\n");
    /* CLIENT PAUSE WRITE holds deferred writes, but not reads. */
    ck_assert_str_eq(fake_ask(fake, 2, "CLIENT PAUSE 1000 WRITE LOCAL"), "+OK\r\n");
    ck_assert_uint_eq(fake->pending_count, 1);
    fake_answer(fake, 0);
    ck_assert_uint_eq(fake->pending_count, 0);
    ck_assert_str_eq(fake_read(fake, 1), "$1\r\n2\r\n");
    ck_assert_str_eq(fake_ask(fake, 2, "CLIENT UNPAUSE"), "+OK\r\n");
    fake_answer_all(fake);
    ck_assert_str_eq(fake_read(fake, 1), "+OK\r\n$1\r\n3\r\n+PONG\r\n");
    /* Closing the connection discards its deferred calls. */
    fake_send(fake, 1, "SET b 1\r\nSET b 2\r\nSET b 3\r\n");
    clients_on_closed(fake->clients, fake->now, 1);
    fake_answer_all(fake);
    ck_assert(clients_are_idle(fake->clients));
    fake_free(fake);
}
END_TEST

/* A request that is too large to defer blocks the session. */
TEST(the_memory_of_deferred_calls_is_bounded)
{
    struct fake *fake = fake_new(1);
    char *line = malloc(40000 + 32);
    fake->options.consistency = CONSISTENCY_QUORUM;
    fake_start(fake);
    fake_open(fake, 1, LISTENER_STANDALONE);
    fake->later = true;
    fake_send(fake, 1, "SET a 1\r\n");
    int size = sprintf(line, "SET a %040000d\r\n", 1);
    for (unsigned i = 0; i < 3; i++) {
        fake_send_bytes(fake, 1, (struct bytes){(const uint8_t *)line, (size_t)size});
    }
    fake_send(fake, 1, "GET b\r\n");
    ck_assert_uint_eq(fake->pending_count, 1);
    fake_answer(fake, 0);
    ck_assert_uint_eq(fake->pending_count, 1); /* The first large SET. */
    fake_answer(fake, 0);
    ck_assert_uint_eq(fake->pending_count,
                      2); /* The last SET can now be deferred, so GET b starts. */
    fake_answer_all(fake);
    ck_assert_str_eq(fake_read(fake, 1), "+OK\r\n+OK\r\n+OK\r\n+OK\r\n$-1\r\n");
    free(line);
    fake_free(fake);
}
END_TEST

/* A deferred call does not run while the client has unread output. */
TEST(a_deferred_call_waits_for_unread_output)
{
    struct fake *fake = fake_new(1);
    char set[1100];
    fake->options.client_pause_bytes = 4000;
    fake->options.consistency = CONSISTENCY_QUORUM;
    fake_start(fake);
    fake_open(fake, 1, LISTENER_STANDALONE);
    snprintf(set, sizeof(set), "SET a %01000d\r\n", 0);
    ck_assert_str_eq(fake_ask(fake, 1, set), "+OK\r\n");
    fake->later = true;
    fake_send(fake, 1, "GET a\r\nGET a\r\nGET a\r\nGET a\r\nGET a\r\nGET a\r\nGET a\r\nGET a\r\n");
    clients_on_blocked(fake->clients, fake->now, 1, 5000);
    fake_answer(fake, 0);
    timers_run(fake->clients->timers, fake->now);
    ck_assert_uint_eq(fake->pending_count, 0);
    clients_on_blocked(fake->clients, fake->now, 1, 0);
    ck_assert_uint_eq(fake->pending_count, 1);
    fake_free(fake);
}
END_TEST

/* Replies that wait for an older call are sent at once when it ends, so they must stay bounded. */
TEST(a_deferred_call_waits_while_too_many_replies_are_held)
{
    struct fake *fake = fake_new(1);
    char set[5100];
    fake->options.client_pause_bytes = 4000;
    fake->options.consistency = CONSISTENCY_QUORUM;
    fake_start(fake);
    fake_open(fake, 1, LISTENER_STANDALONE);
    fake_open(fake, 2, LISTENER_STANDALONE);
    snprintf(set, sizeof(set), "SET a %05000d\r\n", 0);
    ck_assert_str_eq(fake_ask(fake, 2, set), "+OK\r\n");
    fake->later = true;
    fake_send(fake, 1, "SET b 1\r\nSET b 2\r\nGET a\r\nGET a\r\nGET a\r\n");
    fake_answer(fake, 1);
    ck_assert_uint_eq(fake->pending_count, 1); /* Only SET b 1. The second GET waits. */
    fake_answer(fake, 0);                      /* SET b 2 is now the oldest call, and must run. */
    size_t size = 0;
    for (unsigned i = 0; i < 8; i++) {
        fake_answer_all(fake);
        timers_run(fake->clients->timers, fake->now);
        size += strlen(fake_read(fake, 1));
    }
    ck_assert_uint_eq(size, 2 * strlen("+OK\r\n") + 3 * (strlen("$5000\r\n\r\n") + 5000));
    ck_assert(clients_are_idle(fake->clients));
    fake_free(fake);
}
END_TEST

/* Otherwise a client that does not read would delay a graceful shutdown. */
TEST(a_stopping_node_runs_deferred_calls_despite_unread_output)
{
    struct fake *fake = fake_ready_quorum(LISTENER_STANDALONE);
    fake->later = true;
    fake_send(fake, 1, "SET a 1\r\nSET a 2\r\nGET a\r\nGET a\r\n");
    clients_on_blocked(fake->clients, fake->now, 1, 5000);
    fake_answer(fake, 0);
    ck_assert_uint_eq(fake->pending_count, 0);
    clients_drain(fake->clients, fake->now, true);
    while (fake->pending_count > 0) {
        fake_answer(fake, 0);
    }
    ck_assert(clients_are_idle(fake->clients));
    fake_free(fake);
}
END_TEST

UNIT_MAIN(a_key_in_flight_defers_later_commands_on_it, deferred_calls_run_in_program_order,
          the_memory_of_deferred_calls_is_bounded, a_deferred_call_waits_for_unread_output,
          a_deferred_call_waits_while_too_many_replies_are_held,
          a_stopping_node_runs_deferred_calls_despite_unread_output)
