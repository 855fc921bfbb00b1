/* tests/unit/redis/command/test_clients.c - reply order, back-pressure and the end of connections.
 */
#include "tests/lib/fakes/clients_fake.h"

#include <malloc.h>
#include <stdlib.h>

TEST(a_command_is_answered)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    ck_assert_str_eq(fake_ask(fake, 1, "PING"), "+PONG\r\n");
    ck_assert_str_eq(fake_ask(fake, 1, "SET k v"), "+OK\r\n");
    ck_assert_str_eq(fake_ask(fake, 1, "GET k"), "$1\r\nv\r\n");
    ck_assert_str_eq(fake_ask(fake, 1, "DEL k"), ":1\r\n");
    ck_assert_str_eq(fake_ask(fake, 1, "GET k"), "$-1\r\n");
    ck_assert(clients_are_idle(fake->clients));
    fake_free(fake);
}
END_TEST

/* ---- Order ---- */

/* Build a random pipeline and its expected replies. ECHO i follows command i and marks its
 * position. */
static void pipeline(struct fake *fake, struct buf *in, struct buf *expected, char values[][16])
{
    unsigned count = 1 + (unsigned)prng_below(&fake->prng, 40);
    for (unsigned i = 0; i < count; i++) {
        unsigned key = (unsigned)prng_below(&fake->prng, 6);
        switch (prng_below(&fake->prng, 8)) {
        case 0:
        case 1:
            snprintf(values[key], 16, "v%u", (unsigned)prng_below(&fake->prng, 1000000));
            buf_printf(in, "*3\r\n$3\r\nSET\r\n$2\r\nk%u\r\n$%zu\r\n%s\r\n", key,
                       strlen(values[key]), values[key]);
            buf_printf(expected, "+OK\r\n");
            break;
        case 2:
        case 3:
            buf_printf(in, "GET k%u\r\n", key);
            if (values[key][0] == '\0') {
                buf_printf(expected, "$-1\r\n");
            } else {
                buf_printf(expected, "$%zu\r\n%s\r\n", strlen(values[key]), values[key]);
            }
            break;
        case 4:
            buf_printf(in, "DEL k%u\r\n", key);
            buf_printf(expected, ":%d\r\n", values[key][0] != '\0');
            values[key][0] = '\0';
            break;
        case 5:
            buf_printf(in, "EXISTS k%u k%u\r\n", key, (key + 1) % 6);
            buf_printf(expected, ":%d\r\n",
                       (values[key][0] != '\0') + (values[(key + 1) % 6][0] != '\0'));
            break;
        case 6:
            buf_printf(in, "GET\r\n");
            buf_printf(expected, "-ERR wrong number of arguments for 'get' command\r\n");
            break;
        default:
            snprintf(values[key], 16, "m%u", i);
            snprintf(values[(key + 1) % 6], 16, "n%u", i);
            buf_printf(in, "MSET k%u m%u k%u n%u\r\n", key, i, (key + 1) % 6, i);
            buf_printf(expected, "+OK\r\n");
        }
        buf_printf(in, "ECHO e%u\r\n", i);
        buf_printf(expected, "$%d\r\ne%u\r\n", i < 10 ? 2 : 3, i);
    }
}

TEST(replies_are_sent_in_request_order)
{
    for (uint64_t seed = 0; seed < 3000; seed++) {
        struct fake *fake = fake_new(seed);
        struct buf in;
        struct buf expected;
        char values[6][16] = {""};
        fake->options.client_pipeline_max = 1 + (uint32_t)prng_below(&fake->prng, 20);
        fake_start(fake);
        fake_open(fake, 1, LISTENER_STANDALONE);
        buf_init(&in, 1 << 20);
        buf_init(&expected, 1 << 20);
        pipeline(fake, &in, &expected, values);
        fake->later = true;
        for (size_t at = 0; at < in.size;) {
            size_t size = 1 + (size_t)prng_below(&fake->prng, 200);
            size = MIN(size, in.size - at);
            fake_send_bytes(fake, 1, (struct bytes){in.data + at, size});
            at += size;
            for (uint64_t i = prng_below(&fake->prng, 4); i > 0 && fake->pending_count > 0; i--) {
                fake_answer(fake, (unsigned)prng_below(&fake->prng, fake->pending_count));
            }
        }
        fake_answer_all(fake);
        ck_assert(clients_are_idle(fake->clients));
        ck_assert(!fake->of[1].paused);
        buf_put_u8(&expected, 0);
        ck_assert_msg(strcmp(fake_read(fake, 1), (const char *)expected.data) == 0, "SEED=%llu",
                      (unsigned long long)seed);
        buf_release(&in);
        buf_release(&expected);
        fake_free(fake);
    }
}
END_TEST

TEST(select_waits_for_all_earlier_commands)
{
    struct fake *fake = fake_ready_quorum(LISTENER_STANDALONE);
    fake->later = true;
    fake_send(fake, 1, "SET a 0\r\nSELECT 1\r\nSET a 1\r\n");
    ck_assert_uint_eq(fake->pending_count, 1);
    ck_assert_uint_eq(key_database(fake->pending[0].op.key), 0);
    fake_answer(fake, 0);
    ck_assert_uint_eq(fake->pending_count, 1);
    ck_assert_uint_eq(key_database(fake->pending[0].op.key), 1);
    fake_answer(fake, 0);
    ck_assert_str_eq(fake_read(fake, 1), "+OK\r\n+OK\r\n+OK\r\n");
    fake_free(fake);
}
END_TEST

/* ---- Limits ---- */

TEST(a_full_pipeline_pauses_reading_until_a_call_ends)
{
    struct fake *fake = fake_new(1);
    fake->options.client_pipeline_max = 4;
    fake_start(fake);
    fake_open(fake, 1, LISTENER_STANDALONE);
    fake->later = true;
    fake_send(fake, 1, "GET a\r\nGET b\r\nGET c\r\n");
    ck_assert(!fake->of[1].paused);
    fake_send(fake, 1, "GET d\r\nGET e\r\nGET f\r\n");
    ck_assert(fake->of[1].paused);
    ck_assert_uint_eq(fake->pending_count, 4);
    fake_answer(fake, 0);
    ck_assert_uint_eq(fake->pending_count, 4); /* GET e has started. */
    ck_assert(fake->of[1].paused);             /* GET f still waits. */
    fake_answer(fake, 0);
    ck_assert(!fake->of[1].paused);
    fake_answer_all(fake);
    ck_assert_str_eq(fake_read(fake, 1), "$-1\r\n$-1\r\n$-1\r\n$-1\r\n$-1\r\n$-1\r\n");
    fake_free(fake);
}
END_TEST

TEST(the_table_of_operations_in_flight_is_bounded)
{
    struct fake *fake = fake_new(1);
    fake->options.requests_max = 2;
    fake_start(fake);
    fake_open(fake, 1, LISTENER_STANDALONE);
    fake->later = true;
    fake_send(fake, 1, "GET a\r\nGET b\r\nGET c\r\n");
    ck_assert_uint_eq(fake->pending_count, 2);
    fake_answer_all(fake);
    ck_assert_str_eq(fake_read(fake, 1),
                     "$-1\r\n$-1\r\n-BUSY too many operations in flight; nothing was applied\r\n");
    fake_free(fake);
}
END_TEST

/* The first values of a pipeline may have the maximum size. */
TEST(a_new_session_starts_few_commands_at_a_time)
{
    struct fake *fake = fake_new(1);
    struct buf in;
    buf_init(&in, 1 << 20);
    for (int i = 0; i < 500; i++) {
        buf_printf(&in, "GET k%d\r\n", i);
    }
    fake_start(fake);
    fake_open(fake, 1, LISTENER_STANDALONE);
    fake->later = true;
    fake_send_bytes(fake, 1, buf_bytes(&in));
    ck_assert_uint_le(fake->pending_count, 40);
    unsigned most = 0;
    while (fake->pending_count > 0) {
        most = MAX(most, (unsigned)fake->pending_count);
        fake_answer(fake, 0);
    }
    ck_assert_uint_gt(most, 100); /* The values were small. */
    buf_release(&in);
    fake_free(fake);
}
END_TEST

/* ---- Closing ---- */

TEST(operations_of_a_closed_client_end_silently)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    fake->later = true;
    fake_send(fake, 1, "SET a 1\r\nMGET b c d\r\nGET e\r\n");
    clients_on_closed(fake->clients, fake->now, 1);
    ck_assert(!clients_are_idle(fake->clients));
    fake_answer_all(fake);
    ck_assert_str_eq(fake_read(fake, 1), "");
    ck_assert(clients_are_idle(fake->clients));
    fake_free(fake);
}
END_TEST

TEST(a_half_closed_connection_is_answered)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    fake->later = true;
    fake_send(fake, 1, "GET a\r\nSELECT 1\r\nGET b\r\nECHO half of a requ");
    clients_on_ended(fake->clients, fake->now, 1);
    ck_assert(!fake->of[1].closed);
    fake_answer_all(fake);
    ck_assert_str_eq(fake_read(fake, 1), "$-1\r\n+OK\r\n$-1\r\n");
    ck_assert(fake->of[1].closed);
    ck_assert(clients_are_idle(fake->clients));
    fake_open(fake, 2, LISTENER_STANDALONE);
    clients_on_ended(fake->clients, fake->now, 2); /* This client has sent nothing. */
    ck_assert(fake->of[2].closed);
    fake_free(fake);
}
END_TEST

TEST(no_write_starts_for_a_client_that_has_timed_out)
{
    struct fake *fake = fake_new(1);
    fake->options.client_pipeline_max = 1;
    fake_start(fake);
    fake_open(fake, 1, LISTENER_STANDALONE);
    fake->later = true;
    fake_send(fake, 1, "GET a\r\nSET b 1\r\n");
    fake->now.ns += 1000000000;
    clients_on_ended(fake->clients, fake->now, 1);
    fake_answer_all(fake);
    ck_assert_ptr_nonnull(strstr(fake_read(fake, 1), "$-1\r\n-TRYAGAIN the client has closed"));
    ck_assert(fake->of[1].closed);
    ck_assert_uint_eq(fake->started, 1);
    fake_free(fake);
}
END_TEST

TEST(quit_answers_earlier_requests_and_ignores_later_ones)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    fake->later = true;
    fake_send(fake, 1, "GET a\r\nQUIT\r\nSET a 1\r\n");
    ck_assert(!fake->of[1].closed);
    fake_answer_all(fake);
    ck_assert_str_eq(fake_read(fake, 1), "$-1\r\n+OK\r\n");
    ck_assert(fake->of[1].closed);
    ck_assert_uint_eq(fake->started, 1);
    fake_send(fake, 1, "PING\r\n");
    fake_free(fake);
}
END_TEST

TEST(a_protocol_error_is_answered_in_order_and_closes)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    fake->later = true;
    fake_send(fake, 1, "GET a\r\n*1\r\nx\r\nSET a 1\r\n");
    ck_assert_str_eq(fake_read(fake, 1), "");
    fake_answer_all(fake);
    ck_assert_str_eq(fake_read(fake, 1), "$-1\r\n-ERR Protocol error: expected '$', got 'x'\r\n");
    ck_assert(fake->of[1].closed);
    fake_free(fake);
}
END_TEST

TEST(an_http_request_closes_the_connection)
{
    static const char *const REQUESTS[] = {"POST / HTTP/1.1\r\nHost: x\r\nSET a 1\r\n",
                                           "GET / HTTP/1.1\r\nHost: x\r\nSET a 1\r\n"};
    for (unsigned i = 0; i < ARRAY_COUNT(REQUESTS); i++) {
        struct fake *fake = fake_new(1);
        fake_start(fake);
        fake_open(fake, 1, LISTENER_STANDALONE);
        fake_send(fake, 1, REQUESTS[i]);
        ck_assert(fake->of[1].closed);
        ck_assert_uint_eq(fake->values_count, 0);
        fake_free(fake);
    }
}
END_TEST

/* Start each kind of query, and then close the connection, free the node, or both. */
TEST(a_query_may_outlive_its_client_and_its_node)
{
    static const char *const COMMANDS[] = {
        [CLUSTER_QUERY_OPERATION] = "GET a\r\n",
        [CLUSTER_QUERY_TRANSACTION] = "INCR a\r\n",
        [CLUSTER_QUERY_LIST] = "SCAN 0\r\n",
        [CLUSTER_QUERY_COUNT] = "DBSIZE\r\n",
        [CLUSTER_QUERY_RANGE_LOCK] = "FLUSHDB\r\n",
        [CLUSTER_QUERY_CHANGES] = "RF.CHANGES READ c BLOCK 0\r\n",
        [CLUSTER_QUERY_LOG] = "RF.SNAPSHOT LOG 0 \"\\x00\" 0\r\n",
        [CLUSTER_QUERY_FLUSHED] = "RF.FLUSHED LIST 0\r\n",
        [CLUSTER_QUERY_SNAPSHOT] = "RF.SNAPSHOT CREATE\r\n",
        [CLUSTER_QUERY_SHARE_USERS] = "ACL SETUSER u\r\n",
        [CLUSTER_QUERY_SERVERS] = "RF.ACTIVITY\r\n",
        [CLUSTER_QUERY_DURABLE] = "RF.SNAPSHOT DAMAGE 1\r\n",
    };

    for (unsigned i = 0; i < 3 * ARRAY_COUNT(COMMANDS); i++) {
        struct fake *fake = fake_ready(LISTENER_STANDALONE);
        unsigned kind = i / 3;
        fake->later = fake->delays_range_locks = true;
        fake_send(fake, 1, COMMANDS[kind]);
        if (kind == CLUSTER_QUERY_SHARE_USERS) {
            fake_answer(fake, 0); /* The transaction that changes the catalog. */
        }
        ck_assert_uint_eq(fake->pending_count, 1);
        ck_assert_uint_eq(fake->pending[0].kind, kind);
        if (i % 3 > 0) {
            clients_on_closed(fake->clients, fake->now, 1);
        }
        ck_assert(!clients_are_idle(fake->clients));
        if (i % 3 == 2) {
            fake_answer_all(fake);
            ck_assert(clients_are_idle(fake->clients));
        }
        ck_assert_str_eq(fake_read(fake, 1), "");
        fake_free(fake);
    }
}
END_TEST

TEST(a_token_answered_twice_changes_nothing)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    fake->later = true;
    fake_send(fake, 1, "GET a\r\n");
    struct callback waiter = fake->pending[0].waiter;
    fake_answer(fake, 0);
    fake_send(fake, 1, "GET b\r\n");
    struct op_result stale = {.outcome = OUTCOME_DONE, .found = true, .value = BYTES_LITERAL("x")};
    callback_run(&waiter, &stale);
    fake_answer_all(fake);
    ck_assert_str_eq(fake_read(fake, 1), "$-1\r\n$-1\r\n");
    fake_free(fake);
}
END_TEST

/* ---- Efficiency ---- */

TEST(a_steady_state_allocates_nothing)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    fake_send(fake, 1, "SET k v\r\n");
    struct bytes batch =
        BYTES_LITERAL("*2\r\n$3\r\nGET\r\n$1\r\nx\r\n*2\r\n$3\r\nGET\r\n$1\r\ny\r\n"
                      "*2\r\n$3\r\nGET\r\n$1\r\nz\r\n*1\r\n$4\r\nPING\r\n");
    buf_reserve(&fake->of[1].out, 1 << 20);
    buf_clear(&fake->of[1].out);
    for (unsigned i = 0; i < 100; i++) {
        fake_send_bytes(fake, 1, batch);
    }
    struct mallinfo2 before = mallinfo2();
    size_t used = mem_used();
    for (unsigned i = 0; i < 1000; i++) {
        fake_send_bytes(fake, 1, batch);
    }
    struct mallinfo2 after = mallinfo2();
    ck_assert_uint_eq(mem_used(), used);
    ck_assert_uint_eq(after.uordblks, before.uordblks);
    fake_free(fake);
}
END_TEST

TEST(the_replies_of_one_event_are_sent_together)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    fake_send(fake, 1, "GET a\r\nPING\r\nGET b\r\nECHO x\r\n");
    ck_assert_uint_eq(fake->of[1].sends, 1);
    ck_assert_str_eq(fake_read(fake, 1), "$-1\r\n+PONG\r\n$-1\r\n$1\r\nx\r\n");
    fake_free(fake);
}
END_TEST

/* A single node replies synchronously, so a kilobyte of requests can produce megabytes of replies.
 */
TEST(a_deep_pipeline_produces_replies_as_they_are_read)
{
    enum { VALUE_SIZE = 100000, COUNT = 200 };
    struct fake *fake = fake_new(1);
    uint64_t once_max = fake->options.client_pause_bytes + 2 * VALUE_SIZE;
    fake_start(fake);
    fake_open(fake, 1, LISTENER_STANDALONE);
    struct buf *out = &fake->of[1].out;
    struct buf in;
    buf_init(&in, 1 << 20);
    buf_printf(&in, "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$%d\r\n%0*d\r\n", VALUE_SIZE, VALUE_SIZE, 7);
    fake_send_bytes(fake, 1, buf_bytes(&in));
    buf_clear(&in);
    for (int i = 0; i < COUNT; i++) {
        buf_printf(&in, "GET k\r\n");
    }
    buf_clear(out);
    fake_send_bytes(fake, 1, buf_bytes(&in));
    ck_assert_uint_le(out->size, once_max);
    /* No more replies are produced while the client has a backlog. */
    size_t sent = out->size;
    clients_on_blocked(fake->clients, fake->now, 1, sent);
    timers_run(fake->clients->timers, fake->now);
    ck_assert_uint_eq(out->size, sent);
    clients_on_blocked(fake->clients, fake->now, 1, 0);
    ck_assert_uint_gt(out->size, sent);
    /* Without a backlog, each timer event produces a bounded amount. */
    while (timers_deadline_ns(fake->clients->timers) <= fake->now.ns) {
        sent = out->size;
        timers_run(fake->clients->timers, fake->now);
        ck_assert_uint_le(out->size - sent, once_max);
    }
    ck_assert_uint_eq(out->size, (size_t)COUNT * (VALUE_SIZE + 11));
    ck_assert(!fake->of[1].paused);
    buf_release(&in);
    fake_free(fake);
}
END_TEST

UNIT_MAIN(a_command_is_answered, replies_are_sent_in_request_order,
          select_waits_for_all_earlier_commands, a_full_pipeline_pauses_reading_until_a_call_ends,
          the_table_of_operations_in_flight_is_bounded, a_new_session_starts_few_commands_at_a_time,
          operations_of_a_closed_client_end_silently, a_half_closed_connection_is_answered,
          no_write_starts_for_a_client_that_has_timed_out,
          quit_answers_earlier_requests_and_ignores_later_ones,
          a_protocol_error_is_answered_in_order_and_closes, an_http_request_closes_the_connection,
          a_query_may_outlive_its_client_and_its_node, a_steady_state_allocates_nothing,
          a_token_answered_twice_changes_nothing, a_steady_state_allocates_nothing,
          the_replies_of_one_event_are_sent_together,
          a_deep_pipeline_produces_replies_as_they_are_read)
