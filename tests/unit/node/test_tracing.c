/* tests/unit/node/test_tracing.c - traces of whole requests, on a cluster in virtual time.
 *
 * The monotonic clocks of the hosts are hours apart. A message takes 0.25 ms, and a sync 2 ms. */
#include "base/time_units.h"
#include "keyspace/stats.h"
#include "quorum/env/tracer.h"
#include "tests/lib/harnesses/cluster.h"
#include "tests/lib/harnesses/resp_client.h"
#include "tests/lib/unit.h"

#include "node/peer/wire.h"

#define TRACE_ID "4bf92f3577b34da6a3ce929d0e0e4736"
#define PARENT "00-" TRACE_ID "-00f067aa0ba902b7-"

static struct cluster cluster;
static struct buf exported;       /* The lines of all trace files. */
static unsigned trace_frames;     /* The messages TRACE and TRACE_REPORT. */
static uint64_t client;           /* A connection to n1 that stays open. */
static struct resp_client output; /* Of that connection. */
static struct arena arena;

static void step(struct cluster *all, unsigned index, const struct event *event,
                 struct effects *effects)
{
    uint64_t ahead_ns = (index + 1) % 3 * 3600 * NS_PER_SECOND;
    struct event shifted = *event;

    shifted.now_ns += ahead_ns;
    node_step(all->hosts[index].core, &shifted, effects);
    if (effects->deadline_ns != UINT64_MAX) {
        effects->deadline_ns -= MIN(effects->deadline_ns, ahead_ns);
    }
}

static bool observe(struct cluster *all, unsigned index, struct effect *effect)
{
    struct frame frame;
    size_t size;

    (void)all, (void)index;
    if (effect->type == EFFECT_TRACE) {
        buf_put_bytes(&exported, effect->trace.line);
        buf_put_u8(&exported, '\n');
    } else if (effect->type == EFFECT_CLIENT_SEND && effect->client_send.id == client) {
        ck_assert(resp_client_feed(&output, effect->client_send.bytes) == OK);
    } else if (effect->type == EFFECT_PEER_SEND) {
        for (struct bytes rest = effect->peer_send.bytes;
             wire_next(rest, SIZE_MAX, &frame, &size) == OK;
             rest = (struct bytes){rest.data + size, rest.size - size}) {
            trace_frames += frame.type == MESSAGE_TRACE || frame.type == MESSAGE_TRACE_REPORT;
        }
    }
    return true;
}

/* Start three nodes that store all keys. With `has_router`, n1 is a fourth one that stores none. */
static void start(bool has_router)
{
    unsigned count = has_router ? 4 : 3;

    cluster_init(&cluster, count);
    cluster_set_members(&cluster, count);
    cluster.options->members[0].weight = !has_router;
    cluster.options->partitions = 4;
    cluster.hooks = (struct cluster_hooks){.step = step, .effect = observe};
    cluster.overdue_ns = 1;
    buf_init(&exported, SIZE_MAX);
    resp_client_init(&output, SIZE_MAX);
    arena_init(&arena, 4096);
    for (unsigned i = 0; i < count; i++) {
        cluster_start(&cluster, i);
    }
    cluster_run(&cluster, 5 * NS_PER_SECOND);
    client = cluster_connect(&cluster, 0, LISTENER_STANDALONE);
}

static void stop(void)
{
    cluster_release(&cluster);
    buf_release(&exported);
    resp_client_release(&output);
    arena_release(&arena);
}

static void send_line(const char *line)
{
    cluster_send(&cluster, 0, client, bytes_of(arena_printf(&arena, "%s\r\n", line)));
}

static struct resp_value receive(void)
{
    uint64_t until_ns = cluster.now_ns + 20 * NS_PER_SECOND;
    struct resp_value reply;

    while (resp_client_next(&output, &arena, &reply) != OK) {
        ck_assert_msg(cluster_step(&cluster, until_ns), "no reply");
    }
    return reply;
}

static struct resp_value call(const char *line)
{
    send_line(line);
    return receive();
}

static const char *text_of(struct bytes bytes)
{
    return arena_printf(&arena, "%.*s", (int)bytes.size,
                        bytes.size > 0 ? (const char *)bytes.data : "");
}

/* Return the lines of the trace in a reply, without their timelines and with single spaces. */
static const char *lines_of(struct resp_value reply)
{
    ck_assert_msg(reply.type == RESP_ARRAY && reply.items_count == 2, "%s", text_of(reply.text));
    const struct resp_value *trace = &reply.items[1];
    ck_assert_msg(trace->type == RESP_ARRAY, "%s", text_of(trace->text));
    struct buf text = arena_buf(&arena, 200 * trace->items_count);

    for (uint32_t i = 2; i < trace->items_count; i++) {
        struct bytes line = trace->items[i].text;
        for (size_t at = 21; at < line.size; at++) {
            if (line.data[at] != ' ' || line.data[at - 1] != ' ') {
                buf_put_u8(&text, line.data[at]);
            }
        }
        buf_put_u8(&text, '\n');
    }
    return text_of(buf_bytes(&text));
}

static unsigned count_of(const char *text, const char *part)
{
    unsigned count = 0;

    for (const char *at = strstr(text, part); at != NULL; at = strstr(at + 1, part)) {
        count++;
    }
    return count;
}

#define EXPECT(text, part)                                                                         \
    ck_assert_msg(strstr(text, part) != NULL, "no '%s' in\n%.1800s", part, text)
#define EXPECT_NO(text, part)                                                                      \
    ck_assert_msg(strstr(text, part) == NULL, "'%s' in\n%.1800s", part, text)

static const char *take_exported(void)
{
    cluster_run(&cluster, NS_PER_SECOND);
    const char *text = text_of(buf_bytes(&exported));
    buf_clear(&exported);
    return text;
}

TEST(a_set_shows_each_round_disk_read_and_fsync_on_one_clock)
{
    start(false);
    cluster.hosts[2].sync_ns = 30 * NS_PER_MS;
    struct resp_value reply = call("RF.WITH TRACE SET k v");
    const char *lines = lines_of(reply);

    ck_assert(resp_is_simple(&reply.items[0], "OK"));
    EXPECT(lines, "0.000 3.200 n1 SET\n0.000 0.100 n1 disk read\n0.100 0.600 n1 query round\n");
    EXPECT(lines, "0.700 2.500 n1 write round\n0.700 2.000 n1 fsync\n");
    EXPECT(lines, "0.700 0.250 n1 WRITE to n2\n");
    EXPECT(lines, " 2.000 n2 fsync\n");
    EXPECT(lines, " 30.000 n3 fsync\n"); /* It ends after the reply. */
    EXPECT(lines, " 0.250 n3 ACKS to n1\n");
    ck_assert_uint_eq(count_of(lines, "disk read"), 3);
    EXPECT_NO(lines, "[");
    stop();
}

TEST(a_router_shows_the_rounds_of_the_coordinator)
{
    start(true);
    static const char *const COMMANDS[] = {"RF.WITH TRACE SET k 1", "RF.WITH TRACE INCR k"};

    for (size_t i = 0; i < ARRAY_COUNT(COMMANDS); i++) {
        const char *lines = lines_of(call(COMMANDS[i]));
        EXPECT(lines, "n1 forward\n");
        EXPECT(lines, "RESULT to n1\n");
        EXPECT(lines, "n2 fsync\n");
        EXPECT(lines, "n3 fsync\n");
        EXPECT(lines, "n4 fsync\n");
        EXPECT_NO(lines, "[");
        ck_assert_uint_eq(count_of(lines, " to n"), count_of(lines, " 0.250 n"));
    }
    stop();
}

TEST(scripts_and_exec_show_their_attempts_and_phases)
{
    start(false);
    const char *lines = lines_of(call(
        "RF.WITH TRACE EVAL \"redis.call('set',KEYS[1],1) redis.call('set',KEYS[2],1)\" 2 a b"));
    EXPECT(lines, "n1 attempt\n");
    EXPECT(lines, "n1 run script\n");
    EXPECT(lines, "n1 vote\n");
    EXPECT(lines, "n2 fsync\n");
    EXPECT_NO(lines, "[");
    EXPECT(lines_of(call("RF.WITH TRACE EVAL \"return redis.call('keys','*')\" 0")), "disk scan\n");

    send_line("MULTI\r\nINCR a\r\nPING\r\nINCR b\r\nRF.WITH TRACE EXEC\r\nECHO after");
    for (unsigned i = 0; i < 4; i++) {
        ck_assert(receive().type == RESP_SIMPLE);
    }
    struct resp_value reply = receive();
    EXPECT(lines_of(reply), "n1 EXEC\n");
    EXPECT(lines_of(reply), "n1 run commands\n");
    ck_assert_uint_eq(reply.items[0].items_count, 3);
    ck_assert_int_eq(reply.items[0].items[2].integer, 2);
    ck_assert_str_eq(text_of(receive().text), "after");
    stop();
}

TEST(a_conflict_shows_as_a_further_attempt)
{
    start(false);
    ck_assert(call("SET k 1").type == RESP_SIMPLE);
    cluster_run(&cluster, NS_PER_SECOND);
    uint64_t rival = cluster_connect(&cluster, 1, LISTENER_STANDALONE);
    cluster_send(&cluster, 1, rival, BYTES_LITERAL("RF.WITH CONSISTENCY quorum SET k 5\r\n"));
    struct resp_value reply = call("RF.WITH TRACE INCR k");

    ck_assert_int_eq(reply.items[0].integer, 6);
    EXPECT(lines_of(reply), "attempt [conflict]\n");
    EXPECT(lines_of(reply), "attempt\n");
    stop();
}

TEST(a_trace_does_not_wait_for_the_confirmations_of_an_outcome)
{
    for (int has_router = 0; has_router <= 1; has_router++) {
        start(has_router);
        ck_assert_int_eq(call("INCR k").integer, 1);
        cluster_run(&cluster, 500 * NS_PER_MS);
        uint64_t began_ns = cluster.now_ns;
        const char *lines = lines_of(call("RF.WITH TRACE INCR k"));
        ck_assert_uint_lt(cluster.now_ns - began_ns, 20 * NS_PER_MS);
        EXPECT(lines, "vote\n");
        EXPECT_NO(lines, "second round");
        EXPECT_NO(lines, "[");
        stop();
    }
}

TEST(a_command_that_waits_for_another_one_shows_its_own_round)
{
    start(false);
    uint64_t rival = cluster_connect(&cluster, 0, LISTENER_STANDALONE);
    for (unsigned i = 1; i < 8; i++) {
        cluster_send(&cluster, 0, rival, BYTES_LITERAL("INCR k\r\n"));
        cluster_run(&cluster, i * NS_PER_MS / 2);
        const char *lines = lines_of(call(i % 2 ? "RF.WITH TRACE INCR k" : "RF.WITH TRACE TYPE k"));
        EXPECT_NO(lines, "[");
        if (i % 2 != 0) {
            EXPECT(lines, "n1 vote\n");
            EXPECT(strstr(lines, "n1 vote\n"), "n2 fsync\n");
        }
    }
    stop();
}

TEST(a_slow_replica_shows_as_a_second_round)
{
    start(false);
    cluster.hosts[2].sync_ns = 30 * NS_PER_MS;
    const char *lines = lines_of(call("RF.WITH TRACE INCR k"));

    EXPECT(lines, "n1 second round\n");
    EXPECT(strstr(lines, "n1 second round\n"), "n2 fsync\n");
    stop();
}

TEST(a_scan_shows_its_own_pages_and_not_the_reads_for_the_next)
{
    start(false);
    (void)call("EVAL \"for i=1,200 do redis.call('set',i,i) end\" 0");
    cluster_run(&cluster, NS_PER_SECOND);
    cluster.hosts[0].scan_ns = cluster.hosts[2].scan_ns = 20 * NS_PER_MS;
    struct resp_value reply = call("RF.WITH TRACE SCAN 1");
    const char *lines = lines_of(reply);
    ck_assert_uint_eq(count_of(lines, "disk scan\n"), 2);
    EXPECT(lines, "n1 scan round\n");

    const char *cursor = text_of(reply.items[0].items[0].text);
    lines = lines_of(call(arena_printf(&arena, "RF.WITH TRACE SCAN %s", cursor)));
    EXPECT(lines, "n1 wait for read-ahead\n");
    EXPECT(lines, "n3 wait for read-ahead\n");
    EXPECT(lines, "n3 SCAN_PAGE to n1\n");
    EXPECT_NO(lines, "disk scan");
    EXPECT_NO(lines, "[");
    stop();
}

TEST(a_pop_that_joins_the_batch_of_its_push_has_a_complete_trace)
{
    start(false);
    send_line("RF.WITH TRACE BLPOP queue 0");
    cluster_run(&cluster, NS_PER_SECOND);
    ck_assert_int_eq(cluster_call(&cluster, 0, 0, "RPUSH queue a b").integer, 2);
    const char *lines = lines_of(receive());

    EXPECT(strstr(lines, "n1 blocked\n"), "n2 fsync\n");
    EXPECT_NO(lines, "[");
    stop();
}

TEST(a_blocked_command_shows_its_wait_and_the_pop)
{
    start(false);
    send_line("RF.WITH TRACE BLPOP queue 0");
    cluster_run(&cluster, 30 * NS_PER_SECOND);
    ck_assert_int_eq(cluster_call(&cluster, 1, 0, "RPUSH queue job").integer, 1);
    struct resp_value reply = receive();

    ck_assert_str_eq(text_of(reply.items[0].items[1].text), "job");
    const char *after = strstr(lines_of(reply), "n1 blocked\n");
    ck_assert_ptr_nonnull(after);
    EXPECT(after, "fsync\n");
    stop();
}

TEST(a_silent_member_delays_the_trace_only_for_a_while)
{
    start(false);
    cluster_pause(&cluster, 2, cluster.now_ns + 10 * NS_PER_SECOND);
    uint64_t began_ns = cluster.now_ns;
    EXPECT(lines_of(call("RF.WITH TRACE SET k v")), "WRITE to n3 [no report]\n");
    ck_assert_uint_lt(cluster.now_ns - began_ns, 2 * TRACE_WAIT_MS * NS_PER_MS);

    cluster_pause(&cluster, 1, cluster.now_ns + 10 * NS_PER_SECOND);
    struct resp_value reply = call("RF.WITH TRACE GET k");
    ck_assert(resp_is_error(&reply.items[0], "TRYAGAIN"));
    EXPECT(lines_of(reply), "GET [error reply]\n");
    EXPECT(lines_of(reply), "query round [");
    stop();
}

TEST(large_replies_and_pipelines_keep_their_order)
{
    start(false);
    ck_assert_int_eq(call("SETRANGE big 2999999 x").integer, 3000000);
    send_line("SET k 1\r\nRF.WITH TRACE GET big\r\nRF.WITH TRACE JSON INCR k\r\nGET k\r\n"
              "CLIENT REPLY SKIP\r\nRF.WITH TRACE INCR k\r\nMULTI\r\nGET big\r\nINCR k\r\n"
              "RF.WITH TRACE EXEC");
    ck_assert(receive().type == RESP_SIMPLE);
    struct resp_value reply = receive();
    ck_assert_uint_eq(reply.items[0].text.size, 3000000);
    EXPECT(lines_of(reply), "n1 queue\n");
    reply = receive();
    ck_assert_int_eq(reply.items[0].integer, 2);
    EXPECT(text_of(reply.items[1].text), "{\"resourceSpans\":[");
    ck_assert_str_eq(text_of(receive().text), "2");
    for (unsigned i = 0; i < 3; i++) {
        ck_assert(receive().type == RESP_SIMPLE);
    }
    reply = receive();
    ck_assert_uint_eq(reply.items[0].items[0].text.size, 3000000);
    ck_assert_int_eq(reply.items[0].items[1].integer, 4);
    EXPECT(lines_of(reply), "n1 EXEC\n");
    stop();
}

TEST(a_traceparent_is_checked_and_continued)
{
    static const char *const INVALID[] = {
        "x",
        PARENT "0",
        PARENT "01-more",
        PARENT "0G",
        "ff-" TRACE_ID "-00f067aa0ba902b7-01",
        "00-" TRACE_ID "-0000000000000000-01",
        "00-00000000000000000000000000000000-00f067aa0ba902b7-01",
        "00-4BF92F3577B34DA6A3CE929D0E0E4736-00f067aa0ba902b7-01",
        "01-" TRACE_ID "-00f067aa0ba902b7-01more",
    };

    start(false);
    for (size_t i = 0; i < ARRAY_COUNT(INVALID); i++) {
        EXPECT(
            text_of(call(arena_printf(&arena, "RF.WITH TRACEPARENT %s INCR k", INVALID[i])).text),
            "ERR TRACEPARENT must be");
    }
    ck_assert_int_eq(
        call("RF.WITH TRACEPARENT 01-" TRACE_ID "-00f067aa0ba902b7-01-more INCR k").integer, 1);
    const char *json =
        text_of(call("RF.WITH TRACEPARENT " PARENT "00 TRACE JSON GET k").items[1].text);
    ck_assert_uint_eq(count_of(json, "\"traceId\":\"" TRACE_ID "\""), count_of(json, "\"spanId\""));
    EXPECT(json, "\"parentSpanId\":\"00f067aa0ba902b7\",\"name\":\"GET\"");
    stop();
}

TEST(the_file_gets_the_chosen_share_without_keys_or_values)
{
    start(false);
    (void)call("RF.WITH TRACEPARENT " PARENT "01 SET k v");
    (void)call("INCR n");
    ck_assert_str_eq(take_exported(), "");
    ck_assert_uint_eq(trace_frames, 0);

    ck_assert(call("CONFIG SET trace-one-in 10").type == RESP_SIMPLE);
    for (unsigned i = 0; i < 400; i++) {
        ck_assert(call(i % 2 == 0 ? "SET private hidden" : "INCR private").type != RESP_ARRAY);
    }
    const char *text = take_exported();
    ck_assert_uint_gt(count_of(text, "\n"), 20);
    ck_assert_uint_lt(count_of(text, "\n"), 60);
    EXPECT(text, "\"name\":\"INCR\"");
    EXPECT(text, "\"status\":{\"code\":2,\"message\":\"error reply\"}");
    EXPECT_NO(text, "private");
    EXPECT_NO(text, "hidden");
    EXPECT_NO(text, "integer");

    ck_assert(call("RF.WITH TRACEPARENT " PARENT "01 SET k v").type == RESP_SIMPLE);
    EXPECT(take_exported(), TRACE_ID);
    ck_assert(call("CONFIG SET trace-one-in 1").type == RESP_SIMPLE);
    (void)call("RF.WITH TRACEPARENT " PARENT "00 SET k v");
    (void)call("AUTH hidden");
    ck_assert_str_eq(take_exported(), "");
    send_line("MULTI\r\nINCR a\r\nINCR b\r\nEXEC");
    ck_assert_uint_eq(count_of(take_exported(), "\n"), 1);
    stop();
}

TEST(a_trace_needs_the_permissions_of_its_command)
{
    start(false);
    ck_assert(call("ACL SETUSER ann on nopass ~ann:* +get").type == RESP_SIMPLE);
    ck_assert(call("ACL SETUSER bob on nopass ~* +get -rf.with").type == RESP_SIMPLE);
    ck_assert(call("AUTH ann x").type == RESP_SIMPLE);
    EXPECT(lines_of(call("RF.WITH TRACE GET ann:1")), "GET\n");
    EXPECT(text_of(call("RF.WITH TRACE GET bob:1").text), "NOPERM");
    EXPECT(text_of(call("RF.WITH TRACE JSON SET ann:1 v").text), "NOPERM");
    ck_assert(call("AUTH bob x").type == RESP_SIMPLE);
    EXPECT(text_of(call("RF.WITH TRACE GET bob:1").text), "NOPERM");
    stop();
}

TEST(a_large_trace_is_cut)
{
    start(false);
    struct resp_value reply =
        call("RF.WITH TRACE EVAL \"for i=1,1000 do redis.call('incr',i) end return 1\" 0");

    ck_assert_int_eq(reply.items[0].integer, 1);
    ck_assert_uint_le(reply.items[1].items_count, 2 + TRACE_SPANS_MAX);
    EXPECT(text_of(reply.items[1].items[0].text), "some spans were dropped");
    stop();
}

/* A client leaves at each moment of its request in turn. */
TEST(no_trace_outlasts_its_client)
{
    static const char *const REQUESTS[] = {"RF.WITH TRACE SET k v\r\n",
                                           "RF.WITH TRACE BLPOP none 0\r\n",
                                           "MULTI\r\nINCR a\r\nINCR b\r\nRF.WITH TRACE EXEC\r\n"};

    start(false);
    for (unsigned i = 0; i < 30 * ARRAY_COUNT(REQUESTS); i++) {
        uint64_t id = cluster_connect(&cluster, 0, LISTENER_STANDALONE);
        cluster_send(&cluster, 0, id, bytes_of(REQUESTS[i % ARRAY_COUNT(REQUESTS)]));
        cluster_run(&cluster, i * NS_PER_MS / 8);
        cluster_disconnect(&cluster, 0, id);
    }
    cluster_run(&cluster, NS_PER_SECOND);
    for (unsigned i = 0; i < cluster.hosts_count; i++) {
        struct tracer *tracer =
            keyspace_tracer((struct keyspace *)node_keyspace(cluster.hosts[i].core));
        ck_assert_uint_eq(tracer->by_key.count, 0);
        ck_assert_uint_eq(tracer->spans_count, 0);
        ck_assert_uint_eq(tracer->current, 0);
    }
    stop();
}

TEST(sampled_traces_leave_room_for_requested_ones_and_age_out)
{
    start(false);
    ck_assert(call("CONFIG SET trace-one-in 1").type == RESP_SIMPLE);
    struct tracer *tracer =
        keyspace_tracer((struct keyspace *)node_keyspace(cluster.hosts[0].core));
    unsigned count = 0;

    while (tracer_start(tracer, &(struct trace_request){.is_requested = false}, "BLPOP") != 0) {
        ck_assert_uint_le(++count, TRACER_TRACES_MAX / 2);
    }
    ck_assert(call("SET k v").type == RESP_SIMPLE);
    ck_assert_str_eq(take_exported(), "");
    EXPECT(lines_of(call("RF.WITH TRACE SET k v")), "n2 fsync\n");
    cluster_run(&cluster, 10 * NS_PER_SECOND);
    (void)take_exported();
    ck_assert(call("SET k v").type == RESP_SIMPLE);
    EXPECT(take_exported(), "\"name\":\"SET\"");

    while (tracer_start(tracer, &(struct trace_request){.is_requested = true}, "BLPOP") != 0) {
        ck_assert_uint_le(tracer->by_key.count, TRACER_TRACES_MAX);
    }
    struct resp_value reply = call("RF.WITH TRACE INCR n");
    ck_assert_int_eq(reply.items[0].integer, 1);
    EXPECT(text_of(reply.items[1].text), "ERR the command was not traced");
    stop();
}

UNIT_MAIN(a_set_shows_each_round_disk_read_and_fsync_on_one_clock,
          a_router_shows_the_rounds_of_the_coordinator,
          scripts_and_exec_show_their_attempts_and_phases, a_conflict_shows_as_a_further_attempt,
          a_trace_does_not_wait_for_the_confirmations_of_an_outcome,
          a_command_that_waits_for_another_one_shows_its_own_round,
          a_slow_replica_shows_as_a_second_round,
          a_scan_shows_its_own_pages_and_not_the_reads_for_the_next,
          a_pop_that_joins_the_batch_of_its_push_has_a_complete_trace,
          a_blocked_command_shows_its_wait_and_the_pop,
          a_silent_member_delays_the_trace_only_for_a_while,
          large_replies_and_pipelines_keep_their_order, a_traceparent_is_checked_and_continued,
          the_file_gets_the_chosen_share_without_keys_or_values,
          a_trace_needs_the_permissions_of_its_command, a_large_trace_is_cut,
          no_trace_outlasts_its_client, sampled_traces_leave_room_for_requested_ones_and_age_out)
