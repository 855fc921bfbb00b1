/* Order, waiting, limits and memory of client connections; their commands are in test_dispatch.c.
 */
#include "node/session/login.h"
#include "tests/lib/clients_fake.h"

#include <malloc.h>
#include <stdlib.h>

/* A node with one client of the plain face. */
static struct fake *fake_plain(void)
{
    struct fake *fake = fake_new(1);

    fake_start(fake);
    fake_open(fake, 1, LISTENER_STANDALONE);
    return fake;
}

START_TEST(a_command_is_answered)
{
    struct fake *fake = fake_plain();
    ck_assert_str_eq(fake_ask(fake, 1, "PING"), "+PONG\r\n");
    ck_assert_str_eq(fake_ask(fake, 1, "SET k v"), "+OK\r\n");
    ck_assert_str_eq(fake_ask(fake, 1, "GET k"), "$1\r\nv\r\n");
    ck_assert_str_eq(fake_ask(fake, 1, "DEL k"), ":1\r\n");
    ck_assert_str_eq(fake_ask(fake, 1, "GET k"), "$-1\r\n");
    ck_assert(clients_idle(fake->clients));
    fake_free(fake);
}
END_TEST

/* ---- Order ---- */

/* A random pipeline in which command i is followed by ECHO i: however operations end, the
 * markers and the replies between them stand in the order of the requests. */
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

START_TEST(replies_stand_in_the_order_of_requests)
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
        ck_assert(clients_idle(fake->clients));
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

START_TEST(a_key_in_flight_holds_up_later_commands_on_it)
{
    struct fake *fake = fake_plain();
    fake->later = true;
    fake_send(fake, 1, "SET a 1\r\nGET b\r\nGET a\r\nGET c\r\n");
    ck_assert_uint_eq(fake->pending_count, 3); /* GET a waits; what is behind it does not. */
    fake_answer(fake, 1);
    ck_assert_str_eq(fake_read(fake, 1), ""); /* GET b is done; its reply waits for SET a. */
    fake_answer(fake, 0);
    ck_assert_str_eq(fake_read(fake, 1), "+OK\r\n$-1\r\n");
    ck_assert_uint_eq(fake->pending_count, 2);
    fake_answer(fake, 0);
    fake_answer(fake, 0);
    ck_assert_str_eq(fake_read(fake, 1), "$1\r\n1\r\n$-1\r\n");
    fake_free(fake);
}
END_TEST

START_TEST(who_waits_for_a_key_keeps_its_turn)
{
    struct fake *fake = fake_plain();
    fake_open(fake, 2, LISTENER_STANDALONE);
    fake->later = true;
    fake_send(fake, 1, "SET a 1\r\nSET a 2\r\nRF.WITH R 1 GET a\r\nSET a 3\r\nGET a\r\nPING\r\n");
    for (unsigned i = 0; i < 2; i++) {
        ck_assert_uint_eq(fake->pending_count, 1);
        fake_answer(fake, 0);
    }
    ck_assert_str_eq(fake_read(fake, 1), "+OK\r\n+OK\r\n");
    /* A pause holds up who still waits, but no reads. */
    ck_assert_str_eq(fake_ask(fake, 2, "CLIENT PAUSE 1000 WRITE"), "+OK\r\n");
    ck_assert_uint_eq(fake->pending_count, 1);
    fake_answer(fake, 0);
    ck_assert_uint_eq(fake->pending_count, 0);
    ck_assert_str_eq(fake_read(fake, 1), "$1\r\n2\r\n");
    ck_assert_str_eq(fake_ask(fake, 2, "CLIENT UNPAUSE"), "+OK\r\n");
    fake_answer_all(fake);
    ck_assert_str_eq(fake_read(fake, 1), "+OK\r\n$1\r\n3\r\n+PONG\r\n");
    /* Who leaves takes along what has not begun. */
    fake_send(fake, 1, "SET b 1\r\nSET b 2\r\nSET b 3\r\n");
    clients_on_closed(fake->clients, fake->now, 1);
    fake_answer_all(fake);
    ck_assert(clients_idle(fake->clients));
    fake_free(fake);
}
END_TEST

START_TEST(who_waits_for_a_key_shares_an_operation)
{
    struct fake *fake = fake_plain();
    fake_open(fake, 2, LISTENER_STANDALONE);
    fake->later = true;
    /* What goes by what it finds, or comes with terms of its own, stays alone. */
    fake_send(fake, 1,
              "SET a 1\r\nSET a 2\r\nSETEX a 0 x\r\nSET b 1\r\nSETEX a 9 3\r\nGET a\r\n"
              "GET a\r\nSET a 4 GET\r\nRF.WITH R 1 GET a\r\n");
    static const char *const REPLIES[] = {
        "+OK\r\n",
        "+OK\r\n-ERR invalid expire time in 'setex' command\r\n+OK\r\n+OK\r\n",
        "$1\r\n3\r\n$1\r\n3\r\n",
        "$1\r\n3\r\n",
        "$1\r\n4\r\n",
    };
    fake_answer(fake, 1); /* SET b */
    for (size_t i = 0; i < ARRAY_COUNT(REPLIES); i++) {
        ck_assert_uint_eq(fake->pending_count, 1);
        fake_answer(fake, 0);
        ck_assert_str_eq(fake_read(fake, 1), REPLIES[i]);
    }
    /* Keys that merely have the same position are two. */
    struct bytes x = key_encode(&fake->kept, 0, BYTES_LITERAL("{t}5987"));
    struct bytes y = key_encode(&fake->kept, 0, BYTES_LITERAL("{t}93695"));
    ck_assert_uint_eq(key_position(x), key_position(y));
    fake_send(fake, 1, "SET {t}5987 1\r\nSET {t}5987 2\r\nSET {t}93695 3\r\nGET {t}5987\r\n");
    fake_answer_all(fake);
    ck_assert_str_eq(fake_read(fake, 1), "+OK\r\n+OK\r\n+OK\r\n$1\r\n2\r\n");
    /* What is under way goes on without its client; and ends with the node. */
    for (uint64_t client = 1; client <= 2; client++) {
        fake_send(fake, client, "INCR c\r\nINCR c\r\nINCR c\r\nDECR c\r\n");
        fake_answer(fake, 0);
        clients_on_closed(fake->clients, fake->now, client);
        ck_assert_uint_eq(fake->pending_count, 1);
        if (client == 1) {
            fake_answer_all(fake);
            ck_assert(clients_idle(fake->clients));
        }
    }
    fake_free(fake);
}
END_TEST

/* More than is kept aside stays where it is, and what is behind it waits too. */
START_TEST(what_waits_for_a_key_is_bounded)
{
    struct fake *fake = fake_new(1);
    char *line = malloc(40000 + 32);
    fake_start(fake);
    fake_open(fake, 1, LISTENER_STANDALONE);
    fake->later = true;
    fake_send(fake, 1, "SET a 1\r\n");
    int size = sprintf(line, "SET a %040000d\r\n", 1);
    for (unsigned i = 0; i < 3; i++) {
        fake_send_bytes(fake, 1, (struct bytes){(const uint8_t *)line, (size_t)size});
    }
    fake_send(fake, 1, "GET b\r\n");
    ck_assert_uint_eq(fake->pending_count, 1);
    fake_answer(fake, 0);
    ck_assert_uint_eq(fake->pending_count, 1); /* The first of the long ones. */
    fake_answer(fake, 0);
    ck_assert_uint_eq(fake->pending_count, 2); /* There is room for the last one now. */
    fake_answer_all(fake);
    ck_assert_str_eq(fake_read(fake, 1), "+OK\r\n+OK\r\n+OK\r\n+OK\r\n$-1\r\n");
    free(line);
    fake_free(fake);
}
END_TEST

START_TEST(select_waits_for_all_earlier_commands)
{
    struct fake *fake = fake_plain();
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

START_TEST(a_full_pipeline_pauses_reading_until_a_call_ends)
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
    ck_assert_uint_eq(fake->pending_count, 4); /* e has begun, */
    ck_assert(fake->of[1].paused);             /* f waits. */
    fake_answer(fake, 0);
    ck_assert(!fake->of[1].paused);
    fake_answer_all(fake);
    ck_assert_str_eq(fake_read(fake, 1), "$-1\r\n$-1\r\n$-1\r\n$-1\r\n$-1\r\n$-1\r\n");
    fake_free(fake);
}
END_TEST

START_TEST(the_table_of_requests_is_bounded)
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

/* Client 1 asks for much and client 2 for little: both go on, and PING waits for nobody. */
START_TEST(connections_take_turns_where_enough_is_in_flight)
{
    struct fake *fake = fake_new(1);
    fake->options.admitted_requests_max = 2;
    fake_start(fake);
    fake_open(fake, 1, LISTENER_STANDALONE);
    fake_open(fake, 2, LISTENER_STANDALONE);
    fake_open(fake, 3, LISTENER_STANDALONE);
    fake->later = true;
    fake_send(fake, 1, "GET a\r\nGET b\r\nGET c\r\nGET d\r\n");
    fake_send(fake, 2, "GET e\r\n");
    fake_send(fake, 1, "GET f\r\n"); /* It keeps its place. */
    ck_assert_str_eq(fake_ask(fake, 3, "PING"), "+PONG\r\n");
    ck_assert_uint_eq(fake->pending_count, 2);
    fake_answer(fake, 0); /* c begins, */
    fake_answer(fake, 0); /* then e, which came before d has asked again. */
    ck_assert_uint_eq(fake->pending_count, 2);
    fake_answer(fake, 1);
    ck_assert_str_eq(fake_read(fake, 2), "$-1\r\n");
    fake_send(fake, 2, "GET e\r\n"); /* Who leaves while it waits leaves its place, too. */
    clients_on_closed(fake->clients, fake->now, 2);
    fake_answer_all(fake);
    ck_assert_str_eq(fake_read(fake, 1), "$-1\r\n$-1\r\n$-1\r\n$-1\r\n$-1\r\n");
    ck_assert(clients_idle(fake->clients));
    ck_assert_uint_eq(clients_deadline_ns(fake->clients), UINT64_MAX);
    fake_free(fake);
}
END_TEST

START_TEST(who_asks_for_one_key_again_and_again_holds_up_nobody)
{
    struct fake *fake = fake_new(1);
    fake->options.admitted_requests_max = 2;
    fake_start(fake);
    fake_open(fake, 1, LISTENER_STANDALONE);
    fake_open(fake, 2, LISTENER_STANDALONE);
    fake->later = true;
    fake_send(fake, 1, "INCR a\r\nINCR a\r\nINCR a\r\nINCR a\r\nINCR a\r\nDECR a\r\n");
    fake_answer(fake, 0); /* All others wait together, and are one operation. */
    fake_send(fake, 2, "GET b\r\n");
    ck_assert_uint_eq(fake->pending_count, 2);
    fake_answer_all(fake);
    /* Each operation counts from 0 here. */
    ck_assert_str_eq(fake_read(fake, 1), ":1\r\n:1\r\n:2\r\n:3\r\n:4\r\n:-1\r\n");
    ck_assert_str_eq(fake_read(fake, 2), "$-1\r\n");
    ck_assert(clients_idle(fake->clients));
    fake_free(fake);
}
END_TEST

START_TEST(who_waits_for_one_key_leaves_places_to_others)
{
    struct fake *fake = fake_new(1);
    fake->options.requests_max = 4;
    fake_start(fake);
    fake_open(fake, 1, LISTENER_STANDALONE);
    fake->later = true;
    fake_send(fake, 1, "SET a 1\r\nSET a 2\r\nSET a 3\r\nSET a 4\r\nSET a 5\r\nSET a 6\r\n");
    fake_answer_all(fake);
    ck_assert_str_eq(fake_read(fake, 1), "+OK\r\n+OK\r\n+OK\r\n+OK\r\n+OK\r\n+OK\r\n");
    fake_free(fake);
}
END_TEST

/* Nor is a value read for it while it leaves others unread. */
START_TEST(who_waits_for_a_key_waits_for_its_client_too)
{
    struct fake *fake = fake_new(1);
    char set[1100];
    fake->options.client_pause_bytes = 4000;
    fake_start(fake);
    fake_open(fake, 1, LISTENER_STANDALONE);
    snprintf(set, sizeof(set), "SET a %01000d\r\n", 0);
    ck_assert_str_eq(fake_ask(fake, 1, set), "+OK\r\n");
    fake->later = true;
    fake_send(fake, 1, "GET a\r\nGET a\r\nGET a\r\nGET a\r\nGET a\r\nGET a\r\nGET a\r\nGET a\r\n");
    clients_on_blocked(fake->clients, fake->now, 1, 5000);
    fake_answer(fake, 0);
    clients_on_timer(fake->clients, fake->now);
    ck_assert_uint_eq(fake->pending_count, 0);
    clients_on_blocked(fake->clients, fake->now, 1, 0);
    ck_assert_uint_eq(fake->pending_count, 1);
    fake_free(fake);
}
END_TEST

/* Or an orderly stop would wait for whoever does not read. */
START_TEST(what_waits_for_a_client_is_carried_out_when_the_node_stops)
{
    struct fake *fake = fake_plain();
    fake->later = true;
    fake_send(fake, 1, "SET a 1\r\nSET a 2\r\nGET a\r\nGET a\r\n");
    clients_on_blocked(fake->clients, fake->now, 1, 5000);
    fake_answer(fake, 0);
    ck_assert_uint_eq(fake->pending_count, 0);
    clients_drain(fake->clients, fake->now, true);
    while (fake->pending_count > 0) {
        fake_answer(fake, 0);
    }
    ck_assert(clients_idle(fake->clients));
    fake_free(fake);
}
END_TEST

/* A pipeline may begin with the longest values there are. */
START_TEST(a_new_client_begins_a_few_commands_at_a_time)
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
    ck_assert_uint_gt(most, 100); /* They were short. */
    buf_release(&in);
    fake_free(fake);
}
END_TEST

/* What a client has not read yet is bounded, however often it asks for one value. */
START_TEST(one_value_is_not_told_too_often_at_once)
{
    struct fake *fake = fake_new(1);
    char set[1100],
        get[] = "GET a\r\nGET a\r\nGET a\r\nGET a\r\nGET a\r\nGET a\r\nGET a\r\nGET a\r\n";
    fake->options.client_pause_bytes = 4000;
    fake_start(fake);
    fake_open(fake, 1, LISTENER_STANDALONE);
    snprintf(set, sizeof(set), "SET a %01000d\r\n", 0);
    ck_assert_str_eq(fake_ask(fake, 1, set), "+OK\r\n");
    fake->later = true;
    fake_send(fake, 1, get);
    for (unsigned left = 8; left > 0;) {
        clients_on_timer(fake->clients, fake->now);
        ck_assert_uint_eq(fake->pending_count, 1);
        fake_answer(fake, 0);
        size_t count = strlen(fake_read(fake, 1)) / 1000;
        ck_assert_uint_eq(count, left == 8 ? 1 : MIN(left, 4U));
        left -= (unsigned)count;
    }
    /* Nor where all are answered at once, as by a node that is alone. */
    fake_send(fake, 1, set);
    fake_send(fake, 1, get);
    fake->later = false;
    fake_answer(fake, 0);
    for (unsigned left = 8; left > 0; clients_on_timer(fake->clients, fake->now)) {
        size_t count = strlen(fake_read(fake, 1)) / 1000;
        ck_assert_uint_eq(count, MIN(left, 4U));
        ck_assert_uint_eq(clients_deadline_ns(fake->clients), left > 4 ? 0 : UINT64_MAX);
        left -= (unsigned)count;
    }
    fake_free(fake);
}
END_TEST

START_TEST(long_commands_are_fewer_at_a_time_and_hold_up_no_short_one)
{
    static const char *const SETS[][2] = {
        {"SET a %0*d\r\n", "+OK\r\n"},
        {"MULTI\r\nSET a %0*d\r\nEXEC\r\n", "+OK\r\n+QUEUED\r\n*1\r\n+OK\r\n"},
    };
    for (size_t i = 0; i < ARRAY_COUNT(SETS); i++) {
        struct fake *fake = fake_new(1);
        char set[17 * 1024];
        fake->options.admitted_requests_max = 5;
        fake_start(fake);
        snprintf(set, sizeof(set), SETS[i][0], 16 * 1024, 0);
        fake->later = true;
        for (uint64_t client = 1; client <= 4; client++) {
            fake_open(fake, client, LISTENER_STANDALONE);
        }
        for (uint64_t client = 1; client <= 3; client++) {
            fake_send(fake, client, set);
        }
        ck_assert_uint_eq(fake->pending_count, 2); /* Each counts as three. */
        fake_send(fake, 4, "GET b\r\n");
        ck_assert_uint_eq(fake->pending_count, 3);
        fake_answer(fake, 0);
        ck_assert_uint_eq(fake->pending_count, 3);
        fake_answer_all(fake);
        ck_assert_str_eq(fake_read(fake, 3), SETS[i][1]);
        ck_assert_str_eq(fake_read(fake, 4), "$-1\r\n");
        fake_free(fake);
    }
}
END_TEST

/* Send a request whose end does not come. */
static void hold(struct fake *fake, uint64_t client, size_t size)
{
    char *bytes = mem_alloc_zero(1, size);

    fake_send(fake, client, "*3\r\n$4\r\nMSET\r\n$1\r\nk\r\n$1000000\r\n");
    fake_send_bytes(fake, client, (struct bytes){(const uint8_t *)bytes, size});
    mem_free(bytes);
}

START_TEST(who_holds_most_is_closed_when_all_together_hold_too_much)
{
    struct fake *fake = fake_new(1);
    fake->options.clients_max_bytes = 1000000;
    fake_start(fake);
    for (uint64_t client = 1; client <= 5; client++) {
        fake_open(fake, client, LISTENER_STANDALONE);
    }
    hold(fake, 1, 100000);
    hold(fake, 2, 300000);
    hold(fake, 3, 500000);
    ck_assert(!fake->of[3].closed);
    ck_assert_str_eq(fake_ask(fake, 4, "CLIENT NO-EVICT on"), "+OK\r\n");
    hold(fake, 4, 500000);
    ck_assert(fake->of[3].closed);
    ck_assert(!fake->of[1].closed);
    ck_assert(!fake->of[2].closed);
    ck_assert(!fake->of[4].closed);
    ck_assert_ptr_nonnull(strstr(fake_ask(fake, 5, "INFO stats"), "evicted_clients:1\r\n"));
    fake_free(fake);
}
END_TEST

START_TEST(one_client_too_many_is_told_so)
{
    struct fake *fake = fake_new(1);
    fake->options.max_clients = 2;
    fake_start(fake);
    fake_open(fake, 1, LISTENER_STANDALONE);
    fake_open(fake, 2, LISTENER_CLUSTER);
    fake_open(fake, 3, LISTENER_STANDALONE);
    ck_assert_str_eq(fake_read(fake, 3), "-ERR max number of clients reached\r\n");
    ck_assert(fake->of[3].closed);
    clients_on_closed(fake->clients, fake->now, 2);
    fake_open(fake, 4, LISTENER_STANDALONE);
    ck_assert_str_eq(fake_ask(fake, 4, "PING"), "+PONG\r\n");
    fake_free(fake);
}
END_TEST

START_TEST(the_verbs_find_a_place_when_clients_find_none)
{
    static const char *const OWN[] = {"127.255.82.70:50000", "[::ffff:127.255.82.70]:50000"};
    static const char FULL[] = "-ERR max number of clients reached\r\n";
    struct fake *fake = fake_new(1);
    fake->options.max_clients = 1;
    fake_start(fake);
    fake_open(fake, 1, LISTENER_STANDALONE);
    for (unsigned i = 0; i < CLIENTS_OWN_MORE; i++) {
        clients_on_open(fake->clients, fake->now, 2 + i, LISTENER_STANDALONE, OWN[i % 2]);
        ck_assert_str_eq(fake_ask(fake, 2 + i, "PING"), "+PONG\r\n");
    }
    clients_on_open(fake->clients, fake->now, 2 + CLIENTS_OWN_MORE, LISTENER_STANDALONE, OWN[0]);
    ck_assert_str_eq(fake_read(fake, 2 + CLIENTS_OWN_MORE), FULL);
    fake_open(fake, 3 + CLIENTS_OWN_MORE, LISTENER_STANDALONE);
    ck_assert_str_eq(fake_read(fake, 3 + CLIENTS_OWN_MORE), FULL);
    fake_free(fake);
}
END_TEST

/* ---- Ends ---- */

START_TEST(operations_of_a_closed_client_end_silently)
{
    struct fake *fake = fake_plain();
    fake->later = true;
    fake_send(fake, 1, "SET a 1\r\nMGET b c d\r\nGET e\r\n");
    clients_on_closed(fake->clients, fake->now, 1);
    ck_assert(!clients_idle(fake->clients));
    fake_answer_all(fake);
    ck_assert_str_eq(fake_read(fake, 1), "");
    ck_assert(clients_idle(fake->clients));
    fake_free(fake);
}
END_TEST

START_TEST(who_sends_nothing_more_is_answered)
{
    struct fake *fake = fake_plain();
    fake->later = true;
    fake_send(fake, 1, "GET a\r\nSELECT 1\r\nGET b\r\nECHO half of a requ");
    clients_on_ended(fake->clients, fake->now, 1);
    ck_assert(!fake->of[1].closed);
    fake_answer_all(fake);
    ck_assert_str_eq(fake_read(fake, 1), "$-1\r\n+OK\r\n$-1\r\n");
    ck_assert(fake->of[1].closed);
    ck_assert(clients_idle(fake->clients));
    fake_open(fake, 2, LISTENER_STANDALONE);
    clients_on_ended(fake->clients, fake->now, 2); /* It has sent nothing at all. */
    ck_assert(fake->of[2].closed);
    fake_free(fake);
}
END_TEST

START_TEST(nothing_is_begun_for_who_has_given_up)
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
    ck_assert_str_eq(fake_read(fake, 1), "$-1\r\n");
    ck_assert(fake->of[1].closed);
    ck_assert_uint_eq(fake->started, 1);
    fake_free(fake);
}
END_TEST

START_TEST(quit_answers_what_came_before_and_ignores_what_comes_after)
{
    struct fake *fake = fake_plain();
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

START_TEST(a_protocol_error_is_answered_in_order_and_closes)
{
    struct fake *fake = fake_plain();
    fake->later = true;
    fake_send(fake, 1, "GET a\r\n*1\r\nx\r\nSET a 1\r\n");
    ck_assert_str_eq(fake_read(fake, 1), "");
    fake_answer_all(fake);
    ck_assert_str_eq(fake_read(fake, 1), "$-1\r\n-ERR Protocol error: expected '$', got 'x'\r\n");
    ck_assert(fake->of[1].closed);
    fake_free(fake);
}
END_TEST

START_TEST(http_is_cut_off_without_an_answer)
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

START_TEST(a_token_answered_twice_changes_nothing)
{
    struct fake *fake = fake_plain();
    fake->later = true;
    fake_send(fake, 1, "GET a\r\n");
    uint64_t token = fake->pending[0].token;
    fake_answer(fake, 0);
    fake_send(fake, 1, "GET b\r\n");
    struct op_result stale = {.outcome = OUTCOME_DONE, .found = true, .value = BYTES_LITERAL("x")};
    clients_on_op(fake->clients, fake->now, token, &stale);
    fake_answer_all(fake);
    ck_assert_str_eq(fake_read(fake, 1), "$-1\r\n$-1\r\n");
    fake_free(fake);
}
END_TEST

/* ---- Thrift ---- */

START_TEST(a_steady_state_allocates_nothing)
{
    struct fake *fake = fake_plain();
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

START_TEST(replies_of_one_call_are_sent_at_once)
{
    struct fake *fake = fake_plain();
    fake_send(fake, 1, "GET a\r\nPING\r\nGET b\r\nECHO x\r\n");
    ck_assert_uint_eq(fake->of[1].sends, 1);
    ck_assert_str_eq(fake_read(fake, 1), "$-1\r\n+PONG\r\n$-1\r\n$1\r\nx\r\n");
    fake_free(fake);
}
END_TEST

/* A node alone has a reply at once, and a kilobyte of requests can ask for megabytes of them. */
START_TEST(replies_of_a_deep_pipeline_leave_as_they_are_read)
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
    /* The shell says that they are not read, ... */
    size_t sent = out->size;
    clients_on_blocked(fake->clients, fake->now, 1, sent);
    clients_on_timer(fake->clients, fake->now);
    ck_assert_uint_eq(out->size, sent);
    clients_on_blocked(fake->clients, fake->now, 1, 0);
    ck_assert_uint_gt(out->size, sent);
    /* ... or that there is nothing to say. */
    while (clients_deadline_ns(fake->clients) <= fake->now.ns) {
        sent = out->size;
        clients_on_timer(fake->clients, fake->now);
        ck_assert_uint_le(out->size - sent, once_max);
    }
    ck_assert_uint_eq(out->size, (size_t)COUNT * (VALUE_SIZE + 11));
    ck_assert(!fake->of[1].paused);
    buf_release(&in);
    fake_free(fake);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("clients");
    TCase *tcase = tcase_create("all");
    tcase_set_timeout(tcase, 120);
    tcase_add_test(tcase, a_command_is_answered);
    tcase_add_test(tcase, replies_stand_in_the_order_of_requests);
    tcase_add_test(tcase, a_key_in_flight_holds_up_later_commands_on_it);
    tcase_add_test(tcase, who_waits_for_a_key_keeps_its_turn);
    tcase_add_test(tcase, who_waits_for_a_key_shares_an_operation);
    tcase_add_test(tcase, who_waits_for_a_key_waits_for_its_client_too);
    tcase_add_test(tcase, what_waits_for_a_client_is_carried_out_when_the_node_stops);
    tcase_add_test(tcase, a_new_client_begins_a_few_commands_at_a_time);
    tcase_add_test(tcase, what_waits_for_a_key_is_bounded);
    tcase_add_test(tcase, select_waits_for_all_earlier_commands);
    tcase_add_test(tcase, a_full_pipeline_pauses_reading_until_a_call_ends);
    tcase_add_test(tcase, the_table_of_requests_is_bounded);
    tcase_add_test(tcase, connections_take_turns_where_enough_is_in_flight);
    tcase_add_test(tcase, who_holds_most_is_closed_when_all_together_hold_too_much);
    tcase_add_test(tcase, who_asks_for_one_key_again_and_again_holds_up_nobody);
    tcase_add_test(tcase, who_waits_for_one_key_leaves_places_to_others);
    tcase_add_test(tcase, one_value_is_not_told_too_often_at_once);
    tcase_add_test(tcase, long_commands_are_fewer_at_a_time_and_hold_up_no_short_one);
    tcase_add_test(tcase, one_client_too_many_is_told_so);
    tcase_add_test(tcase, the_verbs_find_a_place_when_clients_find_none);
    tcase_add_test(tcase, operations_of_a_closed_client_end_silently);
    tcase_add_test(tcase, who_sends_nothing_more_is_answered);
    tcase_add_test(tcase, nothing_is_begun_for_who_has_given_up);
    tcase_add_test(tcase, quit_answers_what_came_before_and_ignores_what_comes_after);
    tcase_add_test(tcase, a_protocol_error_is_answered_in_order_and_closes);
    tcase_add_test(tcase, http_is_cut_off_without_an_answer);
    tcase_add_test(tcase, a_token_answered_twice_changes_nothing);
    tcase_add_test(tcase, a_steady_state_allocates_nothing);
    tcase_add_test(tcase, replies_of_one_call_are_sent_at_once);
    tcase_add_test(tcase, replies_of_a_deep_pipeline_leave_as_they_are_read);
    suite_add_tcase(suite, tcase);
    SRunner *runner = srunner_create(suite);
    srunner_run_all(runner, CK_ENV);
    int failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? 0 : 1;
}
