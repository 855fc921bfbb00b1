/* tests/unit/redis/command/test_transact.c - which commands are transactions, and their results. */
#include "redis/types/program.h"
#include "tests/lib/fakes/clients_fake.h"
#include "tests/lib/unit.h"

TEST(a_command_is_a_transaction_if_it_reads_and_writes_or_has_several_keys)
{
    static const struct {
        const char *line;
        bool is_transaction, works_in_quorum_database;
    } CASES[] = {
        {"GET a", false, true},
        {"TTL a", false, true},
        {"EXISTS a", false, true},
        {"SET a 1 EX 9", false, true},
        {"SETEX a 9 1", false, true},
        {"SET a 1 GET", true, true},
        {"SET a 1 KEEPTTL", true, true},
        {"SET a 1 NX", true, false},
        {"DEL a", true, true},
        {"EXPIRE a 9", true, true},
        {"INCR a", true, true},
        {"GETEX a PERSIST", true, true},
        {"MSET a 1 b 2", true, true},
        {"MGET a b", true, true},
        {"EXISTS a b", true, true},
        {"LCS a b", true, true},
        {"APPEND a x", true, false},
        {"WATCH a", true, false},
        {"RF.WITH TOKEN t SET a 1", true, false},
        {"RF.WITH CONSISTENCY quorum INCR a", true, true},
        {"RF.WITH W 1 DEL a", true, true},
        {"RF.WITH R 1 MGET a b", false, true},
    };
    for (size_t i = 0; i < ARRAY_COUNT(CASES); i++) {
        struct fake *fake = fake_ready(LISTENER_STANDALONE);
        ck_assert_msg(fake_ask(fake, 1, CASES[i].line)[0] != '-', "%s", CASES[i].line);
        ck_assert_msg(fake->transactions == CASES[i].is_transaction, "%s", CASES[i].line);
        fake_free(fake);

        fake = fake_ready_quorum(LISTENER_STANDALONE);
        bool is_refused = strstr(fake_ask(fake, 1, CASES[i].line), "consistency = lin") != NULL;
        ck_assert_msg(is_refused != CASES[i].works_in_quorum_database, "%s", CASES[i].line);
        ck_assert_uint_eq(fake->transactions, 0);
        fake_free(fake);
    }
}
END_TEST

TEST(a_database_whose_quorums_miss_those_of_transactions_has_none)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    fake->options.databases[1] = (struct options_database){.r = 1, .w = 3};
    expect(fake, "SET a 1", "+OK\r\n");
    expect_prefix(fake, "MOVE a 1", "-ERR 'move' needs a transaction, which database 1");
    expect_prefix(fake, "RF.WITH W 3 INCR a", "-ERR this command is a transaction");
    expect_prefix(fake, "SELECT 1\r\nSETNX a 1", "+OK\r\n-ERR 'setnx' needs a transaction");
    fake_free(fake);
}
END_TEST

TEST(each_outcome_has_an_error_that_names_its_cause)
{
    static const char *const EXPECTED[OUTCOME_END][2] = {
        [OUTCOME_UNCERTAIN] = {"-UNCERTAIN ", "may still take effect"},
        [OUTCOME_NO_QUORUM] = {"-TRYAGAIN ", "no quorum"},
        [OUTCOME_SLOW_QUORUM] = {"-TRYAGAIN ", "timeout"},
        [OUTCOME_DISK_FULL] = {"-MISCONF ", "disk-reserve"},
        [OUTCOME_BUSY] = {"-BUSY ", "nothing was applied"},
        [OUTCOME_UNREADABLE] = {"-TRYAGAIN ", "unreadable"},
        [OUTCOME_SIBLINGS] = {"-ERR ", "RF.GET"},
        [OUTCOME_KEYS_LIMIT] = {"-ERR ", "txn-max-keys"},
        [OUTCOME_SIZE_LIMIT] = {"-ERR ", "txn-max-bytes"},
        [OUTCOME_TIME_LIMIT] = {"-TRYAGAIN ", "txn-max-time-ms"},
        [OUTCOME_NO_MEMORY] = {"-BUSY ", "maxmemory-clients"},
        [OUTCOME_MEMORY_LIMIT] = {"-ERR ", "maxmemory-clients"},
        [OUTCOME_SCRIPT_LOST] = {"-ERR ", "not run again"},
        [OUTCOME_CLIENT_LEFT] = {"-TRYAGAIN ", "closed its side"},
        [OUTCOME_DISPUTED] = {"-TRYAGAIN ", "clocks"},
        [OUTCOME_BLOCKED] = {"-TRYAGAIN ", "unfinished transaction"},
        [OUTCOME_CONFLICT] = {"-TRYAGAIN ", "nothing was applied"},
        [OUTCOME_TOO_MANY_SIBLINGS] = {"-ERR ", "siblings-max"},
        [OUTCOME_NOT_INTEGER] = {"-ERR ", "not an integer"},
        [OUTCOME_OVERFLOW] = {"-ERR ", "overflow"},
        [OUTCOME_NOT_FLOAT] = {"-ERR ", "not a valid float"},
        [OUTCOME_NOT_FINITE] = {"-ERR ", "NaN or Infinity"},
        [OUTCOME_WRONG_TYPE] = {"-WRONGTYPE ", "wrong kind"},
    };
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    fake_ask(fake, 1, "CONFIG SET notify-keyspace-events KEA");
    for (fake->txn_outcome = 1; fake->txn_outcome < OUTCOME_POSTPONED; fake->txn_outcome++) {
        expect_prefix(fake, "INCR a", EXPECTED[fake->txn_outcome][0]);
        ck_assert_ptr_nonnull(strstr(fake_ask(fake, 1, "INCR a"), EXPECTED[fake->txn_outcome][1]));
    }
    ck_assert_uint_eq(fake->published, 0);
    fake_free(fake);
}
END_TEST

TEST(a_malformed_output_is_uncertain)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    fake->later = true;
    fake_send(fake, 1, "INCR a\r\n");
    callback_run(&fake->pending[0].waiter,
                 &(struct txn_result){.output = BYTES_LITERAL("\0\0\0\0\0\0\0\0\0")});
    ck_assert_ptr_nonnull(strstr(fake_read(fake, 1), "-UNCERTAIN the coordinating node"));
    fake_free(fake);
}
END_TEST

TEST(an_abort_without_a_text_is_an_empty_error)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    const uint8_t output[] = {[8] = PROGRAM_ABORTED, '\n'};

    fake->later = true;
    fake_send(fake, 1, "INCR a\r\n");
    callback_run(&fake->pending[0].waiter,
                 &(struct txn_result){.output = {output, sizeof(output)}});
    ck_assert_str_eq(fake_read(fake, 1), "-\r\n");
    fake_free(fake);
}
END_TEST

TEST(pipelined_transactions_on_one_key_start_together_and_keep_their_order)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    fake->later = true;
    fake_send(fake, 1,
              "INCR a\r\nAPPEND a 0\r\nINCR a\r\nSET a 5\r\nINCR a\r\nDECRBY a 2\r\nGET a\r\n");
    ck_assert_uint_eq(fake->pending_count, 7);
    fake_answer_all(fake);
    ck_assert_str_eq(fake_read(fake, 1), ":1\r\n:2\r\n:11\r\n+OK\r\n:6\r\n:4\r\n$1\r\n4\r\n");
    fake_free(fake);
}
END_TEST

TEST(a_token_repeats_the_reply_but_not_the_side_effects)
{
    static const char EXEC[] = "MULTI\r\nINCR a\r\nPUBLISH c m\r\nRF.WITH TOKEN u EXEC";
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    expect(fake, "RF.WITH TOKEN t INCR a\r\nRF.WITH TOKEN t incr a", ":1\r\n:1\r\n");
    expect_prefix(fake, "RF.WITH TOKEN t INCR b", "-ERR this token has been used for another");
    expect_prefix(fake, "RF.WITH TOKEN t FLUSHALL", "-ERR RF.WITH TOKEN needs a transaction");
    for (unsigned i = 0; i < 2; i++) {
        expect(fake, EXEC, "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n:2\r\n:0\r\n");
    }
    ck_assert_uint_eq(fake->published, 1);
    fake_free(fake);
}
END_TEST

TEST(a_token_is_stored_only_for_a_request_with_effects_by_a_user_that_may_write)
{
    static const char SCRIPT[] = "RF.WITH TOKEN t EVAL \"return 1\" 0";
    static const char PUBLISH[] = "MULTI\r\nGET a\r\nPUBLISH c m\r\nRF.WITH TOKEN t EXEC";
    static const struct {
        const char *rules, *request;
        bool is_stored, is_refused;
    } CASES[] = {
        {"~* +@all", "RF.WITH TOKEN t GET a", false, false},
        {"~* +@all", "RF.WITH TOKEN t EVAL_RO \"return 1\" 0", false, false},
        {"~* +@all", "MULTI\r\nGET a\r\nGET b\r\nRF.WITH TOKEN t EXEC", false, false},
        {"~* +@all", "RF.WITH TOKEN t LPOP absent", true, false},
        {"~* &* +@all", PUBLISH, true, false},
        {"%R~* +@all", "RF.WITH TOKEN t GET a", false, false},
        {"%R~* +@all", SCRIPT, false, true},
        {"%R~* &* +@all", PUBLISH, false, true},
        {"~* +@read +@scripting +rf.with", SCRIPT, false, true},
        {"%R~* +@all \"(~b +get)\"", SCRIPT, false, true},
        {"%R~* +@all \"(%W~b +set)\"", SCRIPT, true, false},
    };
    for (size_t i = 0; i < ARRAY_COUNT(CASES); i++) {
        struct fake *fake = fake_ready(LISTENER_STANDALONE);
        expect(fake, arena_printf(&fake->kept, "ACL SETUSER u on nopass %s", CASES[i].rules),
               "+OK\r\n");
        expect(fake, "AUTH u x", "+OK\r\n");
        const char *reply = fake_ask(fake, 1, CASES[i].request);
        ck_assert_msg((strstr(reply, "-NOPERM RF.WITH TOKEN") != NULL) == CASES[i].is_refused &&
                          (CASES[i].is_refused || strstr(reply, "-NOPERM") == NULL),
                      "case %zu: %s", i, reply);
        ck_assert_msg((fake->token.size > 0) == CASES[i].is_stored, "case %zu", i);
        fake_free(fake);
    }
}
END_TEST

TEST(a_session_reads_its_weak_write_before_a_transaction_and_a_majority_after_it)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    fake_ask(fake, 1, "RF.SESSION");
    expect(fake, "RF.WITH W 1 SET a 1", "+OK\r\n");
    fake_send(fake, 1, "INCR a\r\n");
    ck_assert_int_eq(fake->last.kind, OP_GET);
    ck_assert(!fake->last.one_round);
    timers_run(fake->clients->timers, fake->now);
    ck_assert_str_eq(fake_read(fake, 1), ":2\r\n");
    expect(fake, "RF.WITH R 1 GET a", "$1\r\n2\r\n");
    ck_assert_uint_eq(fake->last.r, 2);
    fake_free(fake);
}
END_TEST

TEST(a_request_that_did_not_run_leaves_its_token_unused)
{
    static const char EXEC[] = "MULTI\r\nINCR a\r\nRF.WITH TOKEN t EXEC";
    static const char EVALSHA[] = "EVALSHA 0123456789012345678901234567890123456789 0";
    struct fake *fake = fake_ready(LISTENER_STANDALONE);

    expect(fake, "WATCH a\r\nSET a 5", "+OK\r\n+OK\r\n");
    expect(fake, EXEC, "+OK\r\n+QUEUED\r\n*-1\r\n");
    for (unsigned i = 0; i < 2; i++) { /* The repetition is replayed although `a` has changed. */
        expect(fake, "WATCH a", "+OK\r\n");
        expect(fake, EXEC, "+OK\r\n+QUEUED\r\n*1\r\n:6\r\n");
    }
    expect_prefix(fake, arena_printf(&fake->kept, "RF.WITH TOKEN u %s", EVALSHA), "-NOSCRIPT");
    expect(fake, "RF.WITH TOKEN u EVAL \"return 7\" 0", ":7\r\n");
    for (unsigned i = 0; i < 2; i++) { /* Another command of the transaction has run. */
        expect_prefix(
            fake,
            arena_printf(&fake->kept, "MULTI\r\nINCR a\r\n%s\r\nRF.WITH TOKEN v EXEC", EVALSHA),
            "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n:7\r\n-NOSCRIPT");
    }
    fake_free(fake);
}
END_TEST

TEST(watched_keys_take_at_most_a_quarter_of_the_budget)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);

    fake->options.clients_max_bytes = 4000000;
    for (unsigned i = 0; i < 19; i++) {
        expect(fake, arena_printf(&fake->kept, "WATCH %050000u", i), "+OK\r\n");
    }
    expect_prefix(fake, arena_printf(&fake->kept, "WATCH %050000u", 19U), "-ERR the watched keys");
    fake_free(fake);
}
END_TEST

UNIT_MAIN(watched_keys_take_at_most_a_quarter_of_the_budget,
          a_command_is_a_transaction_if_it_reads_and_writes_or_has_several_keys,
          a_database_whose_quorums_miss_those_of_transactions_has_none,
          each_outcome_has_an_error_that_names_its_cause, a_malformed_output_is_uncertain,
          an_abort_without_a_text_is_an_empty_error,
          pipelined_transactions_on_one_key_start_together_and_keep_their_order,
          a_token_repeats_the_reply_but_not_the_side_effects,
          a_token_is_stored_only_for_a_request_with_effects_by_a_user_that_may_write,
          a_session_reads_its_weak_write_before_a_transaction_and_a_majority_after_it,
          a_request_that_did_not_run_leaves_its_token_unused)
