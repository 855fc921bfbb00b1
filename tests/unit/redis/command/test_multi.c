/* tests/unit/redis/command/test_multi.c - MULTI, EXEC, DISCARD and WATCH. */
#include "redis/session/env.h"
#include "tests/lib/fakes/clients_fake.h"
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

/* The session is in another database, and inside its next MULTI, when the results arrive. */
TEST(pipelined_transactions_are_in_flight_together)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    fake->later = true;
    fake_send(fake, 1,
              "MULTI\r\nINCR a\r\nSELECT 0\r\nLLEN a\r\nPING\r\nEXEC\r\nSELECT 1\r\n"
              "MULTI\r\nINCRBY a 5\r\nEXEC\r\nSELECT 2\r\nMULTI\r\nGET a\r\n");
    ck_assert_uint_eq(fake->pending_count, 2);
    fake_answer_all(fake);
    ck_assert_str_eq(fake_read(fake, 1),
                     "+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n*4\r\n:1\r\n+OK\r\n"
                     "-WRONGTYPE Operation against a key holding the wrong kind of value\r\n"
                     "+PONG\r\n+OK\r\n+OK\r\n+QUEUED\r\n*1\r\n:5\r\n+OK\r\n+OK\r\n+QUEUED\r\n");
    fake->later = false;
    expect(fake, "EXEC", "*1\r\n$-1\r\n");
    ck_assert_ptr_nonnull(strstr(fake_ask(fake, 1, "INFO commandstats"), "cmdstat_incr:calls=1,"));
    ck_assert_ptr_nonnull(strstr(fake_ask(fake, 1, "INFO commandstats"), "cmdstat_exec:calls=3,"));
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
    expect(fake, "MULTI\r\nMULTI\r\nWATCH a\r\nEXEC",
           "+OK\r\n-ERR MULTI calls can not be nested\r\n"
           "-ERR WATCH inside MULTI is not allowed\r\n*0\r\n");
    expect(fake, "MULTI\r\nEXEC now",
           "+OK\r\n-EXECABORT Transaction discarded because of: wrong number of arguments for "
           "'exec' command\r\n");
    expect(fake, "MULTI\r\nRESET\r\nEXEC", "+OK\r\n+RESET\r\n-ERR EXEC without MULTI\r\n");
    expect(fake, "MULTI\r\nSET a 1\r\nDISCARD\r\nDISCARD\r\nGET a",
           "+OK\r\n+QUEUED\r\n+OK\r\n-ERR DISCARD without MULTI\r\n$-1\r\n");
    expect(fake, "MULTI\r\nCLIENT REPLY OFF\r\nDISCARD",
           "+OK\r\n-ERR Command not allowed inside a transaction\r\n+OK\r\n");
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

TEST(a_transaction_after_a_failed_watch_is_aborted)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    fake->outcome = OUTCOME_NO_QUORUM;
    fake->outcome_key = "a";
    const char *reply = fake_ask(fake, 1, "WATCH a\r\nMULTI\r\nSET b 1\r\nEXEC");
    ck_assert_ptr_nonnull(strstr(reply, "\r\n-EXECABORT"));
    ck_assert_uint_eq(fake->values_count, 0);
    expect(fake, "MULTI\r\nSET b 1\r\nEXEC", "+OK\r\n+QUEUED\r\n*1\r\n+OK\r\n");
    fake_free(fake);
}
END_TEST

TEST(exec_runs_only_if_no_watched_key_has_changed)
{
    static const struct {
        const char *other, *own;
        bool runs;
    } CASES[] = {
        {"GET a", "PING", true},
        {"SET c 1", "PING", true},
        {"SET a 1", "PING", false},
        {"SET b 1", "PING", false},
        {"DEL a", "PING", false},
        {"EXPIRE a 9", "PING", false},
        {"FLUSHALL", "PING", false},
        {"PING", "INCR a", false},
        {"SET a 2", "UNWATCH", true},
        {"SET a 2", "WATCH a", false},
        {"SET a 2", "SELECT 1", false},
        {"SET a 2", "RESET", true},
        {"SET a 2", "MULTI\r\nDISCARD", true},
    };
    for (size_t i = 0; i < ARRAY_COUNT(CASES); i++) {
        struct fake *fake = fake_ready(LISTENER_STANDALONE);
        fake_open(fake, 2, LISTENER_STANDALONE);
        expect(fake, "SET a 1\r\nWATCH a b", "+OK\r\n+OK\r\n");
        fake_ask(fake, 2, CASES[i].other);
        fake_ask(fake, 1, CASES[i].own);
        expect(fake, "MULTI\r\nINCR n\r\nEXEC",
               CASES[i].runs ? "+OK\r\n+QUEUED\r\n*1\r\n:1\r\n" : "+OK\r\n+QUEUED\r\n*-1\r\n");
        expect(fake, "MULTI\r\nEXISTS n\r\nEXEC", /* EXEC has ended the watches. */
               CASES[i].runs ? "+OK\r\n+QUEUED\r\n*1\r\n:1\r\n" : "+OK\r\n+QUEUED\r\n*1\r\n:0\r\n");
        fake_free(fake);
    }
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
        ck_assert_uint_eq(fake->published, sent); /* A commit publishes without its client. */
        fake_free(fake);
    }
}
END_TEST

/* Cluster-mode clients recognize MOVED only as a whole reply. */
TEST(a_stopping_node_redirects_the_whole_transaction)
{
    struct fake *fake = fake_ready(LISTENER_CLUSTER);
    fake->later = true;
    fake_send(fake, 1, "GET foo\r\n");
    fake_send(fake, 1, "MULTI\r\nPUBLISH c 1\r\nSET foo 1\r\nEXEC\r\n");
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

TEST(a_long_queue_is_one_transaction)
{
    enum { COUNT = 10000 };
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    fake_send(fake, 1, "MULTI\r\n");
    for (unsigned i = 0; i < COUNT; i++) {
        fake_send(fake, 1, "INCR a\r\n");
    }
    expect_prefix(fake, "EXEC", "*10000\r\n:1\r\n:2\r\n");
    ck_assert_uint_eq(fake->started, 1);
    expect(fake, "GET a", "$5\r\n10000\r\n");
    fake_free(fake);
}
END_TEST

TEST(the_queue_is_limited_by_max_request_bytes)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    fake->options.max_request_bytes = 1024;
    fake_send(fake, 1, "MULTI\r\n");
    for (unsigned i = 0; i < 100; i++) {
        fake_send(fake, 1, "INCR a\r\n");
    }
    ck_assert_ptr_nonnull(strstr(fake_read(fake, 1), "larger than max-request-bytes"));
    expect_prefix(fake, "EXEC", "-EXECABORT");
    ck_assert_uint_eq(fake->started, 0);
    fake_free(fake);
}
END_TEST

TEST(commands_without_data_run_in_their_place_and_only_after_a_commit)
{
    static const char QUEUE[] = "MULTI\r\nSET a 0\r\nSELECT 1\r\nINCR a\r\nCLIENT SETNAME x\r\n"
                                "SELECT 99\r\nPUBLISH c m\r\nGET a\r\nPING";
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    fake->txn_outcome = OUTCOME_NO_QUORUM;
    fake_ask(fake, 1, QUEUE);
    expect_prefix(fake, "EXEC", "-TRYAGAIN no quorum");
    expect(fake, "CLIENT GETNAME", "$-1\r\n");
    ck_assert_uint_eq(fake->published, 0);
    fake->txn_outcome = OUTCOME_DONE;
    fake_ask(fake, 1, QUEUE);
    expect(fake, "EXEC",
           "*8\r\n+OK\r\n+OK\r\n:1\r\n+OK\r\n-ERR DB index is out of range\r\n:0\r\n$1\r\n1\r\n"
           "+PONG\r\n");
    expect(fake, "GET a\r\nSELECT 0\r\nGET a", "$1\r\n1\r\n+OK\r\n$1\r\n0\r\n");
    ck_assert_uint_eq(fake->published, 1);
    ck_assert_ptr_nonnull(strstr(fake_ask(fake, 1, "INFO commandstats"), "cmdstat_incr:calls=1,"));
    fake_free(fake);
}
END_TEST

TEST(one_data_command_needs_no_transaction_but_two_do)
{
    struct fake *fake = fake_ready_quorum(LISTENER_STANDALONE);
    expect(fake, "MULTI\r\nSET a 1\r\nPUBLISH c 1\r\nEXEC",
           "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n+OK\r\n:0\r\n");
    fake_ask(fake, 1, "MULTI\r\nSET a 2\r\nSET b 2");
    ck_assert_ptr_nonnull(strstr(fake_ask(fake, 1, "EXEC"), "consistency = linearizable"));
    expect(fake, "MULTI\r\nDBSIZE\r\nEXEC", "+OK\r\n+QUEUED\r\n*1\r\n:1\r\n");
    fake->options.consistency = CONSISTENCY_LINEARIZABLE;
    fake_ask(fake, 1, "MULTI\r\nSET a 2\r\nRF.DEL a");
    expect_prefix(fake, "EXEC", "-EXECABORT Transaction discarded because of: 'rf.del' cannot");
    expect(fake, "GET a", "$1\r\n1\r\n");
    ck_assert_uint_eq(fake->transactions, 0);
    fake_free(fake);
}
END_TEST

TEST(a_cluster_mode_transaction_has_one_slot)
{
    struct fake *fake = fake_ready(LISTENER_CLUSTER);
    fake_ask(fake, 1, "MULTI\r\nSET a 1\r\nSET b 1");
    expect_prefix(fake, "EXEC", "-CROSSSLOT");
    fake_ask(fake, 1, "MULTI\r\nSET a 1\r\nSET b 1\r\nSET a");
    expect_prefix(fake, "EXEC", "-CROSSSLOT");
    fake_ask(fake, 1, "MULTI\r\nSET a 1\r\nSET a\r\nSET b 1"); /* Redis drops the last one too. */
    expect_prefix(fake, "EXEC", "-EXECABORT");
    fake_ask(fake, 1, "MULTI\r\nSET {a}1 1\r\nSET {a}2 1");
    expect(fake, "EXEC", "*2\r\n+OK\r\n+OK\r\n");
    fake_free(fake);
}
END_TEST

TEST(a_node_that_is_not_serving_starts_no_transaction)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    fake->view.serving = fake->view.ready = false;
    fake->now.ns += 5000000000; /* Until then, the command would wait. */
    expect_prefix(fake, "MULTI\r\nRF.WITH TOKEN t EXEC",
                  "+OK\r\n-EXECABORT Transaction discarded because of: LOADING");
    ck_assert_uint_eq(fake->started, 0);
    fake_free(fake);
}
END_TEST

TEST(exec_checks_permissions_again)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    fake_open(fake, 2, LISTENER_STANDALONE);
    fake_ask(fake, 1, "MULTI\r\nSET a 1\r\nINCR b");
    expect_of(fake, 2, "ACL SETUSER default -incr", "+OK\r\n");
    expect_prefix(fake, "EXEC", "-EXECABORT Transaction discarded because of: NOPERM");
    ck_assert_uint_eq(fake->started, 0);
    fake_free(fake);
}
END_TEST

TEST(a_subscription_begins_with_the_reply_to_exec)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    fake_open(fake, 2, LISTENER_STANDALONE);
    fake->options.enable_debug_command = DEBUG_COMMAND_YES;
    fake_ask(fake, 1, "MULTI\r\nSUBSCRIBE c\r\nINCR a\r\nDEBUG SLEEP 1\r\nMONITOR\r\nEXEC");
    fake_ask(fake, 2, "PUBLISH c early");
    fake->now.ns += 1000000000;
    timers_run(fake->clients->timers, fake->now);
    ck_assert_str_eq(fake_read(fake, 1),
                     "*4\r\n*3\r\n$9\r\nsubscribe\r\n$1\r\nc\r\n:1\r\n:1\r\n+OK\r\n"
                     "-ERR MONITOR isn't allowed for DENY BLOCKING client\r\n");
    fake_ask(fake, 2, "PUBLISH c late");
    ck_assert_ptr_nonnull(strstr(fake_read(fake, 1), "late"));
    fake_free(fake);
}
END_TEST

TEST(no_data_command_can_follow_a_change_of_protocol)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    fake_ask(fake, 1, "MULTI\r\nHELLO 3\r\nGET a");
    expect_prefix(fake, "EXEC", "-EXECABORT Transaction discarded because of: 'get' cannot follow");
    fake_ask(fake, 1, "MULTI\r\nHELLO 2\r\nGET a\r\nHELLO 3");
    expect_prefix(fake, "EXEC", "*3\r\n*14\r\n");
    expect(fake, "GET a", "_\r\n");
    fake_free(fake);
}
END_TEST

UNIT_MAIN(a_subscription_begins_with_the_reply_to_exec,
          no_data_command_can_follow_a_change_of_protocol,
          a_node_that_is_not_serving_starts_no_transaction,
          a_write_and_a_publish_can_be_a_transaction, a_transaction_waits_for_earlier_commands,
          pipelined_transactions_are_in_flight_together, a_push_message_precedes_the_reply_to_exec,
          errors_of_a_transaction_are_those_of_redis, a_failed_transaction_queues_nothing_more,
          a_transaction_after_a_failed_watch_is_aborted,
          exec_runs_only_if_no_watched_key_has_changed, closing_a_connection_frees_its_transaction,
          a_stopping_node_redirects_the_whole_transaction, a_running_transaction_is_not_redirected,
          a_long_queue_is_one_transaction, the_queue_is_limited_by_max_request_bytes,
          commands_without_data_run_in_their_place_and_only_after_a_commit,
          one_data_command_needs_no_transaction_but_two_do, a_cluster_mode_transaction_has_one_slot,
          exec_checks_permissions_again)
