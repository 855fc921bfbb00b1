/* tests/unit/node/command/test_multi.c - MULTI, EXEC and DISCARD. */
#include "node/session/env.h"
#include "tests/lib/clients_fake.h"
#include "tests/lib/unit.h"

/* Celery stores a task's result and announces it in this way. */
TEST(a_write_and_a_publish_can_be_a_transaction)
{
    static const char RESULT[] = "MULTI\r\nSETEX a 10 v\r\nPUBLISH c v\r\nEXEC\r\nGET a\r\n";
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    fake_open(fake, 2, LISTENER_STANDALONE);
    fake_ask(fake, 2, "SUBSCRIBE c");
    fake->later = true;
    fake_send(fake, 1, RESULT);
    ck_assert_str_eq(fake_read(fake, 1), "+OK\r\n+QUEUED\r\n+QUEUED\r\n");
    ck_assert_str_eq(fake_read(fake, 2), ""); /* The message waits for the write. */
    fake_answer_all(fake);
    ck_assert_ptr_nonnull(strstr(fake_read(fake, 2), "message"));
    ck_assert_str_eq(fake_read(fake, 1), "*2\r\n+OK\r\n:1\r\n$1\r\nv\r\n");
    ck_assert(clients_are_idle(fake->clients));
    fake_free(fake);
}
END_TEST

TEST(a_transaction_waits_for_earlier_commands)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    fake->later = true;
    fake_send(fake, 1, "SET a 1\r\nMULTI\r\nGET a\r\nEXEC\r\nSET a 2\r\nGET a\r\n");
    fake_answer_all(fake);
    ck_assert_str_eq(fake_read(fake, 1),
                     "+OK\r\n+OK\r\n+QUEUED\r\n*1\r\n$1\r\n1\r\n+OK\r\n$1\r\n2\r\n");
    fake_free(fake);
}
END_TEST

/* A push message must not appear inside the reply to EXEC. */
TEST(a_push_message_precedes_the_reply_to_exec)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    fake_ask(fake, 1, "HELLO 3");
    fake_ask(fake, 1, "SUBSCRIBE c");
    ck_assert_str_eq(fake_ask(fake, 1, "MULTI\r\nSET a 1\r\nPUBLISH c m\r\nEXEC"),
                     "+OK\r\n+QUEUED\r\n+QUEUED\r\n"
                     ">3\r\n$7\r\nmessage\r\n$1\r\nc\r\n$1\r\nm\r\n*2\r\n+OK\r\n:1\r\n");
    fake_free(fake);
}
END_TEST

TEST(errors_of_a_transaction_are_those_of_redis)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    expect(fake, "MULTI\r\nSET a\r\nSET a 1\r\nEXEC",
           "+OK\r\n-ERR wrong number of arguments for 'set' command\r\n+QUEUED\r\n"
           "-EXECABORT Transaction discarded because of previous errors.\r\n");
    ck_assert_uint_eq(fake->started, 0);
    expect(fake, "MULTI\r\nSETEX a 0 v\r\nPUBLISH c 1\r\nEXEC",
           "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n-ERR invalid expire time in 'setex' command\r\n"
           ":0\r\n");
    fake_free(fake);
}
END_TEST

TEST(a_failed_transaction_queues_nothing_more)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    fake_ask(fake, 1, "MULTI\r\nPUBLISH c 1\r\nSET a\r\nPUBLISH c 1\r\nSET a 1");
    fake_open(fake, 2, LISTENER_STANDALONE);
    ck_assert_ptr_nonnull(strstr(fake_ask(fake, 2, "CLIENT LIST"), " multi=1 "));
    fake_free(fake);
}
END_TEST

TEST(a_transaction_after_watch_is_aborted)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    const char *reply = fake_ask(fake, 1, "WATCH a\r\nMULTI\r\nSET a 1\r\nEXEC");
    ck_assert_ptr_nonnull(strstr(reply, "\r\n-EXECABORT"));
    ck_assert_uint_eq(fake->started, 0);
    expect(fake, "MULTI\r\nSET a 1\r\nEXEC", "+OK\r\n+QUEUED\r\n*1\r\n+OK\r\n");
    fake_free(fake);
}
END_TEST

TEST(closing_a_connection_frees_its_transaction)
{
    for (unsigned sent = 0; sent < 2; sent++) {
        struct fake *fake = fake_ready(LISTENER_STANDALONE);
        fake->later = true;
        fake_send(fake, 1, "MULTI\r\nSET a 1\r\nPUBLISH c 1\r\n");
        if (sent > 0) {
            fake_send(fake, 1, "EXEC\r\n");
        }
        clients_on_closed(fake->clients, fake->now, 1);
        fake_answer_all(fake);
        ck_assert(clients_are_idle(fake->clients));
        ck_assert_uint_eq(fake->started, sent);
        fake_free(fake);
    }
}
END_TEST

/* Cluster-mode clients recognize MOVED only as a whole reply. */
TEST(a_stopping_node_redirects_the_whole_transaction)
{
    struct fake *fake = fake_ready(LISTENER_CLUSTER);
    fake->later = true;
    fake_send(fake, 1, "GET foo\r\nMULTI\r\nPUBLISH c 1\r\nSET foo 1\r\nEXEC\r\n");
    clients_drain(fake->clients, fake->now, true);
    fake_answer_all(fake);
    ck_assert_str_eq(fake_read(fake, 1), "$-1\r\n+OK\r\n+QUEUED\r\n+QUEUED\r\n"
                                         "-MOVED 12182 127.0.0.1:7102\r\n");
    ck_assert_uint_eq(fake->started, 1);
    fake_free(fake);
}
END_TEST

TEST(a_running_transaction_is_not_redirected)
{
    struct fake *fake = fake_ready(LISTENER_CLUSTER);
    fake->later = true;
    fake_send(fake, 1, "MULTI\r\nPUBLISH c 1\r\nSET foo 1\r\nPUBLISH c 1\r\nEXEC\r\n");
    clients_drain(fake->clients, fake->now, true);
    fake_answer_all(fake);
    ck_assert_str_eq(fake_read(fake, 1),
                     "+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n*3\r\n:0\r\n+OK\r\n:0\r\n");
    fake_free(fake);
}
END_TEST

/* EXEC runs all commands without yielding, so their number is limited. */
TEST(a_transaction_has_no_more_commands_than_a_pipeline)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    uint32_t limit = fake->clients->options->client_pipeline_max;
    for (uint32_t extra = 0; extra < 2; extra++) {
        fake_send(fake, 1, "MULTI\r\nSET a 1\r\n");
        for (uint32_t i = 1; i < limit + extra; i++) {
            fake_send(fake, 1, "PUBLISH c 1\r\n");
        }
        (void)fake_read(fake, 1);
        expect_prefix(fake, "EXEC", extra == 0 ? "*" : "-EXECABORT");
    }
    fake_free(fake);
}
END_TEST

TEST(a_transaction_with_two_keyed_commands_does_nothing)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    unsigned before = fake->started;
    const char *reply = fake_ask(fake, 1, "MULTI\r\nSET a 1\r\nINCR a\r\nMULTI\r\nEXEC");
    ck_assert_uint_eq(fake->started, before);
    ck_assert_ptr_nonnull(strstr(reply, "\r\n-EXECABORT Transaction discarded"));
    ck_assert_int_eq(strncmp(reply, "+OK\r\n+QUEUED\r\n-ERR transactions", 31), 0);
    expect(fake, "SET a 1", "+OK\r\n");
    expect(fake, "multi", "+OK\r\n");
    expect_prefix(fake, "GET a", "-ERR transactions"); /* MULTI was not pipelined. */
    expect(fake, "discard", "+OK\r\n");
    expect(fake, "GET a", "$1\r\n1\r\n");
    ck_assert_str_eq(fake_ask(fake, 1, "MULTI\r\nEXEC"), "+OK\r\n*0\r\n");
    expect(fake, "MULTI", "+OK\r\n");
    expect(fake, "RESET", "+RESET\r\n");
    expect(fake, "GET a", "$1\r\n1\r\n");
    expect(fake, "EXEC", "-ERR EXEC without MULTI\r\n");
    expect(fake, "discard", "-ERR DISCARD without MULTI\r\n");
    fake_free(fake);
}
END_TEST

TEST(an_abandoned_transaction_allows_commands_without_keys)
{
    static const char *const REJECTED[] = {"GET a", "SET a 1", "PUBLISH a 1", "SELECT 1",
                                           "RF.WITH SET a 1"};
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    expect(fake, "MULTI", "+OK\r\n");
    expect_prefix(fake, "PING", "-ERR transactions"); /* The first command fails the transaction. */
    expect(fake, "PING", "+PONG\r\n");
    expect_prefix(fake, "FOO", "-ERR unknown command 'FOO'");
    for (size_t i = 0; i < ARRAY_COUNT(REJECTED); i++) {
        expect_prefix(fake, REJECTED[i], "-ERR transactions");
    }
    expect_prefix(fake, "PING\r\nPING",
                  "-ERR transactions"); /* A pipelined command is still rejected. */
    expect_prefix(fake, "EXEC", "-EXECABORT");
    ck_assert_uint_eq(fake->started, 0);
    fake_free(fake);
}
END_TEST

UNIT_MAIN(a_write_and_a_publish_can_be_a_transaction, a_transaction_waits_for_earlier_commands,
          a_push_message_precedes_the_reply_to_exec, errors_of_a_transaction_are_those_of_redis,
          a_failed_transaction_queues_nothing_more, a_transaction_after_watch_is_aborted,
          closing_a_connection_frees_its_transaction,
          a_stopping_node_redirects_the_whole_transaction, a_running_transaction_is_not_redirected,
          a_transaction_has_no_more_commands_than_a_pipeline,
          a_transaction_with_two_keyed_commands_does_nothing,
          an_abandoned_transaction_allows_commands_without_keys)
