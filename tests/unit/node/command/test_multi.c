/* MULTI, EXEC and what may stand between them. */
#include "node/session/env.h"
#include "tests/lib/clients_fake.h"
#include "tests/lib/unit.h"

/* As Celery keeps a result, and tells who waits for it. */
TEST(one_write_and_the_message_that_tells_of_it_are_a_transaction)
{
    static const char RESULT[] = "MULTI\r\nSETEX a 10 v\r\nPUBLISH c v\r\nEXEC\r\nGET a\r\n";
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    fake_open(fake, 2, LISTENER_STANDALONE);
    fake_ask(fake, 2, "SUBSCRIBE c");
    fake->later = true;
    fake_send(fake, 1, RESULT);
    ck_assert_str_eq(fake_read(fake, 1), "+OK\r\n+QUEUED\r\n+QUEUED\r\n");
    ck_assert_str_eq(fake_read(fake, 2), ""); /* Not before it is written. */
    fake_answer_all(fake);
    ck_assert_ptr_nonnull(strstr(fake_read(fake, 2), "message"));
    ck_assert_str_eq(fake_read(fake, 1), "*2\r\n+OK\r\n:1\r\n$1\r\nv\r\n");
    ck_assert(clients_idle(fake->clients));
    fake_free(fake);
}
END_TEST

TEST(a_transaction_waits_for_what_came_before_it)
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

/* A message must not stand within a reply. */
TEST(who_listens_is_told_before_the_reply_of_its_transaction)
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

TEST(what_follows_a_refused_command_is_not_kept)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    fake_ask(fake, 1, "MULTI\r\nPUBLISH c 1\r\nSET a\r\nPUBLISH c 1\r\nSET a 1");
    fake_open(fake, 2, LISTENER_STANDALONE);
    ck_assert_ptr_nonnull(strstr(fake_ask(fake, 2, "CLIENT LIST"), " multi=1 "));
    fake_free(fake);
}
END_TEST

TEST(what_depends_on_a_refused_watch_is_not_done)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    const char *said = fake_ask(fake, 1, "WATCH a\r\nMULTI\r\nSET a 1\r\nEXEC");
    ck_assert_ptr_nonnull(strstr(said, "\r\n-EXECABORT"));
    ck_assert_uint_eq(fake->started, 0);
    expect(fake, "MULTI\r\nSET a 1\r\nEXEC", "+OK\r\n+QUEUED\r\n*1\r\n+OK\r\n");
    fake_free(fake);
}
END_TEST

TEST(who_goes_in_a_transaction_leaves_nothing)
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
        ck_assert(clients_idle(fake->clients));
        ck_assert_uint_eq(fake->started, sent);
        fake_free(fake);
    }
}
END_TEST

/* Cluster clients look for MOVED where a reply stands, and not within one. */
TEST(a_transaction_of_a_node_that_stops_is_sent_on_as_a_whole)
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

TEST(a_transaction_that_has_begun_is_not_sent_on)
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

/* All are done in one go. */
TEST(a_transaction_has_no_more_commands_than_a_pipeline)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    uint32_t most = fake->clients->options->client_pipeline_max;
    for (uint32_t more = 0; more < 2; more++) {
        fake_send(fake, 1, "MULTI\r\nSET a 1\r\n");
        for (uint32_t i = 1; i < most + more; i++) {
            fake_send(fake, 1, "PUBLISH c 1\r\n");
        }
        (void)fake_read(fake, 1);
        expect_prefix(fake, "EXEC", more == 0 ? "*" : "-EXECABORT");
    }
    fake_free(fake);
}
END_TEST

TEST(nothing_of_a_transaction_of_two_keys_is_done)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    unsigned before = fake->started;
    const char *said = fake_ask(fake, 1, "MULTI\r\nSET a 1\r\nINCR a\r\nMULTI\r\nEXEC");
    ck_assert_uint_eq(fake->started, before);
    ck_assert_ptr_nonnull(strstr(said, "\r\n-EXECABORT Transaction discarded"));
    ck_assert_int_eq(strncmp(said, "+OK\r\n+QUEUED\r\n-ERR transactions", 31), 0);
    expect(fake, "SET a 1", "+OK\r\n");
    expect(fake, "multi", "+OK\r\n");
    expect_prefix(fake, "GET a", "-ERR transactions"); /* Others may follow, who knows. */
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

TEST(who_gives_a_transaction_up_can_ask_what_needs_no_keys)
{
    static const char *const STILL[] = {"GET a", "SET a 1", "PUBLISH a 1", "SELECT 1",
                                        "RF.WITH SET a 1"};
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    expect(fake, "MULTI", "+OK\r\n");
    expect_prefix(fake, "PING", "-ERR transactions"); /* The first refusal tells him. */
    expect(fake, "PING", "+PONG\r\n");
    expect_prefix(fake, "FOO", "-ERR unknown command 'FOO'");
    for (size_t i = 0; i < ARRAY_COUNT(STILL); i++) {
        expect_prefix(fake, STILL[i], "-ERR transactions");
    }
    expect_prefix(fake, "PING\r\nPING", "-ERR transactions"); /* Sent without awaiting a reply. */
    expect_prefix(fake, "EXEC", "-EXECABORT");
    ck_assert_uint_eq(fake->started, 0);
    fake_free(fake);
}
END_TEST

UNIT_MAIN(one_write_and_the_message_that_tells_of_it_are_a_transaction,
          a_transaction_waits_for_what_came_before_it,
          who_listens_is_told_before_the_reply_of_its_transaction,
          errors_of_a_transaction_are_those_of_redis, what_follows_a_refused_command_is_not_kept,
          what_depends_on_a_refused_watch_is_not_done, who_goes_in_a_transaction_leaves_nothing,
          a_transaction_of_a_node_that_stops_is_sent_on_as_a_whole,
          a_transaction_that_has_begun_is_not_sent_on,
          a_transaction_has_no_more_commands_than_a_pipeline,
          nothing_of_a_transaction_of_two_keys_is_done,
          who_gives_a_transaction_up_can_ask_what_needs_no_keys)
