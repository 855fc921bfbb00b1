/* tests/unit/redis/info/test_audit.c - what the audit log records, and what it hides. */
#include "tests/lib/fakes/clients_fake.h"

#define BY_DEFAULT "audit: user default at 127.0.0.1:50000, db 0: "
#define BY_APP "audit: user app at 127.0.0.1:50000, db 0: "

/* Return the lines that were logged since the last call. */
static const char *take_lines(struct fake *fake)
{
    buf_put_u8(&fake->audit, '\0');
    const char *lines = (const char *)arena_copy_bytes(&fake->kept, buf_bytes(&fake->audit)).data;
    buf_clear(&fake->audit);
    return lines;
}

static void expect_lines(struct fake *fake, uint64_t client, const char *request, const char *lines)
{
    (void)take_lines(fake);
    (void)fake_ask(fake, client, request);
    const char *got = take_lines(fake);
    ck_assert_msg(strcmp(got, lines) == 0, "%s: %s", request, got);
}

static unsigned count_of(const char *text, const char *part)
{
    unsigned count = 0;

    for (; (text = strstr(text, part)) != NULL; text++) {
        count++;
    }
    return count;
}

/* Return a fake whose client 2 is the user "app". */
static struct fake *fake_with_app(void)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);

    expect(fake, "ACL SETUSER app on >hush ~app:* +@all -@dangerous", "+OK\r\n");
    fake_open(fake, 2, LISTENER_STANDALONE);
    expect_of(fake, 2, "AUTH app hush", "+OK\r\n");
    return fake;
}

TEST(commands_that_change_much_are_logged_with_their_outcome)
{
    static const char *const COMMANDS[] = {"FLUSHALL",
                                           "ACL LOG RESET",
                                           "SLOWLOG RESET",
                                           "CLIENT UNPAUSE",
                                           "RF.BULKLOAD",
                                           "CONFIG RESETSTAT",
                                           "CONFIG SET loglevel warning"};
    struct fake *fake = fake_ready(LISTENER_STANDALONE);

    for (size_t i = 0; i < ARRAY_COUNT(COMMANDS); i++) {
        expect_lines(fake, 1, COMMANDS[i],
                     arena_printf(&fake->kept, BY_DEFAULT "%s -> OK\n", COMMANDS[i]));
    }
    expect_lines(fake, 1, "SET k v\r\nACL LOG\r\nCONFIG GET port\r\nRF.PAUSE PLAN\r\nROLE", "");
    expect_lines(fake, 1, "CLIENT REPLY SKIP\r\nFLUSHDB x",
                 BY_DEFAULT "FLUSHDB x -> ERR syntax error\n");
    expect_lines(fake, 1, "RF.WITH W 3 FLUSHDB", BY_DEFAULT "FLUSHDB -> OK\n");
    fake_free(fake);
}
END_TEST

TEST(the_outcome_is_logged_after_the_client_has_left)
{
    static const char *const REQUESTS[] = {"FUNCTION FLUSH",
                                           "MULTI\r\nSET k v\r\nFUNCTION FLUSH\r\nEXEC"};

    for (size_t i = 0; i < 2 * ARRAY_COUNT(REQUESTS); i++) {
        struct fake *fake = fake_ready(LISTENER_STANDALONE);
        fake->later = true;
        fake->txn_outcome = i % 2 == 0 ? OUTCOME_DONE : OUTCOME_UNCERTAIN;
        expect_lines(fake, 1, REQUESTS[i / 2], BY_DEFAULT "FUNCTION FLUSH\n");
        fake_open(fake, 2, LISTENER_STANDALONE);
        (void)fake_ask(fake, 2, "CLIENT KILL TYPE normal");
        (void)take_lines(fake);
        fake_answer_all(fake);
        fake->now.ns += 60ULL * 1000000000; /* The reply waits for the copies of other nodes. */
        timers_run(fake->clients->timers, fake->now);
        ck_assert_ptr_nonnull(
            strstr(take_lines(fake), i % 2 == 0 ? BY_DEFAULT "FUNCTION FLUSH -> OK\n"
                                                : BY_DEFAULT "FUNCTION FLUSH -> UNCERTAIN\n"));
        fake_free(fake);
    }
}
END_TEST

TEST(refusals_are_logged_without_keys)
{
    struct fake *fake = fake_with_app();

    expect_lines(fake, 2, "SWAPDB 0 1",
                 BY_APP
                 "SWAPDB 0 1 -> NOPERM User app has no permissions to run the 'swapdb' command\n");
    expect_lines(fake, 2, "GET private", BY_APP "get -> NOPERM No permissions to access a key\n");
    expect_lines(fake, 2, "EVAL \"redis.pcall('flushall')\" 0",
                 BY_APP "flushall (in a script) -> NOPERM\n");
    fake_ask(fake, 1, "ACL SETUSER default >secret");
    expect_lines(fake, 2, "MULTI\r\nSCRIPT FLUSH\r\nEXEC", BY_APP "SCRIPT FLUSH -> NOPERM\n");
    fake_free(fake);
}
END_TEST

TEST(no_line_has_a_password)
{
    static const char *const REQUESTS[] = {"ACL SETUSER eve on >hush",
                                           "ACL SETUSER eve hush",
                                           "ACL SETUSER eve <hush2",
                                           "ACL SETUSER \"eve >hush\"",
                                           "ACL SETUSER >hush",
                                           "CONFIG SET masterauth hush",
                                           "CONFIG SET requirepas hush",
                                           "CONFIG SET requirepass my hush x",
                                           "CONFIG SET requirepass=hush",
                                           "AUTH hush app",
                                           "AUTH app hush2",
                                           "HELLO 2 AUTH app hush2",
                                           "RF.JOIN n9 PROOF hush",
                                           "FUNCTION LOAD \"#!lua name=l\\nhush\""};

    for (uint64_t client = 1; client <= 2; client++) {
        for (size_t i = 0; i < ARRAY_COUNT(REQUESTS); i++) {
            struct fake *fake = fake_with_app();
            (void)take_lines(fake);
            (void)fake_ask(fake, client, REQUESTS[i]);
            const char *lines = take_lines(fake);
            ck_assert_msg(strstr(lines, " -> ") != NULL && strstr(lines, "hush") == NULL, "%s: %s",
                          REQUESTS[i], lines);
            fake_free(fake);
        }
    }
}
END_TEST

TEST(arguments_can_neither_forge_a_line_nor_push_a_rule_out_of_it)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);

    expect_lines(fake, 1, "ACL DELUSER \"a\\nb\" -> OK",
                 BY_DEFAULT "ACL DELUSER a\\x0ab -\\x3e OK -> OK\n");
    expect(fake, arena_printf(&fake->kept, "ACL SETUSER eve \"(~%03000d +@all)\"", 0), "+OK\r\n");
    const char *lines = take_lines(fake);
    ck_assert_ptr_nonnull(strstr(lines, "+@all) -> OK\n"));
    for (; *lines != '\0'; lines += strcspn(lines, "\n") + 1) {
        ck_assert_uint_lt(strcspn(lines, "\n"), 1000);
    }
    fake_free(fake);
}
END_TEST

TEST(a_flood_of_failures_is_counted_and_hides_nothing_else)
{
    struct fake *fake = fake_with_app();

    (void)take_lines(fake);
    for (unsigned i = 0; i < 1000; i++) {
        (void)fake_ask(fake, 2, "GET private");
    }
    for (unsigned i = 0; i < 100; i++) {
        clients_on_open(fake->clients, fake->now, 3 + i, LISTENER_STANDALONE,
                        arena_printf(&fake->kept, "10.0.0.%u:1", i));
        (void)fake_ask(fake, 3 + i, "AUTH app wrong");
    }
    (void)fake_ask(fake, 2, "FLUSHALL");
    const char *lines = take_lines(fake);
    ck_assert_uint_eq(count_of(lines, "get -> NOPERM"), 10);
    ck_assert_uint_eq(count_of(lines, "WRONGPASS"), 32);
    ck_assert_uint_eq(count_of(lines, "FLUSHALL -> NOPERM"), 1);
    fake->now.ns += 1000000000;
    timers_run(fake->clients->timers, fake->now);
    ck_assert_str_eq(
        take_lines(fake),
        "audit: other users and addresses: 68 more failed logins and commands without a login\n"
        "audit: user app at 127.0.0.1: 990 more refusals by ACL\n");
    fake_free(fake);
}
END_TEST

/* Run `command` 100 times in a transaction of `client`, and return the lines of that second. */
static const char *lines_of_transaction(struct fake *fake, uint64_t client, const char *command)
{
    (void)take_lines(fake);
    (void)fake_ask(fake, client, "MULTI");
    for (unsigned i = 0; i < 100; i++) {
        expect_of(fake, client, command, "+QUEUED\r\n");
    }
    (void)fake_ask(fake, client, "EXEC");
    fake->now.ns += 60ULL * 1000000000;
    timers_run(fake->clients->timers, fake->now);
    fake->now.ns += 1000000000;
    timers_run(fake->clients->timers, fake->now);
    return take_lines(fake);
}

TEST(a_restricted_user_gets_few_lines_whether_its_commands_fail_or_succeed)
{
    struct fake *fake = fake_with_app();

    const char *lines = lines_of_transaction(fake, 2, "FUNCTION LOAD x");
    ck_assert_uint_eq(count_of(lines, "FUNCTION LOAD x\n"), 10);
    ck_assert_uint_eq(count_of(lines, "FUNCTION LOAD x -> ERR"), 20);
    ck_assert_ptr_nonnull(strstr(lines, "user app at 127.0.0.1: 80 more failed or refused"));
    lines = lines_of_transaction(fake, 2, "FUNCTION FLUSH");
    ck_assert_uint_eq(count_of(lines, "FUNCTION FLUSH -> OK"), 20);
    ck_assert_ptr_nonnull(strstr(lines, "user app, function|flush: 80 more successful commands"));
    fake_free(fake);
}
END_TEST

TEST(no_successful_flush_or_admin_command_is_omitted)
{
    struct fake *fake = fake_with_app();

    (void)take_lines(fake);
    for (unsigned i = 0; i < 100; i++) {
        (void)fake_ask(fake, 1, "FLUSHDB x\r\nFLUSHDB\r\nSLOWLOG RESET");
    }
    const char *lines = take_lines(fake);
    ck_assert_uint_eq(count_of(lines, "FLUSHDB x -> ERR"), 10);
    ck_assert_uint_eq(count_of(lines, "FLUSHDB -> OK"), 100);
    ck_assert_uint_eq(count_of(lines, "SLOWLOG RESET -> OK"), 100);
    fake_free(fake);
}
END_TEST

UNIT_MAIN(a_restricted_user_gets_few_lines_whether_its_commands_fail_or_succeed,
          no_successful_flush_or_admin_command_is_omitted,
          commands_that_change_much_are_logged_with_their_outcome,
          the_outcome_is_logged_after_the_client_has_left, refusals_are_logged_without_keys,
          no_line_has_a_password, arguments_can_neither_forge_a_line_nor_push_a_rule_out_of_it,
          a_flood_of_failures_is_counted_and_hides_nothing_else)
