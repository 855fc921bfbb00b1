/* Tests of administrative commands that involve time or several connections: CLIENT PAUSE, DEBUG
 * SLEEP, MONITOR, SLOWLOG, LATENCY, slot pushes and ACLs. */
#include "redis/command/admin/help.h"
#include "redis/command/table.h"
#include "redis/info/command_stats.h"
#include "tests/lib/fakes/clients_fake.h"
#include "tests/lib/unit.h"

static struct fake *fake_pair(enum listener_mode listener_mode)
{
    struct fake *fake = fake_new(1);
    fake->options.enable_debug_command = DEBUG_COMMAND_YES;
    fake_start(fake);
    fake_open(fake, 1, listener_mode);
    fake_open(fake, 2, listener_mode);
    return fake;
}

static bool starts_with(const char *text, const char *beginning)
{
    return strncmp(text, beginning, strlen(beginning)) == 0;
}

static void pass_ms(struct fake *fake, uint64_t ms)
{
    fake->now.ns += ms * 1000000;
    fake->now.wall_ms += (int64_t)ms;
    if (timers_deadline_ns(fake->clients->timers) <= fake->now.ns) {
        timers_run(fake->clients->timers, fake->now);
    }
}

TEST(help_shows_usage_and_summary_of_each_subcommand)
{
    struct fake *fake = fake_pair(LISTENER_CLUSTER);
    expect_of(fake, 1, "SLOWLOG HELP",
              "*9\r\n+SLOWLOG <subcommand> [argument ...]\r\n"
              "+GET [count]\r\n"
              "+    Returns the newest entries: 10 by default, all for a count of -1.\r\n"
              "+HELP\r\n+    Lists the subcommands.\r\n"
              "+LEN\r\n+    Counts the entries.\r\n"
              "+RESET\r\n+    Discards all entries.\r\n");
    ck_assert_ptr_nonnull(strstr(fake_ask(fake, 1, "DEBUG HELP"), "+SLEEP seconds\r\n"));
    const char *client = fake_ask(fake, 1, "CLIENT HELP");
    ck_assert_ptr_nonnull(strstr(client, "+PAUSE timeout [WRITE|ALL]\r\n"));
    ck_assert_ptr_nonnull(strstr(client, "+REPLY (ON|OFF|SKIP)\r\n"));
    ck_assert_ptr_nonnull(strstr(client, " [PREFIX prefix [PREFIX prefix ...]] "));
    fake_free(fake);
}
END_TEST

TEST(the_references_are_generated_from_the_tables)
{
    static const char *const EXPECTED[] = {
        "\n## Strings\n",
        "\n* `MSET key value [key value ...]`: Writes several keys. (transaction or quorum "
        "write)\n",
        "\n* `DEBUG SLEEP seconds`: ",
        "\n| `weight` | `1` | 0 to 1000 | restart | ",
        "\n| `max-value-bytes` | `64mb` | 1kb to 512mb | one node, up to the value at startup | ",
        "\n`replica-priority`, `slave-priority`,\n",
        "\n`databases`,\n",
    };
    struct buf text;

    buf_init(&text, SIZE_MAX);
    help_command_reference(&COMMAND_TABLE, &text, true /* markdown */);
    help_config_reference(&text);
    buf_put_u8(&text, '\0');
    for (size_t i = 0; i < ARRAY_COUNT(EXPECTED); i++) {
        ck_assert_msg(strstr((const char *)text.data, EXPECTED[i]) != NULL, "%s", EXPECTED[i]);
    }
    buf_release(&text);
}
END_TEST

TEST(main_options_are_listed_first_and_internal_ones_last)
{
    static const char *const IN_ORDER[] = {
        "## Main options",     "| `secret-file` |",          "## Eviction",
        "| `maxmemory` |",     "## Options of one database", "| `db.0.r` |",
        "## Internal options", "## Ignored Redis settings",
    };
    struct buf text;

    buf_init(&text, SIZE_MAX);
    help_config_reference(&text);
    buf_put_u8(&text, '\0');
    const char *previous = (const char *)text.data;
    for (size_t i = 0; i < ARRAY_COUNT(IN_ORDER); i++) {
        const char *found = strstr((const char *)text.data, IN_ORDER[i]);
        ck_assert_msg(found != NULL && found > previous, "%s", IN_ORDER[i]);
        ck_assert_ptr_null(strstr(found + 1, IN_ORDER[i]));
        previous = found;
    }
    buf_release(&text);
}
END_TEST

TEST(client_info_shows_multi_and_readonly)
{
    struct fake *fake = fake_pair(LISTENER_CLUSTER);
    expect_of(fake, 1, "READONLY", "+OK\r\n");
    expect_of(fake, 1, "MULTI", "+OK\r\n");
    const char *all = fake_ask(fake, 2, "CLIENT LIST");
    ck_assert_ptr_nonnull(strstr(all, " flags=xr db=0 sub=0 psub=0 ssub=0 multi=0 "));
    ck_assert_ptr_nonnull(strstr(all, " flags=N db=0 sub=0 psub=0 ssub=0 multi=-1 "));
    fake_free(fake);
}

TEST(a_write_pause_delays_writes_until_it_ends)
{
    struct fake *fake = fake_pair(LISTENER_STANDALONE);
    expect_of(fake, 1, "CLIENT PAUSE 100 WRITE LOCAL", "+OK\r\n");
    expect_of(fake, 2, "GET k", "$-1\r\n");
    expect_of(fake, 2, "SET k v", "");
    expect_of(fake, 2, "GET k", ""); /* The read is queued behind the write. */
    ck_assert_ptr_nonnull(strstr(fake_ask(fake, 1, "INFO clients"), "blocked_clients:1\r\n"));
    const char *all = fake_ask(fake, 1, "CLIENT LIST");
    ck_assert_ptr_nonnull(strstr(all, "flags=N db=0 sub=0 psub=0 ssub=0 multi=-1 qbuf=13 "));
    ck_assert_ptr_nonnull(strstr(all, "flags=b "));
    pass_ms(fake, 99);
    ck_assert_str_eq(fake_read(fake, 2), "");
    pass_ms(fake, 1);
    ck_assert_str_eq(fake_read(fake, 2), "+OK\r\n$1\r\nv\r\n");
    ck_assert_uint_eq(timers_deadline_ns(fake->clients->timers), UINT64_MAX);
    fake_free(fake);
}
END_TEST

TEST(a_full_pause_delays_unpause_and_cannot_be_shortened)
{
    struct fake *fake = fake_pair(LISTENER_STANDALONE);
    expect_of(fake, 1, "CLIENT PAUSE 200 LOCAL", "+OK\r\n");
    expect_of(fake, 1, "CLIENT PAUSE 1 WRITE LOCAL", "");
    ck_assert_ptr_nonnull(
        strstr(fake_ask(fake, 2, "RF.STATUS"), "n1")); /* Exempt from the pause. */
    expect_of(fake, 2, "CLIENT UNPAUSE", "");
    pass_ms(fake, 100);
    ck_assert_str_eq(fake_read(fake, 2), "");
    pass_ms(fake, 100);
    ck_assert_str_eq(fake_read(fake, 2), "+OK\r\n");
    ck_assert_str_eq(fake_read(fake, 1), "+OK\r\n");
    fake_free(fake);
}
END_TEST

TEST(a_pause_whose_deadline_overflows_delays_nothing)
{
    struct fake *fake = fake_pair(LISTENER_STANDALONE);
    expect_of(fake, 1, "CLIENT PAUSE 9223372036854775807", "+OK\r\n");
    expect_of(fake, 2, "PING", "+PONG\r\n");
    fake_free(fake);
}
END_TEST

TEST(shutdown_ends_pauses_and_sleeps)
{
    struct fake *fake = fake_pair(LISTENER_STANDALONE);
    fake_open(fake, 3, LISTENER_STANDALONE);
    expect_of(fake, 3, "DEBUG SLEEP 50", "");
    expect_of(fake, 1, "CLIENT PAUSE 60000 WRITE LOCAL", "+OK\r\n");
    expect_of(fake, 2, "SET k v", "");
    clients_drain(fake->clients, fake->now, true);
    ck_assert_str_eq(fake_read(fake, 2), ""); /* Its connection ends with the process. */
    ck_assert_str_eq(fake_read(fake, 3), "+OK\r\n");
    ck_assert(clients_are_idle(fake->clients));
    fake_free(fake);
}
END_TEST

TEST(sleepers_wake_in_the_order_of_their_times)
{
    struct fake *fake = fake_pair(LISTENER_STANDALONE);
    expect_of(fake, 1, "DEBUG SLEEP 0.5", "");
    expect_of(fake, 2, "DEBUG SLEEP 0.2", "");
    expect_of(fake, 1, "PING", ""); /* Queued behind the sleep. */
    ck_assert_uint_eq(timers_deadline_ns(fake->clients->timers), fake->now.ns + 200000000);
    pass_ms(fake, 200);
    ck_assert_str_eq(fake_read(fake, 2), "+OK\r\n");
    ck_assert_str_eq(fake_read(fake, 1), "");
    clients_on_closed(fake->clients, fake->now, 1); /* The sleeping client disconnects. */
    pass_ms(fake, 300);
    ck_assert(clients_are_idle(fake->clients));
    fake_free(fake);
}
END_TEST

TEST(debug_is_refused_unless_allowed)
{
    static const char REFUSED[] = "-ERR DEBUG command not allowed.";
    struct fake *fake = fake_pair(LISTENER_STANDALONE);
    fake->options.enable_debug_command = DEBUG_COMMAND_NO;
    ck_assert(starts_with(fake_ask(fake, 1, "DEBUG SLEEP 0"), REFUSED));
    fake->options.enable_debug_command = DEBUG_COMMAND_LOCAL;
    expect_of(fake, 1, "DEBUG SLEEP 0", "+OK\r\n"); /* From 127.0.0.1. */
    clients_on_open(fake->clients, fake->now, 3, LISTENER_STANDALONE, "192.0.2.1:50000");
    ck_assert(starts_with(fake_ask(fake, 3, "DEBUG SLEEP 0"), REFUSED));
    fake_free(fake);
}
END_TEST

TEST(a_killed_monitor_receives_nothing_more)
{
    struct fake *fake = fake_pair(LISTENER_STANDALONE);
    expect_of(fake, 2, "MONITOR", "+OK\r\n");
    expect_of(fake, 2, "MONITOR", "");
    expect_of(fake, 1, "SET a \"x y\"", "+OK\r\n");
    ck_assert_str_eq(fake_read(fake, 2),
                     "+1700000000.123000 [0 127.0.0.1:50000] \"SET\" \"a\" \"x y\"\r\n");
    expect_of(fake, 1, "CLIENT KILL ID 2", ":1\r\n");
    ck_assert(fake->of[2].closed);
    expect_of(fake, 1, "PING", "+PONG\r\n");
    fake_free(fake);
}
END_TEST

/* The error text is Redis's, which treats a monitor as a replica. */
TEST(a_monitor_cannot_access_the_keyspace)
{
    static const char *const LINES[] = {"GET a", "SET a b", "DBSIZE", "PUBLISH a b", "FLUSHALL"};
    struct fake *fake = fake_pair(LISTENER_STANDALONE);
    expect_of(fake, 2, "MONITOR", "+OK\r\n");
    for (size_t i = 0; i < ARRAY_COUNT(LINES); i++) {
        expect_of(fake, 2, LINES[i], "-ERR Replica can't interact with the keyspace\r\n");
    }
    expect_of(fake, 2, "RESET", "+RESET\r\n");
    expect_of(fake, 2, "GET a", "$-1\r\n");
    fake_free(fake);
}
END_TEST

TEST(client_reply_suppresses_replies)
{
    struct fake *fake = fake_pair(LISTENER_STANDALONE);
    expect_of(fake, 2, "MONITOR", "+OK\r\n");
    expect_of(fake, 2, "CLIENT REPLY OFF", "");
    expect_of(fake, 1, "GET a", "$-1\r\n");
    ck_assert_str_eq(fake_read(fake, 2), "");
    expect_of(fake, 2, "RESET", "+RESET\r\n");
    expect_of(fake, 2, "CLIENT REPLY SKIP", "");
    expect_of(fake, 2, "RESET", "");
    expect_of(fake, 2, "CLIENT REPLY SKIP", "");
    expect_of(fake, 2, "", ""); /* SKIP also applies to an empty request. */
    expect_of(fake, 2, "PING", "+PONG\r\n");
    fake_free(fake);
}
END_TEST

TEST(slow_and_only_slow_commands_are_kept)
{
    struct fake *fake = fake_pair(LISTENER_STANDALONE);
    fake->options.slowlog_max_len = 2;
    fake->later = true;
    for (unsigned ms = 9; ms <= 12; ms++) {
        char line[64];
        snprintf(line, sizeof(line), "GET k%u", ms);
        expect_of(fake, 1, line, "");
        fake->now.ns += (uint64_t)ms * 1000000;
        fake_answer_all(fake);
        ck_assert_str_eq(fake_read(fake, 1), "$-1\r\n");
    }
    expect_of(fake, 2, "SLOWLOG LEN", ":2\r\n"); /* One was fast, and one was evicted. */
    expect_of(fake, 2, "SLOWLOG GET 1",
              "*1\r\n*6\r\n:2\r\n:1700000000\r\n:12000\r\n*2\r\n$3\r\nGET\r\n$3\r\nk12\r\n"
              "$15\r\n127.0.0.1:50000\r\n$52\r\n"
              "queue_us=12000 replica_us=0 disk_us=0 execution_us=0\r\n");
    fake->options.slowlog_slower_than_us = UINT32_MAX;
    expect_of(fake, 2, "SLOWLOG RESET", "+OK\r\n");
    fake_free(fake);
}
END_TEST

TEST(the_latency_monitor_keeps_the_worst_of_each_second)
{
    struct fake *fake = fake_pair(LISTENER_STANDALONE);
    fake->later = true;
    for (unsigned ms = 100; ms <= 400; ms += 100) {
        expect_of(fake, 1, "SET k v", "");
        fake->now.ns += (uint64_t)ms * 1000000;
        fake->now.wall_ms += ms == 300 ? 1000 : 0;
        fake_answer_all(fake);
        ck_assert_str_eq(fake_read(fake, 1), "+OK\r\n");
        fake->options.latency_threshold_ms = 150;
    }
    expect_of(fake, 2, "LATENCY HISTORY command",
              "*2\r\n*2\r\n:1700000000\r\n:200\r\n*2\r\n:1700000001\r\n:400\r\n");
    expect_of(fake, 2, "LATENCY LATEST",
              "*1\r\n*4\r\n$7\r\ncommand\r\n:1700000001\r\n:400\r\n:400\r\n");
    expect_of(fake, 2, "LATENCY GRAPH command",
              "$159\r\ncommand - high 400 ms, low 200 ms (all time high 400 ms)\n"
              "----------------------------------------"
              "----------------------------------------\n"
              " #\n |\n |\n_|\n  \n10\nss\n\r\n");
    expect_of(fake, 2, "LATENCY RESET fast-command", ":0\r\n");
    expect_of(fake, 2, "LATENCY RESET fast-command command", ":1\r\n");
    expect_of(fake, 2, "LATENCY LATEST", "*0\r\n");
    expect_of(fake, 2, "LATENCY HISTORY command", "*0\r\n");
    fake_free(fake);
}
END_TEST

/* A percentile is at least the exact value from a sorted array, and at most a sixteenth above
 * it. */
TEST(percentiles_are_accurate_to_a_sixteenth)
{
    struct fake *fake = fake_pair(LISTENER_STANDALONE);
    const struct command *get = command_find_full(&fake->clients->index, bytes_of("get"));
    for (uint64_t us = 1; us < (uint64_t)1 << 45; us = us * 9 / 8 + 1) {
        command_stats_reset(fake->clients);
        command_stats_add(fake->clients, get, us, false);
        double reported = (double)histogram_percentile(
            fake->clients->command_stats[command_number(&COMMAND_TABLE, get)].latency, 50);
        if (us < (uint64_t)1 << 39) {
            ck_assert_msg(reported >= (double)us && reported <= (double)us * 17 / 16, "%f %f",
                          reported, (double)us);
        }
    }
    command_stats_reset(fake->clients);
    for (uint64_t us = 1; us <= 1000; us++) {
        command_stats_add(fake->clients, get, us, false);
    }
    double p99 = (double)histogram_percentile(
        fake->clients->command_stats[command_number(&COMMAND_TABLE, get)].latency, 99);
    ck_assert(p99 >= 990 && p99 <= 1052);
    expect_of(
        fake, 1, "LATENCY HISTOGRAM get",
        "*2\r\n$3\r\nget\r\n*4\r\n$5\r\ncalls\r\n:1000\r\n$14\r\nhistogram_usec\r\n*22\r\n:1\r\n"
        ":1\r\n:2\r\n:2\r\n:4\r\n:4\r\n:8\r\n:8\r\n:16\r\n:16\r\n:33\r\n:33\r\n:66\r\n:63\r\n"
        ":132\r\n:127\r\n:264\r\n:255\r\n:528\r\n:511\r\n:1056\r\n:1000\r\n");
    fake_free(fake);
}
END_TEST

TEST(moved_slots_are_pushed_to_subscribed_clients)
{
    struct fake *fake = fake_pair(LISTENER_CLUSTER);
    fake_ask(fake, 1, "HELLO 3");
    fake_ask(fake, 2, "HELLO 3");
    expect_of(fake, 1, "CLIENT MAINT_NOTIFICATIONS ON moving-endpoint-type external-ip", "+OK\r\n");
    expect_of(fake, 1, "CLIENT MAINT_NOTIFICATIONS ON moving-endpoint-type foo",
              "-ERR syntax error\r\n");
    pass_ms(fake, 100);
    ck_assert_str_eq(fake_read(fake, 1), "");
    fake->members[1].live = false;
    pass_ms(fake, 100);
    const char *push = fake_read(fake, 1);
    ck_assert_msg(starts_with(push, ">3\r\n$9\r\nSMIGRATED\r\n:"), "%s", push);
    ck_assert(strstr(push, "\r\n*3\r\n$14\r\n127.0.0.1:7102\r\n$14\r\n127.0.0.1:710") != NULL);
    ck_assert(strstr(push, "$14\r\n127.0.0.1:7101\r\n$14") == NULL); /* Its slots have not moved. */
    char first[64];
    snprintf(first, sizeof(first), "%.40s", push);
    pass_ms(fake, 100);
    ck_assert_str_eq(fake_read(fake, 1), "");
    fake->members[1].live = true;
    pass_ms(fake, 100);
    ck_assert_str_eq(fake_read(fake, 1), ""); /* The node must stay up for a while first. */
    fake->members[1].since_ms = 5000;
    pass_ms(fake, 100);
    ck_assert_ptr_nonnull(strstr(fake_read(fake, 1), "SMIGRATED"));
    for (unsigned i = 0; i < 3; i++) { /* The same event; after a restart; after another pause. */
        fake->members[1].boot = i > 0;
        fake->members[1].verdict.incarnation = i > 1;
        fake->members[1].live = false;
        pass_ms(fake, 100);
        push = fake_read(fake, 1);
        ck_assert(starts_with(push, first) == (i == 0));
        snprintf(first, sizeof(first), "%.40s", push);
        fake->members[1].live = true;
        pass_ms(fake, 100);
        fake_read(fake, 1);
    }
    fake->members[1].live = false;
    pass_ms(fake, 100);
    fake_read(fake, 1);
    fake->members[1].live = true;
    fake->members[1].since_ms = 0;
    pass_ms(fake, 100); /* Not pushed yet, but CLUSTER SLOTS shows it. */
    fake->members[1].live = false;
    pass_ms(fake, 100);
    ck_assert_ptr_nonnull(strstr(fake_read(fake, 1), "\r\n*3\r\n$14\r\n127.0.0.1:7102\r\n$14\r\n"));
    ck_assert_str_eq(fake_read(fake, 2), "");
    expect_of(fake, 1, "CLIENT MAINT_NOTIFICATIONS OFF", "+OK\r\n");
    fake_free(fake);
}
END_TEST

/* An isolated node advertises slots at peers that clients may still reach. It must not push such a
 * move, because the client would wait indefinitely for the second dead node. */
TEST(no_slot_is_pushed_from_one_dead_node_to_another)
{
    struct fake *fake = fake_pair(LISTENER_CLUSTER);
    char map[64];
    fake_ask(fake, 1, "HELLO 3");
    fake_ask(fake, 1, "CLIENT MAINT_NOTIFICATIONS ON");
    pass_ms(fake, 100);
    fake->members[1].live = false;
    pass_ms(fake, 100);
    ck_assert_ptr_nonnull(strstr(fake_read(fake, 1), "SMIGRATED"));
    fake->members[1].since_ms = 60000;
    for (unsigned i = 2; i < FAKE_MEMBERS; i++) {
        fake->members[i].live = false;
    }
    memset(map, VIEW_LOST, sizeof(map));
    fake->view.map = map;
    fake->view.lost = fake->view.unserved = sizeof(map);
    pass_ms(fake, 100);
    const char *push = fake_read(fake, 1);
    ck_assert_msg(strstr(push, "\r\n$14\r\n127.0.0.1:7102\r\n") == NULL, "%s", push);
    fake_free(fake);
}
END_TEST

/* A node whose process has exited is not merely cut off, so no client is redirected to it. */
TEST(no_client_is_redirected_to_a_node_that_has_exited)
{
    struct fake *fake = fake_pair(LISTENER_CLUSTER);
    char map[64];
    memset(map, VIEW_LOST, sizeof(map));
    fake->view.map = map;
    fake->view.lost = fake->view.unserved = sizeof(map);
    fake->members[1].live = fake->members[2].live = false;
    expect_of(fake, 1, "SET foo 1", "-MOVED 12182 127.0.0.1:7102\r\n");
    ck_assert_ptr_null(strstr(fake_ask(fake, 1, "CLUSTER SLOTS"), ":7101\r\n"));
    fake->members[1].exited = true;
    expect_of(fake, 2, "SET foo 1", "+OK\r\n"); /* The command runs locally. */
    ck_assert_ptr_nonnull(strstr(fake_ask(fake, 2, "CLUSTER SLOTS"), ":7101\r\n"));
    fake_free(fake);
}
END_TEST

/* If all replicas of a slot are down, a live node can report the error. Clients would hang on a
 * dead one. */
TEST(a_slot_without_a_live_replica_is_advertised_at_a_live_node)
{
    struct fake *fake = fake_pair(LISTENER_CLUSTER);
    struct ring_member members[FAKE_MEMBERS];
    for (unsigned i = 0; i < FAKE_MEMBERS; i++) {
        members[i] = fake->agreed.members[i].ring;
    }
    place_release(&fake->place);
    place_init(&fake->place, members, FAKE_MEMBERS, 64 /* partitions */, 1 /* n */, NULL);
    ck_assert_ptr_nonnull(strstr(fake_ask(fake, 1, "CLUSTER SLOTS"), ":7102\r\n"));
    fake->members[1].live = false;
    fake->members[1].exited = true;
    const char *slots = fake_ask(fake, 1, "CLUSTER SLOTS");
    ck_assert_msg(strstr(slots, ":7102\r\n") == NULL, "%s", slots);
    fake_free(fake);
}
END_TEST

/* redis-py deadlocks on pushes; see redis/command/admin/client.c. */
TEST(redis_py_receives_no_slot_pushes)
{
    struct fake *fake = fake_pair(LISTENER_CLUSTER);
    fake_ask(fake, 1, "HELLO 3");
    expect_of(fake, 1, "CLIENT MAINT_NOTIFICATIONS ON moving-endpoint-type none", "+OK\r\n");
    pass_ms(fake, 100);
    expect_of(fake, 1, "CLIENT SETINFO LIB-NAME redis-py", "+OK\r\n");
    fake->members[1].live = false;
    pass_ms(fake, 100);
    ck_assert_str_eq(fake_read(fake, 1), "");
    fake_free(fake);
}
END_TEST

TEST(a_client_without_pushes_is_redirected_once)
{
    struct fake *fake = fake_pair(LISTENER_CLUSTER);
    fake_open(fake, 3, LISTENER_CLUSTER);
    fake_ask(fake, 1, "HELLO 3");
    expect_of(fake, 1, "CLIENT MAINT_NOTIFICATIONS ON", "+OK\r\n");
    pass_ms(fake, 100);
    expect_of(fake, 2, "SET foo 1", "+OK\r\n");
    fake->members[1].live = false;
    pass_ms(fake, 100);
    fake_read(fake, 1);
    expect_of(fake, 1, "SET foo 2", "+OK\r\n"); /* This client received the push. */
    fake_send(fake, 3, "PING\r\nSET foo 2\r\n");
    ck_assert_str_eq(fake_read(fake, 3), "+PONG\r\n+OK\r\n"); /* A pipeline is not redirected. */
    expect_of(fake, 2, "PING", "+PONG\r\n");
    expect_of(fake, 2, "SET foo 3", "-MOVED 12182 127.0.0.1:7103\r\n");
    expect_of(fake, 2, "SET foo 3", "+OK\r\n");
    pass_ms(fake, 500);
    fake_send(fake, 3, "SET foo 4\r\nPING\r\n"); /* After a delay it is. */
    ck_assert_str_eq(fake_read(fake, 3), "-MOVED 12182 127.0.0.1:7103\r\n+PONG\r\n");
    fake_open(fake, 4, LISTENER_CLUSTER);
    expect_of(fake, 4, "SET foo 5", "+OK\r\n"); /* A new client has the new map. */
    fake->members[1].live = true;
    fake->members[1].since_ms = 5000;
    pass_ms(fake, 100);
    fake_read(fake, 1);
    pass_ms(fake, 500);
    fake_send(fake, 3,
              "SET foo 6\r\nPING\r\n"); /* The node has returned, so the redirect is not urgent. */
    ck_assert_str_eq(fake_read(fake, 3), "+OK\r\n+PONG\r\n"); /* The pipeline is not redirected. */
    expect_of(fake, 3, "SET foo 7", "-MOVED 12182 127.0.0.1:7102\r\n");
    fake_free(fake);
}
END_TEST

TEST(a_transaction_is_never_redirected)
{
    struct fake *fake = fake_pair(LISTENER_CLUSTER);
    pass_ms(fake, 100);
    fake->members[1].live = false;
    pass_ms(fake, 100);
    expect_of(fake, 2, "MULTI\r\nSET foo 2\r\nEXEC", "+OK\r\n+QUEUED\r\n*1\r\n+OK\r\n");
    expect_of(fake, 2, "SET foo 3", "-MOVED 12182 127.0.0.1:7103\r\n");
    fake_free(fake);
}
END_TEST

/* Further moves must not postpone the redirect, or a pipelining client would use a dead node until
 * a rebalance ends. */
TEST(a_pipeline_is_redirected_while_slots_keep_moving)
{
    struct fake *fake = fake_pair(LISTENER_CLUSTER);
    pass_ms(fake, 100);
    fake->members[1].live = false;
    fake->members[2].since_ms = 5000;
    for (unsigned i = 0; i < 8; i++) { /* The third node fails and returns repeatedly. */
        pass_ms(fake, 100);
        fake->members[2].live = i % 2 != 0;
    }
    fake_send(fake, 2, "SET foo 1\r\nPING\r\n");
    ck_assert_str_eq(fake_read(fake, 2), "-MOVED 12182 127.0.0.1:7103\r\n+PONG\r\n");
    fake_free(fake);
}
END_TEST

TEST(failed_logins_are_logged_and_grouped)
{
    struct fake *fake = fake_pair(LISTENER_STANDALONE);
    fake_ask(fake, 1, "AUTH eve x");
    pass_ms(fake, 1000);
    fake_ask(fake, 1, "AUTH eve y");
    fake_ask(fake, 1, "AUTH mallory y");
    const char *log = fake_ask(fake, 1, "ACL LOG");
    ck_assert(starts_with(log, "*2\r\n*20\r\n$5\r\ncount\r\n:1\r\n"));
    ck_assert_ptr_nonnull(strstr(log, "$8\r\nusername\r\n$7\r\nmallory\r\n"));
    ck_assert_ptr_nonnull(strstr(log, "$5\r\ncount\r\n:2\r\n"));
    expect_of(fake, 1, "ACL LOG RESET", "+OK\r\n");
    expect_of(fake, 1, "ACL LOG", "*0\r\n");
    fake_free(fake);
}
END_TEST

TEST(rf_commands_do_not_bypass_acls)
{
    static const char *const READS[] = {"TTL a1", "RF.GET a1", "RF.EXPLAIN a1",
                                        "RF.WITH R 1 RF.EXPLAIN a1"};
    struct fake *fake = fake_pair(LISTENER_STANDALONE);
    expect_of(fake, 1, "ACL SETUSER app on >p ~a* &a* +@all -@dangerous", "+OK\r\n");
    expect_of(fake, 2, "AUTH app p", "+OK\r\n");
    expect_of(fake, 2, "RF.WITH R 1 GET a1", "$-1\r\n");
    expect_of(fake, 2, "RF.WITH R 1 GET b", "-NOPERM No permissions to access a key\r\n");
    expect_of(fake, 1, "ACL DRYRUN app RF.WITH R 1 GET a1", "+OK\r\n");
    expect_of(fake, 1, "ACL DRYRUN app RF.WITH R 1 GET b",
              "$49\r\nUser app has no permissions to access the 'b' key\r\n");
    expect_of(fake, 1, "ACL SETUSER app resetkeys %W~a*", "+OK\r\n");
    for (size_t i = 0; i < ARRAY_COUNT(READS); i++) { /* Metadata needs read permission too. */
        ck_assert(starts_with(fake_ask(fake, 2, READS[i]), "-NOPERM "));
    }
    fake_free(fake);
}

TEST(a_client_that_loses_its_channels_or_user_is_closed)
{
    struct fake *fake = fake_pair(LISTENER_STANDALONE);
    expect_of(fake, 1, "ACL SETUSER app on >p &a* +@all", "+OK\r\n");
    expect_of(fake, 2, "AUTH app p", "+OK\r\n");
    expect_of(fake, 2, "SUBSCRIBE a1", "*3\r\n$9\r\nsubscribe\r\n$2\r\na1\r\n:1\r\n");
    expect_of(fake, 1, "ACL SETUSER app &b*", "+OK\r\n");
    ck_assert(!fake->of[2].closed);
    expect_of(fake, 1, "ACL SETUSER app resetchannels &b*", "+OK\r\n");
    ck_assert(fake->of[2].closed);
    fake_open(fake, 3, LISTENER_STANDALONE);
    expect_of(fake, 3, "AUTH app p", "+OK\r\n");
    expect_of(fake, 1, "ACL DELUSER app", ":1\r\n");
    ck_assert(fake->of[3].closed);
    fake_free(fake);
}

TEST(a_disabled_user_and_forbidden_waits_are_closed)
{
    static const char *const CASES[][2] = {
        {"PING\r\n", "ACL SETUSER app off"},
        {"BLPOP list 0\r\n", "ACL SETUSER app resetkeys ~other"},
        {"MONITOR\r\n", "ACL SETUSER app -monitor"},
    };
    for (size_t i = 0; i < ARRAY_COUNT(CASES); i++) {
        struct fake *fake = fake_pair(LISTENER_STANDALONE);
        expect_of(fake, 1, "ACL SETUSER app on >p ~* +@all", "+OK\r\n");
        expect_of(fake, 2, "AUTH app p", "+OK\r\n");
        fake_send(fake, 2, CASES[i][0]);
        expect_of(fake, 1, "ACL SETUSER app -get", "+OK\r\n");
        ck_assert(!fake->of[2].closed);
        expect_of(fake, 1, CASES[i][1], "+OK\r\n");
        ck_assert(fake->of[2].closed);
        fake_free(fake);
    }
}

TEST(the_catalog_has_no_password_and_overrides_the_configuration)
{
    struct fake *fake = fake_new(1);
    snprintf(fake->options.requirepass, sizeof(fake->options.requirepass), "secret");
    fake->users_file = bytes_of("user a on >p +get\nuser b on >p");
    fake_start(fake);
    fake_open(fake, 1, LISTENER_STANDALONE);
    expect_of(fake, 1, "AUTH secret", "+OK\r\n");
    expect_of(fake, 1, "ACL SETUSER a >hunter2 \"(~x) +set)\"", "+OK\r\n");
    expect_of(fake, 1, "ACL DELUSER b b c", ":1\r\n");
    ck_assert(
        starts_with(fake_ask(fake, 1, "ACL SETUSER default nopass"), "-ERR the user default"));
    fake->txn_outcome = OUTCOME_NO_QUORUM;
    ck_assert(starts_with(fake_ask(fake, 1, "ACL DELUSER a"), "-TRYAGAIN "));

    struct bytes catalog = arena_copy_bytes(&fake->kept, acl_catalog_installed(fake->clients->acl));
    ck_assert_ptr_null(memmem(catalog.data, catalog.size, "hunter2", 7));
    clients_free(fake->clients);
    fake_start(fake);
    ck_assert(!clients_on_users(fake->clients, fake->now, (struct bytes){catalog.data, 11}));
    ck_assert(clients_on_users(fake->clients, fake->now, catalog));
    fake_open(fake, 2, LISTENER_STANDALONE);
    expect_of(fake, 2, "AUTH secret", "+OK\r\n");
    expect_of(fake, 2, "ACL DRYRUN a SET x) v", "+OK\r\n");
    ck_assert(starts_with(fake_ask(fake, 2, "AUTH b p"), "-WRONGPASS "));
    expect_of(fake, 2, "AUTH a hunter2", "+OK\r\n");
    fake_free(fake);
}

TEST(deferred_commands_are_checked_against_acls_again)
{
    struct fake *fake = fake_pair(LISTENER_STANDALONE);
    fake->options.consistency = CONSISTENCY_QUORUM;
    expect_of(fake, 1, "ACL SETUSER app on nopass ~* +get +set", "+OK\r\n");
    expect_of(fake, 2, "AUTH app p", "+OK\r\n");
    fake->later = true;
    fake_send(fake, 2, "SET a 1\r\nSET a 2\r\nGET a\r\nGET a\r\n");
    fake->later = false;
    expect_of(fake, 1, "ACL SETUSER app -set", "+OK\r\n");
    fake->later = true;
    fake_answer(fake, 0);
    ck_assert_str_eq(fake_read(fake, 2),
                     "+OK\r\n-NOPERM User app has no permissions to run the 'set' command\r\n");
    ck_assert_uint_eq(fake->pending_count, 1);
    fake_send(fake, 2, "GET a\r\n");
    fake->later = false;
    expect_of(fake, 1, "ACL DELUSER app", ":1\r\n");
    unsigned started = fake->started;
    ck_assert(fake->of[2].closed);
    fake_answer_all(fake);
    ck_assert_uint_eq(fake->started, started);
    fake->later = false;
    fake_open(fake, 3, LISTENER_STANDALONE);
    expect_of(fake, 3, "ACL SETUSER own on nopass ~* +set +acl", "+OK\r\n");
    expect_of(fake, 3, "AUTH own p", "+OK\r\n");
    fake->later = true; /* Earlier commands keep their earlier permissions. */
    fake_send(fake, 3, "SET a 1\r\nSET a 2\r\nACL SETUSER own -set\r\nSET a 3\r\n");
    fake_answer_all(fake);
    ck_assert_str_eq(fake_read(fake, 3),
                     "+OK\r\n+OK\r\n+OK\r\n"
                     "-NOPERM User own has no permissions to run the 'set' command\r\n");
    fake_free(fake);
}

TEST(setting_the_same_password_changes_no_user)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    expect(fake, "ACL SETUSER default >p", "+OK\r\n");
    expect(fake, "CONFIG SET requirepass \"\"", "+OK\r\n"); /* The value is unchanged. */
    fake_open(fake, 2, LISTENER_STANDALONE);
    expect_of(fake, 2, "GET a", "-NOAUTH Authentication required.\r\n");
    expect(fake, "CONFIG SET requirepass q", "+OK\r\n");
    expect_of(fake, 2, "AUTH q", "+OK\r\n");
    fake_free(fake);
}

TEST(a_password_that_the_cluster_has_refused_changes_no_node)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    fake->txn_outcome = OUTCOME_NO_QUORUM;
    expect_prefix(fake, "CONFIG SET requirepass q", "-TRYAGAIN");
    fake_open(fake, 2, LISTENER_STANDALONE);
    expect_of(fake, 2, "PING", "+PONG\r\n");
    fake_free(fake);
}

TEST(config_set_changes_this_node_only_if_the_cluster_accepts_the_rest)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);

    fake->txn_outcome = OUTCOME_NO_QUORUM;
    expect_prefix(fake, "CONFIG SET hedge-ms 70 timeout 5", "-TRYAGAIN");
    expect(fake, "CONFIG GET hedge-ms", "*2\r\n$8\r\nhedge-ms\r\n$2\r\n50\r\n");

    fake->txn_outcome = OUTCOME_DONE;
    fake->later = true;
    fake_open(fake, 2, LISTENER_STANDALONE);
    expect(fake, "CONFIG SET hedge-ms 70 timeout 5", "");
    expect_of(fake, 2, "CONFIG SET log-level error", "+OK\r\n");
    fake->later = false;
    fake_answer_all(fake);
    ck_assert_str_eq(fake_read(fake, 1), "+OK\r\n");
    expect(fake, "CONFIG GET hedge-ms", "*2\r\n$8\r\nhedge-ms\r\n$2\r\n70\r\n");
    expect(fake, "CONFIG GET timeout", "*2\r\n$7\r\ntimeout\r\n$1\r\n5\r\n");
    expect(fake, "CONFIG GET log-level", "*2\r\n$9\r\nlog-level\r\n$5\r\nerror\r\n");
    fake_free(fake);
}

TEST(a_configured_password_is_removed_together_with_that_of_the_cluster)
{
    struct fake *fake = fake_new(1);

    snprintf(fake->options.requirepass, sizeof(fake->options.requirepass), "p");
    fake_start(fake);
    fake_open(fake, 1, LISTENER_STANDALONE);
    expect(fake, "AUTH p\r\nCONFIG SET requirepass q", "+OK\r\n+OK\r\n");
    fake->txn_outcome = OUTCOME_NO_QUORUM;
    expect_prefix(fake, "CONFIG SET requirepass \"\"", "-TRYAGAIN");
    ck_assert_str_eq(fake->clients->options->requirepass, "p");
    fake->txn_outcome = OUTCOME_DONE;
    expect(fake, "CONFIG SET requirepass \"\"", "+OK\r\n");
    fake_open(fake, 2, LISTENER_STANDALONE);
    expect_of(fake, 2, "PING", "+PONG\r\n");
    fake_free(fake);
}

TEST(users_at_their_limit_leave_room_for_settings)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    unsigned count = 0;

    fake->options.max_value_bytes = 256 * 1024;
    for (int size = 32768; size > 0; size /= 2) {
        while (fake_ask(fake, 1,
                        arena_printf(&fake->kept, "ACL SETUSER u%u ~%0*d", count, size, 0))[0] ==
               '+') {
            count++;
        }
    }
    expect_prefix(fake, "ACL SETUSER one-more", "-ERR the rules of all users together");
    expect(fake, "CONFIG SET hedge-ms 70 timeout 5 slowlog-max-len 9 slowlog-log-slower-than 9",
           "+OK\r\n");
    expect(fake, "CONFIG GET timeout", "*2\r\n$7\r\ntimeout\r\n$1\r\n5\r\n");
    fake_free(fake);
}

TEST(users_text_is_escaped_in_errorstats_and_in_the_list_of_clients)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    char name[ACL_NAME_MAX + 1] = "";

    expect_prefix(fake, "EVAL \"return {err = ARGV[1]}\" 0 \"A:b,\\x1b failed\"", "-A:b,");
    ck_assert_ptr_nonnull(
        strstr(fake_ask(fake, 1, "INFO errorstats"), "\nerrorstat_A%3Ab%2C%1B:count=1\r\n"));
    memset(name, '\033', ACL_NAME_MAX);
    expect(fake, arena_printf(&fake->kept, "ACL SETUSER %s on >pw", name), "+OK\r\n");
    fake_open(fake, 2, LISTENER_STANDALONE);
    expect_of(fake, 2, arena_printf(&fake->kept, "AUTH %s pw", name), "+OK\r\n");
    (void)fake_ask(fake, 2, "GET k"); /* ACL LOG describes the client. */
    const char *list = fake_ask(fake, 1, "CLIENT LIST");
    ck_assert(strstr(list, " user=\\x1b\\x1b") != NULL && strchr(list, '\033') == NULL);
    fake_free(fake);
}

TEST(names_and_rules_of_users_may_be_long)
{
    static char line[61000];
    struct fake *fake = fake_pair(LISTENER_STANDALONE);
    snprintf(line, sizeof(line), "ACL SETUSER %01024u on nopass", 7U);
    expect_of(fake, 1, line, "+OK\r\n");
    snprintf(line, sizeof(line), "AUTH %01024u p", 7U);
    expect_of(fake, 2, line, "+OK\r\n");
    ck_assert(strstr(fake_ask(fake, 2, "GET a"),
                     "0 has no permissions to run the 'get' command\r\n") != NULL);
    ck_assert_ptr_nonnull(strstr(fake_ask(fake, 1, "ACL LOG"), "$7\r\ncommand\r\n"));
    for (unsigned i = 0; i < 20; i++) {
        snprintf(line, sizeof(line), "ACL SETUSER app (~%060000u)", i);
        expect_of(fake, 1, line, "+OK\r\n");
    }
    ck_assert(starts_with(fake_ask(fake, 1, "ACL LIST"), "*3\r\n"));
    snprintf(line, sizeof(line), "ACL SETUSER %01025u", 7U);
    expect_of(fake, 1, line, "-ERR the user name is longer than 1024 bytes\r\n");
    fake_free(fake);
}

/* The hash of "secret", as sha256sum prints it. */
TEST(the_password_is_shown_as_its_hash)
{
    struct fake *fake = fake_new(1);
    snprintf(fake->options.requirepass, sizeof(fake->options.requirepass), "secret");
    fake_start(fake);
    fake_open(fake, 1, LISTENER_STANDALONE);
    expect_of(fake, 1, "AUTH secret", "+OK\r\n");
    expect_of(fake, 1, "ACL LIST",
              "*1\r\n$93\r\nuser default on "
              "#2bb80d537b1da3e38bd30361aa855686bde0eacd7162fef6a25fe97bf527a25b ~* &* +@all\r\n");
    fake_free(fake);
}
END_TEST

TEST(keys_of_a_slot_are_counted_and_listed)
{
    struct fake *fake = fake_pair(LISTENER_CLUSTER);
    unsigned slot = slot_of(bytes_of("{a}"));
    char line[96];
    for (unsigned member = 1; member < FAKE_MEMBERS; member++) {
        fake->members[member].live = false; /* This node becomes the primary of all slots. */
    }
    expect_of(fake, 1, "SET {a}1 v", "+OK\r\n");
    expect_of(fake, 1, "SET {a}2 v", "+OK\r\n");
    expect_of(fake, 1, "SET b v", "+OK\r\n");
    snprintf(line, sizeof(line), "CLUSTER GETKEYSINSLOT %u 1", slot);
    ck_assert(starts_with(fake_ask(fake, 1, line), "*1\r\n$4\r\n{a}"));
    expect_of(fake, 1, "CLUSTER GETKEYSINSLOT 16384 x",
              "-ERR value is not an integer or out of range\r\n");
    fake_free(fake);
}
END_TEST

TEST(members_have_links_and_no_replicas)
{
    struct fake *fake = fake_pair(LISTENER_CLUSTER);
    char line[96];
    snprintf(line, sizeof(line), "CLUSTER REPLICAS %s", fake->members[1].id);
    expect_of(fake, 1, line, "*0\r\n");
    expect_of(fake, 1, "CLUSTER REPLICAS x", "-ERR Unknown node x\r\n");
    snprintf(line, sizeof(line), "$40\r\n%s\r\n", fake->members[0].id);
    expect_of(fake, 1, "CLUSTER MYSHARDID", line);
    ck_assert(starts_with(fake_ask(fake, 1, "CLUSTER LINKS"), "*2\r\n*12\r\n"));
    fake->members[2].connected = false;
    ck_assert(starts_with(fake_ask(fake, 1, "CLUSTER LINKS"), "*1\r\n*12\r\n"));
    fake_free(fake);
}
END_TEST

TEST(timeout_closes_idle_clients_but_not_waiting_ones)
{
    struct fake *fake = fake_pair(LISTENER_STANDALONE);
    fake_open(fake, 3, LISTENER_STANDALONE);
    expect_of(fake, 1, "CONFIG SET timeout 2", "+OK\r\n");
    fake_ask(fake, 2, "SUBSCRIBE news");
    clients_on_blocked(fake->clients, fake->now, 3,
                       5000000); /* The client is reading a long reply. */
    pass_ms(fake, 1900);
    ck_assert(!fake->of[1].closed);
    pass_ms(fake, 200);
    ck_assert(fake->of[1].closed && !fake->of[2].closed && !fake->of[3].closed);
    clients_on_blocked(fake->clients, fake->now, 3, 0);
    pass_ms(fake, 2100);
    ck_assert(!fake->of[2].closed && fake->of[3].closed);
    fake_free(fake);
}
END_TEST

TEST(uptime_counts_from_process_start)
{
    struct fake *fake = fake_new(1);
    fake_start(fake);
    fake->now.ns += 7000000000; /* The node is idle for seven seconds. */
    fake_open(fake, 1, LISTENER_STANDALONE);
    ck_assert_ptr_nonnull(strstr(fake_ask(fake, 1, "INFO server"), "uptime_in_seconds:7\r\n"));
    ck_assert_ptr_nonnull(strstr(fake_ask(fake, 1, "RF.STATUS"), "\nuptime:7s\n"));
    fake_free(fake);
}
END_TEST

TEST(wait_reports_acknowledgements_immediately)
{
    struct fake *fake = fake_pair(LISTENER_STANDALONE);
    expect_of(fake, 1, "WAITAOF 1 1 0", "*2\r\n:1\r\n:1\r\n");
    expect_of(fake, 1, "SET k v", "+OK\r\n");
    expect_of(fake, 1, "WAITAOF 1 5 100", "*2\r\n:1\r\n:1\r\n");
    fake->outcome = OUTCOME_UNCERTAIN;
    fake_ask(fake, 1, "SET k v");
    expect_of(fake, 1, "WAITAOF 1 1 0", "*2\r\n:0\r\n:0\r\n");
    expect_of(fake, 1, "WAITAOF 2 1 0",
              "-ERR value is out of range, value must between 0 and 1\r\n");
    expect_of(fake, 1, "WAITAOF 1 1 -1", "-ERR timeout is negative\r\n");
    fake_free(fake);
}
END_TEST

static void send_echo(struct fake *fake, size_t size)
{
    struct buf request;

    buf_init(&request, 2 * size);
    buf_printf(&request, "*2\r\n$4\r\nECHO\r\n$%zu\r\n", size);
    memset(buf_reserve(&request, size), 'x', size);
    buf_put(&request, "\r\n", 2);
    fake_send_bytes(fake, 1, buf_bytes(&request));
    (void)fake_read(fake, 1);
    buf_release(&request);
}

TEST(large_requests_and_replies_have_logs_of_their_own)
{
    struct fake *fake = fake_pair(LISTENER_STANDALONE);

    (void)fake_ask(fake, 1, "ECHO small");
    send_echo(fake, 1048563);
    send_echo(fake, 1048564); /* The reply has 1 MB. */
    const char *log = fake_ask(fake, 2, "COMMANDLOG GET -1 large-reply");
    ck_assert(
        starts_with(log, "*1\r\n*6\r\n:0\r\n:1700000000\r\n:1048576\r\n*2\r\n$4\r\nECHO\r\n"));
    expect_of(fake, 2, "COMMANDLOG RESET LARGE-REPLY", "+OK\r\n");
    expect_of(fake, 2, "COMMANDLOG LEN large-reply", ":0\r\n");
    expect_of(fake, 2, "COMMANDLOG LEN large-request", ":2\r\n");
    expect_of(fake, 2, "COMMANDLOG LEN slow", ":0\r\n");
    ck_assert(starts_with(fake_ask(fake, 2, "COMMANDLOG LEN other"), "-ERR type should be"));
    fake_free(fake);
}
END_TEST

TEST(a_pause_that_other_members_would_ignore_is_refused)
{
    static const char *const COMMANDS[] = {"CLIENT PAUSE 100 WRITE", "CLIENT PAUSE 100"};
    struct fake *fake = fake_ready(LISTENER_STANDALONE);

    fake->view.present_count = 2;
    for (unsigned i = 0; i < ARRAY_COUNT(COMMANDS); i++) {
        ck_assert_ptr_nonnull(strstr(fake_ask(fake, 1, COMMANDS[i]), "-ERR CLIENT PAUSE cannot"));
        expect_of(fake, 1, "SET k v", "+OK\r\n");
    }
    fake->view.present_count = 1;
    expect_of(fake, 1, COMMANDS[0], "+OK\r\n");
    expect_of(fake, 1, "SET k v", "");
    fake_free(fake);
}

UNIT_MAIN(users_text_is_escaped_in_errorstats_and_in_the_list_of_clients,
          a_configured_password_is_removed_together_with_that_of_the_cluster,
          config_set_changes_this_node_only_if_the_cluster_accepts_the_rest,
          users_at_their_limit_leave_room_for_settings,
          a_pause_that_other_members_would_ignore_is_refused, rf_commands_do_not_bypass_acls,
          a_disabled_user_and_forbidden_waits_are_closed,
          the_catalog_has_no_password_and_overrides_the_configuration,
          deferred_commands_are_checked_against_acls_again,
          a_password_that_the_cluster_has_refused_changes_no_node,
          setting_the_same_password_changes_no_user, names_and_rules_of_users_may_be_long,
          a_client_that_loses_its_channels_or_user_is_closed,
          help_shows_usage_and_summary_of_each_subcommand,
          the_references_are_generated_from_the_tables,
          main_options_are_listed_first_and_internal_ones_last,
          client_info_shows_multi_and_readonly, a_write_pause_delays_writes_until_it_ends,
          a_full_pause_delays_unpause_and_cannot_be_shortened, shutdown_ends_pauses_and_sleeps,
          a_pause_whose_deadline_overflows_delays_nothing,
          sleepers_wake_in_the_order_of_their_times, debug_is_refused_unless_allowed,
          a_killed_monitor_receives_nothing_more, a_monitor_cannot_access_the_keyspace,
          client_reply_suppresses_replies, slow_and_only_slow_commands_are_kept,
          the_latency_monitor_keeps_the_worst_of_each_second,
          percentiles_are_accurate_to_a_sixteenth, moved_slots_are_pushed_to_subscribed_clients,
          no_slot_is_pushed_from_one_dead_node_to_another,
          no_client_is_redirected_to_a_node_that_has_exited,
          a_slot_without_a_live_replica_is_advertised_at_a_live_node,
          redis_py_receives_no_slot_pushes, a_client_without_pushes_is_redirected_once,
          a_transaction_is_never_redirected, a_pipeline_is_redirected_while_slots_keep_moving,
          keys_of_a_slot_are_counted_and_listed, members_have_links_and_no_replicas,
          timeout_closes_idle_clients_but_not_waiting_ones, uptime_counts_from_process_start,
          wait_reports_acknowledgements_immediately, failed_logins_are_logged_and_grouped,
          the_password_is_shown_as_its_hash, large_requests_and_replies_have_logs_of_their_own)
