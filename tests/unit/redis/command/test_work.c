/* tests/unit/redis/command/test_work.c - every command does bounded work on the loop, or yields. */
#include "base/glob.h"
#include "redis/command/data/fanout.h"
#include "redis/pubsub/pubsub.h"
#include "tests/lib/fakes/clients_fake.h"

/* Send `head`, `count` copies of `part`, and `tail` as one inline command. Return the reply. */
static const char *ask_repeated(struct fake *fake, uint64_t client, const char *head,
                                const char *part, unsigned count, const char *tail)
{
    struct buf line;

    buf_init(&line, RESP_LINE_MAX);
    buf_put_bytes(&line, bytes_of(head));
    for (unsigned i = 0; i < count; i++) {
        buf_put_bytes(&line, bytes_of(part));
    }
    buf_put_bytes(&line, bytes_of(tail));
    buf_put_u8(&line, 0);
    const char *reply = fake_ask(fake, client, (const char *)line.data);
    buf_release(&line);
    return reply;
}

static void expect_error(const char *reply, const char *part)
{
    ck_assert_msg(reply[0] == '-' && strstr(reply, part) != NULL, "%.200s", reply);
}

TEST(an_expensive_pattern_disconnects_only_its_subscriber)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);

    fake_open(fake, 2, LISTENER_STANDALONE);
    fake_open(fake, 3, LISTENER_STANDALONE);
    ask_repeated(fake, 2, "PSUBSCRIBE *", "a", 20000, "b");
    fake_ask(fake, 3, "PSUBSCRIBE *z");
    ck_assert_str_eq(ask_repeated(fake, 1, "PUBLISH ", "a", 40000, "z hello"), ":1\r\n");
    ck_assert(fake->of[2].closed);
    ck_assert(!fake->of[3].closed);
    ck_assert_uint_le(fake->clients->pubsub->spent_steps, GLOB_STEPS);
    fake_free(fake);
}
END_TEST

TEST(many_patterns_share_the_budget_of_a_message)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    char line[64];

    fake_open(fake, 2, LISTENER_STANDALONE);
    for (unsigned i = 0; i < PUBSUB_PATTERNS_MAX; i++) {
        snprintf(line, sizeof(line), "PSUBSCRIBE *%u", i);
        fake_ask(fake, 2, line);
    }
    expect_error(fake_ask(fake, 2, "PSUBSCRIBE more"), "at most 100000 subscribed patterns");
    expect(fake, "PUBLISH news:7 hello", ":1\r\n");
    ck_assert(!fake->of[2].closed);
    fake->now.ns++;
    ask_repeated(fake, 1, "PUBLISH ", "a", 40000, " hello");
    ck_assert(fake->of[2].closed);
    ck_assert_uint_le(fake->clients->pubsub->spent_steps, GLOB_STEPS);
    fake_free(fake);
}
END_TEST

TEST(a_burst_of_messages_shares_a_budget)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    char channel[2001] = "";
    const struct publication publication = {.channel = bytes_of(memset(channel, 'a', 2000))};

    fake_open(fake, 2, LISTENER_STANDALONE);
    ask_repeated(fake, 2, "PSUBSCRIBE *", "a", 1000, "b"); /* A million steps per message. */
    for (unsigned i = 0; i < 150; i++) {
        fake->now.ns += 10000000;
        clients_on_published(fake->clients, fake->now, &publication);
    }
    ck_assert(!fake->of[2].closed);
    for (unsigned i = 0; i < 150; i++) {
        fake->now.ns += 1000;
        clients_on_published(fake->clients, fake->now, &publication);
    }
    ck_assert(fake->of[2].closed);
    fake_free(fake);
}
END_TEST

TEST(commands_refuse_an_expensive_pattern)
{
    static const char *const COMMANDS_WITH_PATTERN[] = {"KEYS *", "SCAN 0 MATCH *",
                                                        "PUBSUB CHANNELS *", "CONFIG GET *",
                                                        "COMMAND LIST FILTERBY PATTERN *"};
    struct fake *fake = fake_ready(LISTENER_STANDALONE);

    fake_open(fake, 2, LISTENER_STANDALONE);
    ask_repeated(fake, 2, "SUBSCRIBE ", "a", 40000, "");
    ask_repeated(fake, 1, "SET ", "a", 40000, " v");
    for (size_t i = 0; i < ARRAY_COUNT(COMMANDS_WITH_PATTERN); i++) {
        expect_error(ask_repeated(fake, 1, COMMANDS_WITH_PATTERN[i], "a", 20000, "b"),
                     "would block the node");
    }
    fake_free(fake);
}
END_TEST

TEST(acl_rules_and_checks_are_bounded)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);

    expect_error(ask_repeated(fake, 1, "ACL SETUSER u", " +@read", 2000, ""), "at most 1024 rules");
    expect_error(ask_repeated(fake, 1, "ACL SETUSER u \"(", "+@read ", 2000, ")\""),
                 "at most 1024 rules");
    expect_error(ask_repeated(fake, 1, "ACL DELUSER", " u", 2000, ""), "at most 1024 arguments");
    ask_repeated(fake, 1, "ACL SETUSER u on nopass +get ~*", "a", 20000, "b");
    expect(fake, "AUTH u x", "+OK\r\n");
    expect_error(ask_repeated(fake, 1, "GET ", "a", 40000, ""), "would block the node");
    fake_free(fake);
}
END_TEST

TEST(a_command_of_many_keys_yields)
{
    struct fake *fake = fake_ready_quorum(LISTENER_STANDALONE);

    expect(fake, "SET k v", "+OK\r\n");
    fake->started = 0;
    ck_assert_str_eq(ask_repeated(fake, 1, "EXISTS", " k", 3000, ""), "");
    for (unsigned turn = 1; turn <= 2; turn++) {
        ck_assert_uint_eq(fake->started, turn * FANOUT_SLICE);
        fake->now.ns = timers_deadline_ns(fake->clients->timers);
        timers_run(fake->clients->timers, fake->now);
    }
    ck_assert_str_eq(fake_read(fake, 1), ":3000\r\n");
    fake_free(fake);
}
END_TEST

TEST(monitor_truncates_a_long_command)
{
    static char value[2 * 1024 * 1024 + 3];
    struct fake *fake = fake_ready(LISTENER_STANDALONE);

    fake_open(fake, 2, LISTENER_STANDALONE);
    expect_of(fake, 2, "MONITOR", "+OK\r\n");
    memset(value, 'v', sizeof(value) - 3);
    memcpy(value + sizeof(value) - 3, "\r\n", 3);
    fake_send(fake, 1, "*2\r\n$4\r\nECHO\r\n$2097152\r\n");
    fake_send(fake, 1, value);
    ck_assert_uint_gt(fake->of[2].out.size, 1024 * 1024);
    ck_assert_uint_lt(fake->of[2].out.size, 1024 * 1024 + 100);
    fake_free(fake);
}
END_TEST

/* A clock that advances by 20 ms whenever it is read, while the time of events stands still. */
static uint64_t slow_clock_ns(void)
{
    static uint64_t ns;

    return ns += 20000000;
}

static struct fake *fake_with_slow_clock(void)
{
    struct fake *fake = fake_new(1);

    fake->clock_ns = slow_clock_ns;
    fake_start(fake);
    fake_open(fake, 1, LISTENER_STANDALONE);
    return fake;
}

TEST(time_on_the_loop_is_counted)
{
    struct fake *fake = fake_with_slow_clock();

    expect(fake, "PING", "+PONG\r\n");
    expect(fake, "SLOWLOG LEN", ":1\r\n");
    ck_assert_ptr_nonnull(
        strstr(fake_ask(fake, 1, "INFO commandstats"), "ping:calls=1,usec=20000,"));
    fake_free(fake);
}
END_TEST

TEST(a_slow_pipeline_yields_between_commands)
{
    struct fake *fake = fake_with_slow_clock();

    fake_send(fake, 1, "PING\r\nPING\r\nPING\r\n");
    for (unsigned i = 0; i < 3; i++) {
        ck_assert_str_eq(fake_read(fake, 1), "+PONG\r\n");
        ck_assert((timers_deadline_ns(fake->clients->timers) == 0) == (i < 2));
        timers_run(fake->clients->timers, fake->now);
    }
    fake_free(fake);
}
END_TEST

TEST(randomkey_samples_a_slot_that_holds_all_keys)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    bool seen[1000] = {false};
    unsigned distinct = 0;
    char line[64];

    for (unsigned i = 0; i < ARRAY_COUNT(seen); i++) {
        snprintf(line, sizeof(line), "SET {tag}%u v", i);
        expect(fake, line, "+OK\r\n");
    }
    for (unsigned i = 0; i < 300; i++) {
        unsigned long key = strtoul(strchr(fake_ask(fake, 1, "RANDOMKEY"), '}') + 1, NULL, 10);
        distinct += !seen[key];
        seen[key] = true;
    }
    ck_assert_uint_gt(distinct, 220); /* A uniform choice gives 259 on average. */
    fake_free(fake);
}
END_TEST

UNIT_MAIN(an_expensive_pattern_disconnects_only_its_subscriber,
          many_patterns_share_the_budget_of_a_message, a_burst_of_messages_shares_a_budget,
          commands_refuse_an_expensive_pattern, acl_rules_and_checks_are_bounded,
          a_command_of_many_keys_yields, monitor_truncates_a_long_command,
          time_on_the_loop_is_counted, a_slow_pipeline_yields_between_commands,
          randomkey_samples_a_slot_that_holds_all_keys)
