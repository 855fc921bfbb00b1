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

TEST(a_command_whose_parts_all_complete_in_one_step_yields)
{
    enum { COUNT = 20000 };
    struct fake *fake = fake_ready_quorum(LISTENER_STANDALONE);

    fake->later = true;
    ck_assert_str_eq(ask_repeated(fake, 1, "EXISTS", " k", COUNT, ""), "");
    fake_answer_all(fake);
    ck_assert_uint_lt(fake->started, COUNT / 2);
    for (unsigned turn = 0; turn < 3; turn++) {
        fake->now.ns++;
        timers_run(fake->clients->timers, fake->now);
        fake_answer_all(fake);
    }
    ck_assert_str_eq(fake_read(fake, 1), ":0\r\n");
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

/* ---- Long requests ---- */

/* Run the timers that are due at once, each time as a new step. Return the number of steps, and
 * check that none of them has done much more than its share of work. */
static unsigned run_steps(struct fake *fake)
{
    unsigned count = 0;

    for (; timers_deadline_ns(fake->clients->timers) <= fake->now.ns + 1; count++) {
        uint64_t work = fake->clients->work;
        fake->now.ns++;
        timers_run(fake->clients->timers, fake->now);
        ck_assert_uint_le(fake->clients->work - work, 2 * (uint64_t)CLIENTS_STEP_WORK);
    }
    return count;
}

/* Make the next step begin with `left` units of work to spare. */
static void begin_step_with(struct fake *fake, uint64_t left)
{
    fake->now.ns++;
    clients_set_now(fake->clients, fake->now);
    clients_charge(fake->clients, CLIENTS_STEP_WORK - left, 0);
}

/* Send a command whose words are `name`, and the numbers below `count` modulo `distinct_count`. */
static void send_numbers(struct fake *fake, uint64_t client, const char *name, unsigned count,
                         unsigned distinct_count)
{
    struct buf request;

    buf_init(&request, SIZE_MAX);
    buf_printf(&request, "*%u\r\n$%zu\r\n%s\r\n", count + 1, strlen(name), name);
    for (unsigned i = 0; i < count; i++) {
        buf_printf(&request, "$7\r\n%07u\r\n", i % distinct_count);
    }
    fake_send_bytes(fake, client, buf_bytes(&request));
    buf_release(&request);
}

TEST(a_command_has_at_most_two_million_arguments)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);

    fake->options.txn_keys_max = 1000;
    send_numbers(fake, 1, "EXISTS", 2001000, 2000);
    expect_error(fake_read(fake, 1), "at most 2001000 arguments");
    send_numbers(fake, 1, "EXISTS", 2000999, 2000000);
    (void)run_steps(fake);
    const char *reply = fake_read(fake, 1);
    expect_error(reply, "txn-max-keys");
    ck_assert_ptr_null(strstr(reply, "arguments"));
    fake_free(fake);
}
END_TEST

TEST(too_many_keys_are_refused_before_all_are_read)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);

    fake->options.txn_keys_max = 1000;
    send_numbers(fake, 1, "EXISTS", 25000, 25000);
    expect_error(fake_read(fake, 1), "txn-max-keys");
    ck_assert_uint_eq(fake->transactions, 0);
    ck_assert_uint_le(fake->clients->work, 100000);
    send_numbers(fake, 1, "EXISTS", 25000, 1000); /* Only distinct keys count. */
    ck_assert_str_eq(fake_read(fake, 1), ":0\r\n");
    fake_free(fake);
}
END_TEST

TEST(keys_that_exceed_the_budget_are_refused_before_they_are_copied)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);

    fake->options.clients_max_bytes = 4 << 20;
    send_numbers(fake, 1, "EXISTS", 50000, 1);
    expect_error(fake_read(fake, 1), "three quarters of maxmemory-clients");
    ck_assert_uint_eq(fake->clients->work, 0);
    send_numbers(fake, 1, "EXISTS", 25000, 25000);
    expect_error(fake_read(fake, 1), "three quarters of maxmemory-clients");
    ck_assert_uint_eq(fake->transactions, 0);
    send_numbers(fake, 1, "EXISTS", 25000, 1000);
    ck_assert_str_eq(fake_read(fake, 1), ":0\r\n");
    ck_assert_uint_eq(fake->budget.claimed, 0);
    fake_free(fake);
}
END_TEST

TEST(a_long_list_of_keys_is_read_in_slices)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);

    expect(fake, "SET 0000007 v", "+OK\r\n");
    fake->transactions = 0;
    send_numbers(fake, 1, "EXISTS", 200000, 100);
    ck_assert_uint_eq(fake->transactions, 0);
    ck_assert_uint_ge(run_steps(fake), 2);
    ck_assert_str_eq(fake_read(fake, 1), ":2000\r\n");
    fake_free(fake);
}
END_TEST

TEST(a_read_of_many_members_in_a_quorum_database_runs_in_slices)
{
    enum { COUNT = 400000 };
    struct fake *fake = fake_ready_quorum(LISTENER_STANDALONE);

    send_numbers(fake, 1, "SMISMEMBER", 1 + COUNT, COUNT);
    ck_assert_uint_eq(fake->of[1].out.size, 0);
    ck_assert_uint_ge(run_steps(fake), 1);
    ck_assert_uint_eq(fake->of[1].out.size, strlen("*400000\r\n") + COUNT * strlen(":0\r\n"));
    fake_free(fake);
}
END_TEST

/* Return a node on which the user `app` of client 2 has queued two writes. */
static struct fake *fake_with_queue(void)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);

    expect(fake, "ACL SETUSER app on nopass +@all ~a ~b", "+OK\r\n");
    fake_open(fake, 2, LISTENER_STANDALONE);
    expect_of(fake, 2, "AUTH app x", "+OK\r\n");
    expect_of(fake, 2, "MULTI", "+OK\r\n");
    expect_of(fake, 2, "INCR a", "+QUEUED\r\n");
    expect_of(fake, 2, "INCR b", "+QUEUED\r\n");
    begin_step_with(fake, 0);
    expect_of(fake, 2, "EXEC", "");
    return fake;
}

TEST(exec_checks_its_queue_in_slices)
{
    struct fake *fake = fake_with_queue();

    run_steps(fake);
    ck_assert_str_eq(fake_read(fake, 2), "*2\r\n:1\r\n:1\r\n");
    fake_free(fake);
}
END_TEST

TEST(exec_checks_its_queue_again_if_the_user_changes_between_slices)
{
    struct fake *fake = fake_with_queue();

    expect(fake, "ACL SETUSER app resetkeys ~b", "+OK\r\n");
    run_steps(fake);
    expect_error(fake_read(fake, 2), "NOPERM");
    expect(fake, "EXISTS a b", ":0\r\n");
    fake_free(fake);
}
END_TEST

TEST(a_reply_above_the_output_limit_becomes_an_error)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);

    fake->options.client_output_max_bytes = 10000;
    ck_assert_uint_eq(strlen(ask_repeated(fake, 1, "ECHO ", "x", 9991, "")), 10000);
    expect_error(ask_repeated(fake, 1, "ECHO ", "x", 9992, ""), "client-output-max-bytes");
    ask_repeated(fake, 1, "SET k ", "x", 9992, "");
    expect_error(fake_ask(fake, 1, "GET k"), "client-output-max-bytes");
    expect(fake, "MULTI", "+OK\r\n");
    expect(fake, "INCR n", "+QUEUED\r\n");
    for (unsigned i = 0; i < 3; i++) {
        ask_repeated(fake, 1, "ECHO ", "x", 4000, "");
    }
    expect_error(fake_ask(fake, 1, "EXEC"), "has taken effect");
    expect(fake, "GET n", "$1\r\n1\r\n");
    fake_free(fake);
}
END_TEST

/* ---- Messages and monitors ---- */

#define MESSAGE(channel_size, channel, text)                                                       \
    "*3\r\n$7\r\nmessage\r\n$" #channel_size "\r\n" channel "\r\n$1\r\n" text "\r\n"

TEST(the_messages_of_a_transaction_are_published_in_slices_and_keep_their_place)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);

    fake_open(fake, 2, LISTENER_STANDALONE);
    fake_open(fake, 3, LISTENER_STANDALONE);
    fake_ask(fake, 2, "SUBSCRIBE c");
    fake_send(fake, 1, "MULTI\r\nPUBLISH c 1\r\nINCR n\r\nPUBLISH none 2\r\nPUBLISH c 3\r\n");
    begin_step_with(fake, 0);
    expect(fake, "EXEC", "");
    expect_of(fake, 3, "PUBLISH c 4", "");
    ck_assert_uint_eq(fake->published, 0);
    run_steps(fake);
    ck_assert_str_eq(fake_read(fake, 1), "*4\r\n:1\r\n:1\r\n:0\r\n:1\r\n");
    ck_assert_str_eq(fake_read(fake, 3), ":1\r\n");
    ck_assert_str_eq(fake_read(fake, 2),
                     MESSAGE(1, "c", "1") MESSAGE(1, "c", "3") MESSAGE(1, "c", "4"));
    fake_free(fake);
}
END_TEST

TEST(a_write_with_few_events_does_not_wait_for_them)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    unsigned count = 0;

    fake->options.notify_events = NOTIFY_KEYEVENT | NOTIFY_STRING;
    begin_step_with(fake, 0);
    while (strlen(fake_ask(fake, 1, count % 2 == 0 ? "SET k 1" : "INCR k")) > 0) {
        ck_assert_uint_lt(++count, 10000);
    }
    ck_assert_uint_gt(count, 1000); /* The outbox is full. */
    ck_assert_uint_eq(fake->published, 0);
    run_steps(fake);
    ck_assert_uint_gt(strlen(fake_read(fake, 1)), 0);
    ck_assert_uint_eq(fake->published, count + 1);
    fake_free(fake);
}
END_TEST

TEST(a_script_with_many_messages_and_subscribers_takes_many_steps)
{
    enum { SUBSCRIBERS = 100, MESSAGES = 3000 };
    struct fake *fake = fake_ready(LISTENER_STANDALONE);

    for (uint64_t i = 2; i < 2 + SUBSCRIBERS; i++) {
        fake_open(fake, i, LISTENER_STANDALONE);
        fake_ask(fake, i, "SUBSCRIBE c");
    }
    expect(fake, "EVAL \"for i = 1, 3000 do redis.call('PUBLISH', 'c', 'm') end return 1\" 0", "");
    ck_assert_uint_lt(fake->pushed, SUBSCRIBERS * MESSAGES / 3);
    ck_assert_uint_ge(run_steps(fake), 3);
    ck_assert_str_eq(fake_read(fake, 1), ":1\r\n");
    ck_assert_uint_eq(fake->pushed, (uint64_t)SUBSCRIBERS * MESSAGES);
    fake_free(fake);
}
END_TEST

TEST(a_late_message_disconnects_only_those_that_make_it_expensive)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    struct publication message = {.channel = BYTES_LITERAL("c"), .message = BYTES_LITERAL("m")};

    fake_open(fake, 2, LISTENER_STANDALONE);
    fake_ask(fake, 1, "SUBSCRIBE c");
    send_numbers(fake, 2, "PSUBSCRIBE", 5000, 5000);
    clients_on_published(fake->clients, fake->now, &message);
    ck_assert(!fake->of[2].closed);
    message.is_late = true;
    clients_on_published(fake->clients, fake->now, &message);
    ck_assert(fake->of[2].closed);
    ck_assert_str_eq(fake_read(fake, 1), MESSAGE(1, "c", "m") MESSAGE(1, "c", "m"));
    fake_free(fake);
}
END_TEST

TEST(a_long_late_message_keeps_the_subscribers_of_a_few_patterns)
{
    static uint8_t text[20000];
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    const struct publication message = {
        .channel = BYTES_LITERAL("c"), .message = {text, sizeof(text)}, .is_late = true};

    fake_open(fake, 2, LISTENER_STANDALONE);
    fake_ask(fake, 1, "SUBSCRIBE c");
    fake_ask(fake, 2, "PSUBSCRIBE other*");
    clients_on_published(fake->clients, fake->now, &message);
    ck_assert(!fake->of[2].closed);
    ck_assert_uint_gt(fake->of[1].out.size, sizeof(text));
    fake_free(fake);
}
END_TEST

static void expect_end(struct fake *fake, uint64_t client, const char *end)
{
    struct buf *out = &fake->of[client].out;

    ck_assert_uint_ge(out->size, strlen(end));
    ck_assert_mem_eq(out->data + out->size - strlen(end), end, strlen(end));
    buf_clear(out);
}

TEST(many_subscriptions_are_changed_in_slices)
{
    enum { COUNT = 60000 };
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    const struct pubsub *pubsub = fake->clients->pubsub;

    fake_open(fake, 2, LISTENER_STANDALONE);
    send_numbers(fake, 2, "PSUBSCRIBE", COUNT, COUNT);
    fake_send(fake, 2, "PING\r\n");
    send_numbers(fake, 1, "PSUBSCRIBE", COUNT,
                 COUNT); /* The first command has reserved its room. */
    expect_error(fake_read(fake, 1), "at most 100000 subscribed patterns");
    ck_assert_uint_ge(run_steps(fake), 3);
    expect_end(fake, 2, "0059999\r\n:60000\r\n*2\r\n$4\r\npong\r\n$0\r\n\r\n");
    ck_assert_uint_eq(pubsub->reserved_bytes + pubsub->reserved_patterns, 0);
    fake_send(fake, 2, "PUNSUBSCRIBE\r\n");
    ck_assert_uint_ge(run_steps(fake), 3);
    expect_end(fake, 2, "0059999\r\n:0\r\n");

    send_numbers(fake, 2, "SUBSCRIBE", COUNT, COUNT);
    run_steps(fake);
    clients_on_closed(fake->clients, fake->now, 2);
    ck_assert_uint_gt(pubsub->bytes, 0);
    fake_send(fake, 1, "PUBLISH 0059999 m\r\n");
    ck_assert_uint_ge(run_steps(fake), 2);
    ck_assert_str_eq(fake_read(fake, 1), ":0\r\n");
    ck_assert_uint_eq(pubsub->bytes, 0);
    fake_free(fake);
}
END_TEST

/* Return a node on which the user `app` of client 2 has begun a SUBSCRIBE that ends with 0059999.
 */
static struct fake *fake_with_long_subscribe(void)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);

    expect(fake, "ACL SETUSER app on nopass +@all allchannels", "+OK\r\n");
    fake_open(fake, 2, LISTENER_STANDALONE);
    expect_of(fake, 2, "AUTH app x", "+OK\r\n");
    send_numbers(fake, 2, "SUBSCRIBE", 60000, 60000);
    return fake;
}

TEST(a_long_subscribe_ends_if_its_user_loses_a_remaining_channel)
{
    struct fake *fake = fake_with_long_subscribe();

    expect(fake, "ACL SETUSER app resetchannels &00*", "+OK\r\n");
    ck_assert(!fake->of[2].closed);
    expect(fake, "ACL SETUSER app resetchannels &00[0-4]*", "+OK\r\n");
    ck_assert(fake->of[2].closed);
    run_steps(fake);
    expect(fake, "PUBLISH 0059999 m", ":0\r\n");
    fake_free(fake);
}
END_TEST

TEST(a_long_command_leaves_the_messages_of_others_their_slice)
{
    struct fake *fake = fake_with_long_subscribe();

    begin_step_with(fake, 0);
    expect(fake, "EVAL \"for i = 1, 1000 do redis.call('PUBLISH', 'c', 'm') end return 1\" 0", "");
    fake->now.ns++;
    timers_run(fake->clients->timers, fake->now);
    ck_assert_uint_gt(fake->clients->pubsub->reserved_bytes, 0);
    ck_assert_str_eq(fake_read(fake, 1), ":1\r\n");
    fake_free(fake);
}
END_TEST

TEST(a_long_unsubscribe_reads_its_names_from_the_request)
{
    enum { COUNT = 30000 };
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    struct buf request;

    fake_ask(fake, 1, "SUBSCRIBE 7 29999 kept");
    buf_init(&request, SIZE_MAX);
    buf_printf(&request, "*%u\r\n$11\r\nUNSUBSCRIBE\r\n$0\r\n\r\n", COUNT + 2);
    for (unsigned i = 0; i < COUNT; i++) {
        buf_printf(&request, "$%d\r\n%u\r\n", snprintf(NULL, 0, "%u", i), i);
    }
    buf_printf(&request, "PING\r\n");
    /* Only a request that arrives in several reads has a buffer to hand over. */
    fake_send_bytes(fake, 1, (struct bytes){request.data, 100});
    fake_send_bytes(fake, 1, (struct bytes){request.data + 100, request.size - 100});
    buf_release(&request);
    ck_assert_uint_ge(run_steps(fake), 2);
    expect_end(fake, 1, "$5\r\n29999\r\n:1\r\n*2\r\n$4\r\npong\r\n$0\r\n\r\n");
    fake_free(fake);
}
END_TEST

TEST(a_reset_ends_many_subscriptions_in_slices)
{
    enum { COUNT = 60000 };
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    const struct pubsub *pubsub = fake->clients->pubsub;

    fake_open(fake, 2, LISTENER_STANDALONE);
    send_numbers(fake, 2, "SUBSCRIBE", COUNT, COUNT);
    fake_send(fake, 2, "RESET\r\nPING\r\n");
    run_steps(fake);
    expect_end(fake, 2, ":60000\r\n+RESET\r\n+PONG\r\n");
    ck_assert_uint_eq(pubsub->bytes, 0);

    fake_ask(fake, 2, "HELLO 3");
    send_numbers(fake, 2, "SUBSCRIBE", COUNT, COUNT);
    run_steps(fake);
    expect_end(fake, 2, ":60000\r\n");
    fake_send(fake, 2, "CLIENT REPLY OFF\r\nMULTI\r\nRESET\r\nPING\r\n");
    ck_assert_uint_gt(pubsub->bytes, 0);
    ck_assert_uint_ge(run_steps(fake), 2);
    ck_assert_str_eq(fake_read(fake, 2), "+RESET\r\n+PONG\r\n");
    ck_assert_uint_eq(pubsub->bytes, 0);

    send_numbers(fake, 2, "SUBSCRIBE", COUNT, COUNT);
    run_steps(fake);
    fake_send(fake, 2, "RESET\r\n");
    clients_on_closed(fake->clients, fake->now, 2);
    run_steps(fake);
    ck_assert_uint_eq(pubsub->bytes, 0);
    fake_free(fake);
}
END_TEST

TEST(many_subscribers_share_a_long_message)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);

    for (uint64_t i = 2; i < 20; i++) {
        fake_open(fake, i, LISTENER_STANDALONE);
        fake_ask(fake, i, i == 2 ? "HELLO 3" : "PING");
        fake_ask(fake, i, "SUBSCRIBE c");
    }
    ck_assert_str_eq(ask_repeated(fake, 1, "PUBLISH c ", "m", 50000, ""), ":18\r\n");
    ck_assert_uint_lt(fake->kept.used, 1000);
    for (uint64_t i = 2; i < 20; i++) {
        const char *head = "3\r\n$7\r\nmessage\r\n$1\r\nc\r\n$50000\r\n";
        const char *text = fake_read(fake, i);
        ck_assert_int_eq(text[0], i == 2 ? '>' : '*');
        ck_assert_mem_eq(text + 1, head, strlen(head));
        ck_assert_str_eq(text + 1 + strlen(head) + 49999, "m\r\n");
    }
    fake_free(fake);
}
END_TEST

TEST(the_lines_of_a_monitored_script_are_produced_in_slices)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);

    fake_open(fake, 2, LISTENER_STANDALONE);
    expect_of(fake, 2, "MONITOR", "+OK\r\n");
    expect(fake,
           "EVAL \"for i = 1, 12 do redis.call('SET', 'k', string.rep('\\\\200', 500000)) end "
           "return 1\" 0",
           "");
    ck_assert_uint_ge(run_steps(fake), 2);
    ck_assert_str_eq(fake_read(fake, 1), ":1\r\n");
    ck_assert_uint_eq(fake->of[2].out.size / (500000 * strlen("\\xc8")), 12);
    fake_free(fake);
}
END_TEST

UNIT_MAIN(a_command_whose_parts_all_complete_in_one_step_yields,
          a_read_of_many_members_in_a_quorum_database_runs_in_slices,
          many_subscriptions_are_changed_in_slices, a_command_has_at_most_two_million_arguments,
          too_many_keys_are_refused_before_all_are_read,
          keys_that_exceed_the_budget_are_refused_before_they_are_copied,
          a_long_list_of_keys_is_read_in_slices, exec_checks_its_queue_in_slices,
          exec_checks_its_queue_again_if_the_user_changes_between_slices,
          a_reply_above_the_output_limit_becomes_an_error,
          the_messages_of_a_transaction_are_published_in_slices_and_keep_their_place,
          a_write_with_few_events_does_not_wait_for_them,
          a_script_with_many_messages_and_subscribers_takes_many_steps,
          a_late_message_disconnects_only_those_that_make_it_expensive,
          a_long_late_message_keeps_the_subscribers_of_a_few_patterns,
          a_long_subscribe_ends_if_its_user_loses_a_remaining_channel,
          a_long_command_leaves_the_messages_of_others_their_slice,
          a_long_unsubscribe_reads_its_names_from_the_request,
          a_reset_ends_many_subscriptions_in_slices, many_subscribers_share_a_long_message,
          the_lines_of_a_monitored_script_are_produced_in_slices,
          an_expensive_pattern_disconnects_only_its_subscriber,
          many_patterns_share_the_budget_of_a_message, a_burst_of_messages_shares_a_budget,
          commands_refuse_an_expensive_pattern, acl_rules_and_checks_are_bounded,
          a_command_of_many_keys_yields, monitor_truncates_a_long_command,
          time_on_the_loop_is_counted, a_slow_pipeline_yields_between_commands,
          randomkey_samples_a_slot_that_holds_all_keys)
