/* tests/unit/redis/session/test_consistency.c - consistency options of the node, database, session
 * and request, and the causal commands. */
#include "redis/resp/causal_token.h"
#include "tests/lib/fakes/clients_fake.h"
#include "tests/lib/unit.h"

/* An `r` or `w` of 0 leaves the choice to the coordinator, which knows the current default. */
static void expect_options(struct fake *fake, const char *line, unsigned r, unsigned w,
                           bool one_round)
{
    unsigned before = fake->started;
    const char *reply = fake_ask(fake, 1, line);
    ck_assert_msg(fake->started == before + 1, "%s: %s", line, reply);
    ck_assert_msg(fake->last.r == r && fake->last.w == w, "%s: r %u w %u", line, fake->last.r,
                  fake->last.w);
    ck_assert_msg(fake->last.one_round == one_round, "%s", line);
}

TEST(lower_r_or_w_means_quorum_and_higher_stays_linearizable)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    expect_options(fake, "GET k", 0, 0, false);
    expect_options(fake, "RF.WITH R 1 GET k", 1, 0, true);
    expect_options(fake, "RF.WITH R 3 GET k", 3, 0, false);
    expect_options(fake, "RF.WITH W 3 SET k v", 0, 3, false);
    expect_options(fake, "RF.WITH w 1 r 3 SET k v", 3, 1, true);
    expect_options(fake, "RF.WITH CONSISTENCY quorum SET k v", 0, 0, true);
    expect_options(fake, "RF.WITH CONSISTENCY linearizable R 3 GET k", 3, 0, false);
    expect_options(fake, "RF.WITH TIMEOUT 50 GET k", 0, 0, false);
    ck_assert_uint_eq(fake->last.timeout_ms, 50);
    fake->view.n = 2; /* A cluster of two members limits N, R and W. */
    expect(fake, "RF.CONSISTENCY GET",
           "*12\r\n$1\r\nn\r\n:2\r\n$1\r\nr\r\n:2\r\n$1\r\nw\r\n:2\r\n$11\r\nconsistency\r\n"
           "$12\r\nlinearizable\r\n$6\r\nsloppy\r\n$2\r\nno\r\n$5\r\nscope\r\n$6\r\nglobal\r\n");
    fake->view.n = 3;
    expect(fake, "RF.CONSISTENCY SET R 1 W 1", "+OK\r\n");
    expect_options(fake, "GET k", 1, 1, true);
    expect_options(fake, "RF.WITH R 2 W 2 GET k", 2, 2, false);
    expect(fake, "RF.CONSISTENCY SET default", "+OK\r\n");
    expect(fake, "RF.CONSISTENCY SET quorum", "+OK\r\n");
    expect_options(fake, "GET k", 0, 0, true);
    expect(fake, "RF.CONSISTENCY GET",
           "*12\r\n$1\r\nn\r\n:3\r\n$1\r\nr\r\n:2\r\n$1\r\nw\r\n:2\r\n$11\r\nconsistency\r\n"
           "$6\r\nquorum\r\n$6\r\nsloppy\r\n$2\r\nno\r\n$5\r\nscope\r\n$6\r\nglobal\r\n");
    expect(fake, "RESET", "+RESET\r\n");
    expect_options(fake, "GET k", 0, 0, false);
    fake_free(fake);
}
END_TEST

TEST(one_quorum_and_all_follow_n_and_the_scope)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    expect_options(fake, "RF.WITH R one GET k", 1, 0, true);
    expect_options(fake, "RF.WITH R QUORUM W All SET k v", 2, 3, false);
    expect(fake, "RF.WITH R quorum W quorum INCR n", ":1\r\n");
    expect(fake, "RF.CONSISTENCY SET R quorum W all", "+OK\r\n");
    expect_options(fake, "SET k v", 2, 3, false);
    fake->options.n = 6;
    expect_options(fake, "SET k v", 4, 6, false);

    /* In a region, 0 stands for the majority, and the round reduces a larger size to fit. */
    fake->options.databases[1] = (struct options_database){.r = 1,
                                                           .consistency_set = true,
                                                           .consistency = CONSISTENCY_QUORUM,
                                                           .scope = DATABASE_SCOPE_REGION};
    fake->view.local_n = 3;
    expect(fake, "SELECT 1", "+OK\r\n");
    expect_options(fake, "SET k v", 0, 6, true);
    expect_options(fake, "RF.WITH R all W quorum SET k v", 6, 0, true);
    expect_options(fake, "RF.WITH SCOPE global SET k v", 4, 6, true);
    fake_free(fake);
}
END_TEST

static void expect_with(struct fake *fake, const char *rules, bool is_allowed)
{
    expect(fake, arena_printf(&fake->kept, "ACL SETUSER u reset on nopass %s", rules), "+OK\r\n");
    bool is_listed = strstr(fake_ask(fake, 1, "ACL GETUSER u"), "-rf.with") != NULL;
    ck_assert_msg(is_listed != is_allowed, "%s", rules);
    fake_open(fake, 2, LISTENER_STANDALONE);
    expect_of(fake, 2, "AUTH u x", "+OK\r\n");
    expect_of(fake, 2, "RF.WITH R 1 GET k",
              is_allowed ? "$-1\r\n"
                         : "-NOPERM User u has no permissions to run the 'rf.with' command\r\n");
    ck_assert_ptr_nonnull(strstr(fake_ask(fake, 2, "RF.WITH W 1 SET k v"), "-NOPERM"));
    fake_free(fake);
}

TEST(only_its_own_rule_denies_rf_with)
{
    static const struct {
        const char *rules;
        bool is_allowed;
    } CASES[] = {
        {"~* +get", true},
        {"~* +@all -@slow", true},
        {"\"(~k +get)\"", true},
        {"~* +get -rf.with +rf.with", true},
        {"~* -rf.with +@all -set", true},
        {"~* +get -rf.with", false},
        {"~* +@all -set -rf.with", false},
        {"~* -rf.with -@all +@read", false},
        {"-rf.with \"(~k +get)\"", false},
    };
    for (size_t i = 0; i < ARRAY_COUNT(CASES); i++) {
        expect_with(fake_ready(LISTENER_STANDALONE), CASES[i].rules, CASES[i].is_allowed);
    }
}
END_TEST

/* A sloppy quorum needs both an explicit request and the one-round mode. */
TEST(sloppy_can_be_set_by_request_session_or_database)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    fake->options.databases[4].consistency_set = true;
    fake->options.databases[4].consistency = CONSISTENCY_QUORUM;
    fake->options.databases[4].sloppy = SLOPPY_YES;
    expect_options(fake, "RF.WITH CONSISTENCY quorum SET k v", 0, 0, true);
    ck_assert(!fake->last.sloppy);
    expect_options(fake, "RF.WITH CONSISTENCY quorum SLOPPY yes SET k v", 0, 0, true);
    ck_assert(fake->last.sloppy);
    expect(fake, "RF.CONSISTENCY SET sloppy", "+OK\r\n");
    expect_options(fake, "SET k v", 0, 0, true);
    ck_assert(fake->last.sloppy);
    expect_options(fake, "RF.WITH SLOPPY no SET k v", 0, 0, true);
    ck_assert(!fake->last.sloppy);
    expect_options(fake, "RF.WITH CONSISTENCY linearizable SET k v", 0, 0, false);
    ck_assert(!fake->last.sloppy);
    expect(fake, "RF.CONSISTENCY SET quorum SLOPPY no", "+OK\r\n");
    expect_options(fake, "SET k v", 0, 0, true);
    ck_assert(!fake->last.sloppy);
    expect(fake, "RF.CONSISTENCY SET default", "+OK\r\n");
    expect(fake, "SELECT 4", "+OK\r\n");
    expect_options(fake, "SET k v", 0, 0, true);
    ck_assert(fake->last.sloppy);
    expect(fake, "RF.FALLBACKS", ":0\r\n");
    fake_free(fake);
}
END_TEST

TEST(invalid_consistency_options_are_rejected)
{
    static const char *const LINES[][2] = {
        {"RF.WITH R 4 GET k", "-ERR R must be from 1 to 3 (the replication factor N), not 4\r\n"},
        {"RF.WITH W 0 GET k", "-ERR W must be from 1 to 3 (the replication factor N), not 0\r\n"},
        {"RF.WITH CONSISTENCY linearizable R 1 GET k",
         "-ERR linearizable needs R >= 2 and W >= 2 in this database; use CONSISTENCY quorum for "
         "lower values\r\n"},
        {"RF.CONSISTENCY SET linearizable W 1",
         "-ERR linearizable needs R >= 2 and W >= 2 in this database; use CONSISTENCY quorum for "
         "lower values\r\n"},
        {"RF.WITH SLOPPY yes SET k v", "-ERR SLOPPY yes needs CONSISTENCY quorum: the next read "
                                       "may miss a write that fallback nodes acknowledged\r\n"},
        {"RF.WITH SLOPPY maybe SET k v", "-ERR SLOPPY must be yes or no\r\n"},
        {"RF.WITH TIMEOUT 5 GET k", "-ERR TIMEOUT must be from 10 to 60000 ms, not 5\r\n"},
        {"RF.WITH R", "-ERR syntax error\r\n"},
        {"RF.WITH R 1", "-ERR RF.WITH needs a command after its options\r\n"},
        {"RF.WITH R 1 PING", "-ERR RF.WITH does not take the command 'ping'\r\n"},
        {"RF.WITH R 1 RF.WITH R 1 GET k", "-ERR RF.WITH does not take the command 'rf.with'\r\n"},
        {"RF.WITH CONSISTENCY strong GET k",
         "-ERR CONSISTENCY must be linearizable, quorum or default\r\n"},
        {"RF.WITH SCOPE zone GET k", "-ERR SCOPE must be region or global\r\n"},
        {"RF.WITH R most GET k", "-ERR R must be one, quorum, all or a number from 1 to 3\r\n"},
        {"RF.WITH W 255 GET k",
         "-ERR W must be from 1 to 3 (the replication factor N), not 255\r\n"},
        {"RF.WITH W all INCR k", "-ERR this command is a transaction, which uses R 2 and W 2; "
                                 "RF.WITH cannot raise them\r\n"},
        {"RF.WITH R 1 PW 2 GET k",
         "-ERR unknown option or command 'PW'; RF.WITH takes the options R, W, CONSISTENCY, "
         "SLOPPY, SCOPE, TIMEOUT, TOKEN, TRACE and TRACEPARENT, and then a command\r\n"},
        {"RF.CONSISTENCY SET R", "-ERR syntax error\r\n"},
        {"RF.CONSISTENCY SET TIMEOUT 50",
         "-ERR unknown option 'TIMEOUT'; RF.CONSISTENCY SET takes R, W, SCOPE, "
         "LINEARIZABLE, QUORUM, SLOPPY and DEFAULT\r\n"},
    };
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    for (unsigned i = 0; i < ARRAY_COUNT(LINES); i++) {
        expect(fake, LINES[i][0], LINES[i][1]);
    }
    ck_assert_uint_eq(fake->started, 0);
    fake_free(fake);
}
END_TEST

TEST(databases_carry_their_own_r_w_and_consistency)
{
    struct fake *fake = fake_new(1);
    fake->options.databases[1] = (struct options_database){
        .r = 1, .w = 1, .consistency_set = true, .consistency = CONSISTENCY_QUORUM};
    fake->options.databases[2] = (struct options_database){.r = 3, .w = 2};
    fake_start(fake);
    fake_open(fake, 1, LISTENER_STANDALONE);
    expect(fake, "SELECT 1", "+OK\r\n");
    expect_options(fake, "GET k", 1, 1, true);
    expect(fake, "RF.WITH CONSISTENCY linearizable GET k",
           "-ERR linearizable needs R + W > N, not R 1 + W 1 with N 3\r\n");
    expect_options(fake, "RF.WITH CONSISTENCY linearizable R 2 W 2 GET k", 2, 2, false);
    expect(fake, "SELECT 2", "+OK\r\n");
    expect_options(fake, "GET k", 3, 2, false);
    expect_options(fake, "RF.WITH R 2 GET k", 2, 2, true);
    fake_free(fake);
}
END_TEST

TEST(wait_reports_the_acknowledgements_of_the_last_write)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    expect(fake, "WAIT 1 100", ":1\r\n");
    expect(fake, "RF.WITH W 3 SET k v", "+OK\r\n");
    expect(fake, "WAIT 2 0", ":2\r\n");
    expect(fake, "RF.WITH W 1 SET k v", "+OK\r\n");
    expect(fake, "WAIT 1 0", ":0\r\n");
    fake->outcome = OUTCOME_UNCERTAIN;
    expect_prefix(fake, "RF.WITH W 3 SET k v", "-UNCERTAIN");
    expect(fake, "WAIT 1 0", ":0\r\n");
    fake_free(fake);
}
END_TEST

/* ---- Causal commands ---- */

/* Copy the context out of a RESP2 reply to RF.GET. */
static void context_in(const char *reply, char context[2048])
{
    const char *at = strstr(reply, "context\r\n$");
    ck_assert_ptr_nonnull(at);
    at = strchr(at + 10, '\n') + 1;
    size_t size = strcspn(at, "\r");
    ck_assert_uint_lt(size, 2048);
    memcpy(context, at, size);
    context[size] = '\0';
}

TEST(rf_get_shows_siblings_and_a_context_that_rf_set_takes)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    char context[2048];
    char line[4096];
    fake->siblings[0] = (struct version){.dot = {.actor = 0xabc, .counter = 7},
                                         .timestamp = (uint64_t)1700000000000 << 16 | 3,
                                         .kind = VERSION_VALUE,
                                         .expiry_ms = fake->now.wall_ms + 500,
                                         .payload = BYTES_LITERAL("one")};
    fake->siblings[1] = (struct version){.dot = {.actor = 0xabd, .counter = 2},
                                         .timestamp = (uint64_t)1600000000000 << 16,
                                         .kind = VERSION_VALUE,
                                         .payload = BYTES_LITERAL("two")};
    fake->siblings_count = 2;
    for (unsigned i = 0; i < 2; i++) {
        fake->context[i] = (struct seen_dot){fake->siblings[i].dot, fake->siblings[i].timestamp};
    }
    fake->context_count = 2;
    const char *reply = fake_ask(fake, 1, "RF.GET k");
    context_in(reply, context);
    ck_assert_ptr_nonnull(strstr(reply, "*8\r\n$5\r\nvalue\r\n$3\r\none\r\n$9\r\ntimestamp\r\n"
                                        ":1700000000000\r\n$3\r\ndot\r\n$18\r\n0000000000000abc:7"
                                        "\r\n$6\r\nttl_ms\r\n:500\r\n"));
    ck_assert_ptr_nonnull(strstr(reply, "$18\r\n0000000000000abd:2\r\n$6\r\nttl_ms\r\n:-1\r\n"));
    snprintf(line, sizeof(line), "RF.SET k three EX 10 CONTEXT %s", context);
    expect(fake, line, "+OK\r\n");
    ck_assert_uint_eq(fake->last.context_count, 2);
    ck_assert_int_eq(fake->last.expiry_ms, fake->now.wall_ms + 10000);
    snprintf(line, sizeof(line), "RF.DEL k CONTEXT %s", context);
    expect(fake, line, ":1\r\n");
    snprintf(line, sizeof(line), "RF.SET other three CONTEXT %s", context);
    expect(fake, line,
           "-ERR the context belongs to another key: read this key with RF.GET; nothing "
           "was written\r\n");
    context[5] = context[5] == 'A' ? 'B' : 'A';
    snprintf(line, sizeof(line), "RF.SET k three CONTEXT %s", context);
    expect(
        fake, line,
        "-ERR the context is malformed: pass the exact context that RF.GET returned; nothing was "
        "written\r\n");
    expect_prefix(fake, "HELLO 3", "%7\r\n");
    expect_prefix(fake, "RF.GET k", "%2\r\n$7\r\ncontext\r\n");
    fake_free(fake);
}
END_TEST

TEST(rf_set_without_a_context_has_an_empty_context)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    expect(fake, "RF.SET k v", "+OK\r\n");
    ck_assert_uint_eq(fake->last.context_count, 0);
    ck_assert_int_eq(fake->last.kind, OP_CAUSAL_SET);
    expect(fake, "RF.SET k v CONTEXT", "-ERR syntax error\r\n");
    expect(fake, "RF.SET k v NX", "-ERR syntax error\r\n");
    expect(fake, "RF.DEL k EX 5", "-ERR syntax error\r\n");
    fake_free(fake);
}
END_TEST

UNIT_MAIN(lower_r_or_w_means_quorum_and_higher_stays_linearizable,
          one_quorum_and_all_follow_n_and_the_scope, only_its_own_rule_denies_rf_with,
          sloppy_can_be_set_by_request_session_or_database,
          invalid_consistency_options_are_rejected, databases_carry_their_own_r_w_and_consistency,
          wait_reports_the_acknowledgements_of_the_last_write,
          rf_get_shows_siblings_and_a_context_that_rf_set_takes,
          rf_set_without_a_context_has_an_empty_context)
