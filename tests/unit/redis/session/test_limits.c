/* tests/unit/redis/session/test_limits.c - limits on the number and the memory of connections. */
#include "redis/session/call.h"
#include "redis/session/login.h"
#include "tests/lib/fakes/clients_fake.h"

/* Send `size` bytes of a request that is never completed. */
static void send_incomplete(struct fake *fake, uint64_t client, size_t size)
{
    char *bytes = mem_alloc_zero(1, size);

    fake_send(fake, client, "*3\r\n$4\r\nMSET\r\n$1\r\nk\r\n$1000000\r\n");
    fake_send_bytes(fake, client, (struct bytes){(const uint8_t *)bytes, size});
    mem_free(bytes);
}

TEST(the_largest_session_is_evicted_above_maxmemory_clients)
{
    struct fake *fake = fake_new(1);
    fake->options.clients_max_bytes = 1000000;
    fake_start(fake);
    for (uint64_t client = 1; client <= 5; client++) {
        fake_open(fake, client, LISTENER_STANDALONE);
    }
    send_incomplete(fake, 1, 100000);
    send_incomplete(fake, 2, 300000);
    send_incomplete(fake, 3, 500000);
    ck_assert(!fake->of[3].closed);
    ck_assert_str_eq(fake_ask(fake, 4, "CLIENT NO-EVICT on"), "+OK\r\n");
    send_incomplete(fake, 4, 500000);
    ck_assert(fake->of[3].closed);
    ck_assert(!fake->of[1].closed);
    ck_assert(!fake->of[2].closed);
    ck_assert(!fake->of[4].closed);
    ck_assert_ptr_nonnull(strstr(fake_ask(fake, 5, "INFO stats"), "evicted_clients:1\r\n"));
    fake_free(fake);
}
END_TEST

enum { MB = 1024 * 1024 };

/* Send the start of a request, and then `sent` arguments of one megabyte, each in pieces. */
static void send_push(struct fake *fake, uint64_t client, const char *head, unsigned sent)
{
    char *value = mem_alloc_zero(1, MB);

    fake_send(fake, client, head);
    for (unsigned i = 0; i < sent; i++) {
        fake_send(fake, client, "$1048576\r\n");
        fake_send_bytes(fake, client, (struct bytes){(const uint8_t *)value, MB / 2});
        fake_send_bytes(fake, client, (struct bytes){(const uint8_t *)value, MB / 2});
        fake_send(fake, client, "\r");
        fake_send(fake, client, "\n");
    }
    mem_free(value);
}

/* Return a node on which client 1 holds more than a quarter of the budget. */
static struct fake *fake_crowded(void)
{
    struct fake *fake = fake_new(1);

    fake->options.clients_max_bytes = 24 * MB;
    fake->options.txn_time_max_ms = 1000;
    fake_start(fake);
    fake_open(fake, 1, LISTENER_STANDALONE);
    fake_open(fake, 2, LISTENER_STANDALONE);
    send_push(fake, 1, "*9\r\n$5\r\nRPUSH\r\n$1\r\nk\r\n", 5);
    return fake;
}

/* Like send_push for client 2, whose request waits for memory until its time is up. */
static void send_refused_push(struct fake *fake, const char *head, unsigned sent)
{
    send_push(fake, 2, head, 1);
    ck_assert(fake->of[2].paused);
    fake->now.ns += 2001ULL * 1000 * 1000;
    timers_run(fake->clients->timers, fake->now);
    ck_assert(!fake->of[2].paused);
    send_push(fake, 2, "", sent - 1);
}

TEST(large_requests_that_do_not_fit_together_are_received_in_turn)
{
    static const char HEAD[] = "*7\r\n$4\r\nECHO\r\n";
    struct fake *fake = fake_new(1);
    unsigned sent[5] = {0}, waits_count = 0, done_count = 0;

    fake->options.clients_max_bytes = 32 * MB;
    fake_start(fake);
    for (uint64_t client = 1; client <= 4; client++) {
        fake_open(fake, client, LISTENER_STANDALONE);
    }
    for (unsigned step = 0; step < 4 * 24; step++) {
        unsigned client = 1 + step % 4;
        waits_count += fake->of[client].paused;
        if (!fake->of[client].paused && sent[client] < 6) {
            send_push(fake, client, sent[client] == 0 ? HEAD : "", 1);
            const char *reply = fake_read(fake, client);
            ck_assert_str_eq(reply, ++sent[client] < 6
                                        ? ""
                                        : "-ERR wrong number of arguments for 'echo' command\r\n");
            done_count += sent[client] == 6;
        }
    }
    ck_assert_uint_eq(done_count, 4);
    ck_assert_uint_gt(waits_count, 0);
    fake_free(fake);
}
END_TEST

TEST(a_large_request_is_discarded_while_others_hold_the_memory)
{
    struct fake *fake = fake_crowded();
    uint64_t before = fake->budget.buffers;

    send_refused_push(fake, "*7\r\n$7\r\nRF.WITH\r\n$5\r\nRPUSH\r\n$1\r\nk\r\n", 3);
    ck_assert_uint_lt(fake->budget.buffers, before + MB);
    ck_assert_str_eq(fake_read(fake, 2), "");
    fake_send(fake, 2, "$1\r\nx\r\nEXISTS k\r\n");
    ck_assert_str_eq(fake_read(fake, 2), "-" ERROR_NO_MEMORY "\r\n:0\r\n");
    fake_send(fake, 2, "MULTI\r\nEXEC\r\n");
    ck_assert_str_eq(fake_read(fake, 2), "+OK\r\n*0\r\n");
    fake_free(fake);
}
END_TEST

TEST(a_higher_max_request_bytes_applies_to_open_connections)
{
    struct fake *fake = fake_new(1);

    fake->options.max_request_bytes = fake->options.max_value_bytes = MB;
    fake_start(fake);
    fake_open(fake, 1, LISTENER_STANDALONE);
    ck_assert_str_eq(fake_ask(fake, 1, "CONFIG SET max-request-bytes 100mb"), "+OK\r\n");
    send_push(fake, 1, "*99\r\n$5\r\nRPUSH\r\n$1\r\nk\r\n", 66);
    ck_assert_str_eq(fake_read(fake, 1), "");
    fake_free(fake);
}
END_TEST

TEST(a_discarded_request_aborts_its_transaction)
{
    static const char *const HEADS[] = {"MULTI\r\n*5\r\n$5\r\nRPUSH\r\n$1\r\nk\r\n",
                                        "*4\r\n$5\r\nWATCH\r\n",
                                        "*5\r\n$7\r\nRF.WITH\r\n$5\r\nWATCH\r\n"};

    for (size_t i = 0; i < ARRAY_COUNT(HEADS); i++) {
        struct fake *fake = fake_crowded();
        send_refused_push(fake, HEADS[i], 3);
        ck_assert_ptr_nonnull(strstr(fake_read(fake, 2), "-" ERROR_NO_MEMORY));
        fake_send(fake, 2, "MULTI\r\nSET a 1\r\nEXEC\r\n");
        ck_assert_ptr_nonnull(strstr(fake_read(fake, 2), "-EXECABORT"));
        fake_free(fake);
    }
}
END_TEST

TEST(a_stalled_client_is_closed_only_when_others_need_its_memory)
{
    static const char HEAD[] = "*5\r\n$5\r\nRPUSH\r\n$1\r\nk\r\n";
    struct fake *fake = fake_crowded();

    send_refused_push(fake, HEAD, 3);
    ck_assert_str_eq(fake_read(fake, 2), "-" ERROR_NO_MEMORY "\r\n");
    fake->now.ns += 11ULL * 1000 * 1000 * 1000;
    ck_assert_str_eq(fake_ask(fake, 2, "PING"), "+PONG\r\n");
    ck_assert(!fake->of[1].closed);
    send_push(fake, 2, HEAD, 3);
    ck_assert(fake->of[1].closed);
    ck_assert(!fake->of[2].closed);
    fake_free(fake);
}
END_TEST

TEST(a_connection_beyond_max_clients_gets_an_error)
{
    struct fake *fake = fake_new(1);
    fake->options.max_clients = 2;
    fake_start(fake);
    fake_open(fake, 1, LISTENER_STANDALONE);
    fake_open(fake, 2, LISTENER_CLUSTER);
    fake_open(fake, 3, LISTENER_STANDALONE);
    ck_assert_str_eq(fake_ask(fake, 3, "PING"), "-ERR max number of clients reached\r\n");
    ck_assert(fake->of[3].closed);
    clients_on_closed(fake->clients, fake->now, 2);
    fake_open(fake, 4, LISTENER_STANDALONE);
    ck_assert_str_eq(fake_ask(fake, 4, "PING"), "+PONG\r\n");
    fake_free(fake);
}
END_TEST

TEST(the_cli_has_slots_beyond_max_clients)
{
    static const char *const OWN[] = {"127.255.82.70:50000", "[::ffff:127.255.82.70]:50000"};
    static const char FULL[] = "-ERR max number of clients reached\r\n";
    struct fake *fake = fake_new(1);
    fake->options.max_clients = 1;
    fake_start(fake);
    fake_open(fake, 1, LISTENER_STANDALONE);
    for (unsigned i = 0; i < LOGIN_CLI_SLOTS; i++) {
        clients_on_open(fake->clients, fake->now, 2 + i, LISTENER_STANDALONE, OWN[i % 2]);
        ck_assert_str_eq(fake_ask(fake, 2 + i, "PING"), "+PONG\r\n");
    }
    clients_on_open(fake->clients, fake->now, 2 + LOGIN_CLI_SLOTS, LISTENER_STANDALONE, OWN[0]);
    ck_assert_str_eq(fake_ask(fake, 2 + LOGIN_CLI_SLOTS, "PING"), FULL);
    fake_open(fake, 3 + LOGIN_CLI_SLOTS, LISTENER_STANDALONE);
    ck_assert_str_eq(fake_ask(fake, 3 + LOGIN_CLI_SLOTS, "PING"), FULL);
    fake_free(fake);
}
END_TEST

UNIT_MAIN(large_requests_that_do_not_fit_together_are_received_in_turn,
          a_large_request_is_discarded_while_others_hold_the_memory,
          a_higher_max_request_bytes_applies_to_open_connections,
          a_discarded_request_aborts_its_transaction,
          a_stalled_client_is_closed_only_when_others_need_its_memory,
          the_largest_session_is_evicted_above_maxmemory_clients,
          a_connection_beyond_max_clients_gets_an_error, the_cli_has_slots_beyond_max_clients)
