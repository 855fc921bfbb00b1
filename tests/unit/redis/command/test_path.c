/* tests/unit/redis/command/test_path.c - the path of each command, and the order of pipelines. */
#include "base/time_units.h"
#include "redis/command/table.h"
#include "tests/lib/fakes/clients_fake.h"

/* The rule of docs/internals/architecture.md, stated with the traits that clients see. */
TEST(only_reads_of_one_key_and_plain_sets_bypass_transactions)
{
    for (unsigned i = 0; i < COMMAND_TABLE.count; i++) {
        const struct command *command = &COMMAND_TABLE.rows[i];
        struct bytes name = bytes_of(command->name);
        enum command_path path = command->path;
        bool is_parent = command->traits.form.container || command->traits.form.with;
        bool is_transaction = path == PATH_TRANSACTION || path == PATH_BLOCKING;
        bool is_read = path == PATH_READ || path == PATH_COLLECTION_READ;
        bool writes = command->traits.access.writes;
        bool is_exempt = strncmp(command->name, "rf.", 3) == 0 ||
                         command_has_word("scan keys randomkey dbsize flushall flushdb "
                                          "cluster|countkeysinslot cluster|getkeysinslot",
                                          name);
#define CHECK(rule) ck_assert_msg(rule, "%s: %s", command->name, #rule)
        CHECK(path != PATH_QUORUM_DATABASE);
        CHECK(path != PATH_HANDLER || !command_accesses_data(command) || is_exempt);
        CHECK((path == PATH_WRITE) == command_has_word("set setex psetex restore", name));
        CHECK(!is_read || (!writes && command->first != 0));
        CHECK(path != PATH_COLLECTION_READ || command->last == command->first);
        CHECK((path == PATH_BLOCKING) ==
              command_has_word(command->flags, BYTES_LITERAL("blocking")));
        /* A row has the functions that its path calls, and no others. */
        CHECK(is_parent || (command->run == NULL) == is_transaction);
        CHECK(path == PATH_HANDLER
                  ? command->apply == NULL || !command_accesses_data(command) || is_exempt
                  : command->apply != NULL);
        CHECK(command->is_plain == NULL || path == PATH_WRITE);
        CHECK(command->run_in_quorum_database == NULL ||
              ((path == PATH_TRANSACTION || command->is_plain != NULL) && writes));
        CHECK(!command->traits.transaction.never_joins || path == PATH_READ);
    }
}
END_TEST

/* Return 't' if `request` starts a transaction, 'p' for a plain operation, and 'e' for neither. */
static char start_of(const char *request, enum consistency database)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);

    fake->options.consistency = database;
    fake->later = true;
    fake_send(fake, 1, request);
    char start = fake->pending_count == 0                             ? 'e'
                 : fake->pending[0].kind == CLUSTER_QUERY_TRANSACTION ? 't'
                                                                      : 'p';
    fake_answer_all(fake);
    fake_free(fake);
    return start;
}

TEST(the_path_of_a_request_depends_on_its_arguments_and_its_database)
{
    /* The start in a linearizable database, and in a `quorum` database. */
    static const char *const CASES[][2] = {
        {"GET a\r\n", "pp"},
        {"RF.WITH TOKEN t GET a\r\n", "te"},
        {"MGET a\r\n", "pp"},
        {"MGET a b\r\n", "tp"},
        {"RF.WITH R 1 MGET a b\r\n", "pp"},
        {"HGET a x\r\n", "pp"},
        {"RF.WITH TOKEN t HGET a x\r\n", "te"},
        {"LLEN a\r\n", "pe"},
        {"SET a 1 EX 5\r\n", "pp"},
        {"SET a 1 KEEPTTL\r\n", "tp"},
        {"SET a 1 NX\r\n", "te"},
        {"RESTORE a 0 x\r\n", "tp"},
        {"INCR a\r\n", "tp"},
        {"RF.WITH TOKEN t INCR a\r\n", "te"},
        {"HSET a x 1\r\n", "tp"},
        {"HSETNX a x 1\r\n", "te"},
        {"GEORADIUS a 0 0 1 m\r\n", "tp"},
        {"GEORADIUS a 0 0 1 m STORE b\r\n", "te"},
        {"RF.SET a 1\r\n", "pp"},
    };
    for (size_t i = 0; i < ARRAY_COUNT(CASES); i++) {
        const char starts[] = {start_of(CASES[i][0], CONSISTENCY_LINEARIZABLE),
                               start_of(CASES[i][0], CONSISTENCY_QUORUM), '\0'};
        ck_assert_msg(strcmp(starts, CASES[i][1]) == 0, "%s: %s", CASES[i][0], starts);
    }
}
END_TEST

/* Send a pipeline, and answer all that is in flight until it ends. Return, for each such round, a
 * 't' for each transaction of the stream and a 'p' for each other operation. */
static const char *rounds_of(const char *pipeline)
{
    static char rounds[64];
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    size_t size = 0;

    fake->later = true;
    fake_send(fake, 1, pipeline);
    while (fake->pending_count > 0) {
        unsigned count = fake->pending_count;
        for (unsigned i = 0; i < count; i++) {
            rounds[size++] = fake->pending[i].stream != 0 ? 't' : 'p';
        }
        rounds[size++] = ' ';
        while (count-- > 0) {
            fake_answer(fake, 0);
        }
    }
    rounds[size] = '\0';
    ck_assert_ptr_null(strstr(fake_read(fake, 1), "-ERR"));
    fake_free(fake);
    return rounds;
}

TEST(commands_wait_only_where_the_order_requires_it)
{
    static const char *const CASES[][2] = {
        {"SET a 1\r\n", "p "},
        {"SET a 1\r\nSET b 1\r\nGET c\r\n", "ttt "},
        {"GET a\r\nHGET b x\r\nINCR c\r\nEXPIRE b 5\r\nSET c 1\r\n", "ttttt "},
        {"GET a\r\nDEL b c\r\nEVAL return 0\r\nGET d\r\nMGET a b\r\n", "ttttt "},
        {"MSET a 1 b 2\r\nGETRANGE c 0 1\r\nEXISTS d\r\nMGET e\r\n", "tttt "},
        {"MSET a 1 b 2\r\nOBJECT IDLETIME c\r\nGET d\r\n", "t p p "},
        {"GET a\r\nRF.GET b\r\nRF.SET c 1\r\nGET d\r\nGET e\r\n", "t p p tt "},
        {"RF.WITH W 3 SET a 1\r\nRF.WITH W 3 SET b 1\r\nRF.WITH R 3 GET c\r\n", "p p p "},
        {"RF.WITH TIMEOUT 50 GET a\r\nRF.WITH TIMEOUT 50 GET b\r\n", "p p "},
        {"RF.WITH R 2 GET a\r\nRF.WITH CONSISTENCY linearizable SET b 1\r\n", "tt "},
        {"RF.WITH R 1 GET a\r\nRF.WITH W 1 SET b 1\r\nGET c\r\n", "pp p "},
        {"RF.CONSISTENCY SET quorum\r\nSET a 1\r\nGET b\r\nGET a\r\n", "pp p "},
        {"INCR a\r\nSELECT 1\r\nCLIENT SETINFO LIB-VER 1\r\nPING\r\nINCR a\r\n", "tt "},
        {"INCR a\r\nSCRIPT LOAD return\r\nSORT b\r\nXREAD STREAMS c 0\r\n", "tttt "},
        {"MULTI\r\nINCR a\r\nEXEC\r\nGET b\r\nMULTI\r\nSELECT 0\r\nINCR c\r\nEXEC\r\n", "ttt "},
        {"SET a 1\r\nMULTI\r\nINCR b\r\nEXEC\r\nSET c 1\r\n", "ttt "},
        {"INCR a\r\nMULTI\r\nSELECT 1\r\nINCR b\r\nEXEC\r\nINCR c\r\n", "t p t "},
        {"INCR a\r\nWATCH b\r\nMULTI\r\nINCR b\r\nEXEC\r\nINCR c\r\n", "t p p t "},
        {"INCR a\r\nRF.WITH W 1 SET b 1\r\n", "t p "},
        {"HGET a x\r\nHGET a y\r\nHLEN a\r\nHSET a x 1\r\n", "tttt "},
    };
    for (size_t i = 0; i < ARRAY_COUNT(CASES); i++) {
        ck_assert_str_eq(rounds_of(CASES[i][0]), CASES[i][1]);
    }
}
END_TEST

/* Keys of the same name wait for each other in all databases. */
TEST(a_deferred_command_keeps_its_database)
{
    struct fake *fake = fake_ready_quorum(LISTENER_STANDALONE);

    fake->later = true;
    fake_send(fake, 1,
              "SET a 0\r\nSET a 1\r\nSELECT 1\r\nSET a 2\r\nGET a\r\nSELECT 0\r\nGET a\r\n"
              "SELECT 2\r\n");
    fake_answer_all(fake);
    ck_assert_str_eq(fake_read(fake, 1),
                     "+OK\r\n+OK\r\n+OK\r\n+OK\r\n$1\r\n2\r\n+OK\r\n$1\r\n1\r\n+OK\r\n");
    fake->later = false;
    expect(fake, "GET a", "$-1\r\n");
    fake_free(fake);
}
END_TEST

TEST(a_message_is_published_after_the_earlier_writes)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);

    fake_open(fake, 2, LISTENER_STANDALONE);
    (void)fake_ask(fake, 2, "SUBSCRIBE c");
    fake->later = true;
    fake_send(fake, 1, "SET a 1\r\nPUBLISH c m\r\n");
    ck_assert_str_eq(fake_read(fake, 2), "");
    fake_answer_all(fake);
    ck_assert_ptr_nonnull(strstr(fake_read(fake, 2), "message"));
    fake_free(fake);
}
END_TEST

/* Near maxmemory, a write waits for those in flight. A postponed one may wait for ever. */
TEST(a_postponed_write_is_not_in_flight)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    const uint64_t *running_bytes = &fake->clients->maxmemory.running_bytes[0];

    fake->options.maxmemory = 1 << 20;
    fake->later = true;
    fake_send(fake, 1, "APPEND k v\r\n");
    ck_assert_uint_eq(*running_bytes, 12);
    clients_on_blocked(fake->clients, fake->now, 1, 5000);
    fake->txn_outcome = OUTCOME_POSTPONED;
    fake_answer(fake, 0);
    ck_assert_uint_eq(*running_bytes, 0);
    fake->txn_outcome = OUTCOME_DONE;
    clients_on_blocked(fake->clients, fake->now, 1, 0);
    fake->now.ns += 1 * NS_PER_MS;
    timers_run(fake->clients->timers, fake->now);
    ck_assert_uint_eq(*running_bytes, 12);
    fake_answer(fake, 0);
    ck_assert_str_eq(fake_read(fake, 1), ":1\r\n");
    ck_assert_uint_eq(*running_bytes, 0);
    fake_free(fake);
}
END_TEST

/* The second read of input has waited in the socket. That counts only behind a missing quorum. */
TEST(a_backlog_waits_once_for_a_quorum)
{
    for (unsigned has_failed = 0; has_failed < 2; has_failed++) {
        struct fake *fake = fake_ready(LISTENER_STANDALONE);

        fake->options.client_pipeline_max = 1;
        fake->later = true;
        fake_send(fake, 1, "INCR a\r\nINCR b\r\nINCR");
        ck_assert(fake->of[1].paused);
        fake->now.ns += 1000 * NS_PER_MS;
        timers_run(fake->clients->timers, fake->now);
        fake->txn_outcome = has_failed ? OUTCOME_NO_QUORUM : OUTCOME_DONE;
        fake_answer_all(fake);
        fake_send(fake, 1, " c\r\n");
        ck_assert_uint_eq(fake->last_txn.waited_ms, has_failed ? 1000 : 0);
        fake_answer_all(fake);
        fake_send(fake, 1, "INCR d\r\n"); /* The node has caught up. */
        ck_assert_uint_eq(fake->last_txn.waited_ms, 0);
        fake_answer_all(fake);
        fake_free(fake);
    }
}
END_TEST

UNIT_MAIN(a_postponed_write_is_not_in_flight, a_backlog_waits_once_for_a_quorum,
          only_reads_of_one_key_and_plain_sets_bypass_transactions,
          the_path_of_a_request_depends_on_its_arguments_and_its_database,
          commands_wait_only_where_the_order_requires_it, a_deferred_command_keeps_its_database,
          a_message_is_published_after_the_earlier_writes)
