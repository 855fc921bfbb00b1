/* tests/unit/redis/command/data/test_publish_backpressure.c - PUBLISH when the peers' windows are
 * full, and large messages. */
#include "tests/lib/fakes/clients_fake.h"

#include "tests/lib/unit.h"

static struct fake *new_fake(void)
{
    struct fake *fake = fake_new(1);

    fake_start(fake);
    for (uint64_t i = 1; i <= 4; i++) {
        fake_open(fake, i, LISTENER_STANDALONE);
    }
    return fake;
}

TEST(only_publishers_wait_for_a_full_window)
{
    struct fake *fake = new_fake();

    fake_ask(fake, 1, "SUBSCRIBE c");
    fake->full = true;
    fake_send(fake, 2, "PUBLISH c 1\r\nPUBLISH c 2\r\nPING\r\n");
    fake_send(fake, 3, "SPUBLISH c 3\r\n");
    ck_assert_str_eq(fake_ask(fake, 4, "SET k v"), "+OK\r\n");
    clients_on_peers_writable(fake->clients, fake->now);
    ck_assert_str_eq(fake_read(fake, 1), "");
    ck_assert_str_eq(fake_read(fake, 2), "");
    ck_assert_uint_eq(fake->published, 0);
    fake->full = false;
    clients_on_peers_writable(fake->clients, fake->now);
    ck_assert_str_eq(fake_read(fake, 2), ":1\r\n:1\r\n+PONG\r\n");
    ck_assert_str_eq(fake_read(fake, 3), ":0\r\n");
    buf_put_u8(&fake->other_nodes, 0);
    ck_assert_str_eq((char *)fake->other_nodes.data, "0:c=1 0:c=2 2:c=3 ");
    fake_free(fake);
}

TEST(a_waiting_publisher_may_disconnect)
{
    struct fake *fake = new_fake();

    fake->full = true;
    fake_send(fake, 2, "PUBLISH c 1\r\n");
    fake_send(fake, 3, "PUBLISH c 2\r\n");
    clients_on_closed(fake->clients, fake->now, 2);
    fake->full = false;
    clients_on_peers_writable(fake->clients, fake->now);
    ck_assert_str_eq(fake_read(fake, 3), ":0\r\n");
    ck_assert_uint_eq(fake->published, 1);
    fake_free(fake);
}

TEST(a_waiting_publisher_is_not_idle)
{
    struct fake *fake = new_fake();

    fake_ask(fake, 2, "CONFIG SET timeout 1");
    fake->full = true;
    fake_send(fake, 2, "PUBLISH c 1\r\n");
    fake->now.ns += 5000000000;
    timers_run(fake->clients->timers, fake->now);
    fake->full = false;
    clients_on_peers_writable(fake->clients, fake->now);
    ck_assert_str_eq(fake_read(fake, 2), ":0\r\n");
    fake_free(fake);
}

TEST(a_clients_next_message_does_not_overtake_its_large_one)
{
    struct fake *fake = new_fake();
    char line[FAKE_LARGE + 32];

    snprintf(line, sizeof(line), "PUBLISH c %0*d", FAKE_LARGE, 1);
    ck_assert_str_eq(fake_ask(fake, 2, line), ":0\r\n");
    fake->large_leaves = true;
    fake_send(fake, 2, "PUBLISH c after\r\n");
    ck_assert_str_eq(fake_ask(fake, 3, "PUBLISH c between"), ":0\r\n");
    ck_assert_str_eq(fake_ask(fake, 3, line), ""); /* Large messages are serialized. */
    ck_assert_str_eq(fake_read(fake, 2), "");
    fake->large_leaves = false;
    clients_on_peers_writable(fake->clients, fake->now);
    ck_assert_str_eq(fake_read(fake, 2), ":0\r\n");
    ck_assert_str_eq(fake_read(fake, 3), ":0\r\n");
    fake_free(fake);
}

/* The request arrives in several parts and is followed by another command, which must still run. */
TEST(a_large_message_reaches_all_subscribers)
{
    struct fake *fake = new_fake();
    struct buf text;

    buf_init(&text, SIZE_MAX);
    buf_printf(&text, "*3\r\n$7\r\nPUBLISH\r\n$1\r\nc\r\n$%d\r\n", PUBLICATION_LARGE_SIZE);
    size_t begin = text.size - sizeof("$262144\r\n") + 1;
    memset(buf_reserve(&text, PUBLICATION_LARGE_SIZE), 'x', PUBLICATION_LARGE_SIZE);
    buf_printf(&text, "\r\n");
    size_t size = text.size - begin;
    buf_printf(&text, "PING\r\nGET ");
    fake_ask(fake, 1, "SUBSCRIBE c");
    fake_ask(fake, 3, "HELLO 3");
    fake_ask(fake, 3, "PSUBSCRIBE c*");
    for (size_t first = 0; first <= text.size; first += text.size / 2) {
        fake_send_bytes(fake, 2, (struct bytes){text.data, first});
        fake_send_bytes(fake, 2, (struct bytes){text.data + first, text.size - first});
        ck_assert_str_eq(fake_read(fake, 2), ":2\r\n+PONG\r\n");
        ck_assert_str_eq(fake_ask(fake, 2, "k"), "$-1\r\n");
        const char *got = fake_read(fake, 1);
        ck_assert_uint_eq(strlen(got), strlen("*3\r\n$7\r\nmessage\r\n$1\r\nc\r\n") + size);
        ck_assert_mem_eq(got + strlen(got) - size, text.data + begin, size);
        got = fake_read(fake, 3);
        ck_assert_mem_eq(got, ">4\r\n$8\r\npmessage\r\n$2\r\nc*\r\n$1\r\nc\r\n", 33);
        ck_assert_mem_eq(got + strlen(got) - size, text.data + begin, size);
        ck_assert_uint_eq(fake->pushed_more, PUBLICATION_LARGE_SIZE + 2);
    }
    buf_release(&text);
    fake_free(fake);
}

TEST(writes_with_keyspace_events_do_not_wait_for_a_full_window)
{
    struct fake *fake = new_fake();

    fake->full = true;
    fake_ask(fake, 2, "CONFIG SET notify-keyspace-events KEA");
    ck_assert_str_eq(fake_ask(fake, 2, "SET a 1"), "+OK\r\n");
    ck_assert_uint_eq(fake->published, 2);
    fake_free(fake);
}

UNIT_MAIN(only_publishers_wait_for_a_full_window, a_waiting_publisher_may_disconnect,
          a_waiting_publisher_is_not_idle, a_clients_next_message_does_not_overtake_its_large_one,
          a_large_message_reaches_all_subscribers,
          writes_with_keyspace_events_do_not_wait_for_a_full_window)
