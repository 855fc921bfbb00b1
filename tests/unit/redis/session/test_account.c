/* tests/unit/redis/session/test_account.c - the figures of each user. */
#include "redis/info/metrics.h"
#include "redis/session/account.h"
#include "tests/lib/fakes/clients_fake.h"

/* Return a node with the user "app", whose client 2 has logged in with 12 bytes and got 5. */
static struct fake *node_with_app(void)
{
    struct fake *fake = fake_new(1);

    fake->users_file = bytes_of("user app on >p ~* +@all\nuser a,b=\xff on >p ~* +@all\n");
    fake_start(fake);
    fake_open(fake, 1, LISTENER_STANDALONE);
    fake_open(fake, 2, LISTENER_STANDALONE);
    expect_of(fake, 2, "AUTH app p", "+OK\r\n");
    return fake;
}

static void expect_in_info(struct fake *fake, const char *text)
{
    const char *info = fake_ask(fake, 1, "INFO users");

    ck_assert_msg(strstr(info, text) != NULL, "%s lacks %s", info, text);
}

TEST(a_user_is_charged_for_its_requests_time_and_bytes)
{
    struct fake *fake = node_with_app();
    struct buf page;

    fake->later = true;
    fake_send(fake, 2, "GET a\r\n");
    fake->now.ns += 3000000;
    fake_answer_all(fake);
    fake->later = false;
    expect_in_info(fake, ":name=app,requests=2,usec=3000,queued_usec=0,bytes_received=19,"
                         "bytes_sent=10");
    buf_init(&page, SIZE_MAX);
    ck_assert_uint_eq(clients_page(fake->clients, fake->now, BYTES_LITERAL("/metrics"), &page),
                      200);
    ck_assert_ptr_null(memmem(page.data, page.size, "user=", strlen("user=")));
    (void)clients_page(fake->clients, fake->now, BYTES_LITERAL(METRICS_WITH_USERS), &page);
    buf_put_u8(&page, 0);
    ck_assert_ptr_nonnull(strstr((const char *)page.data,
                                 "ringfort_cluster_user_request_seconds_total{user=\"app\"} "
                                 "0.003\n"));
    buf_release(&page);
    fake_free(fake);
}
END_TEST

TEST(a_node_adds_each_report_once_and_an_idle_node_sends_none)
{
    struct fake *first = node_with_app(), *second = node_with_app();

    first->second = second;
    for (unsigned i = 0; i < 2; i++) {
        clients_on_stats(first->clients, first->now);
    }
    expect_in_info(second, ":name=app,requests=2,");
    first->later = true;
    clients_on_stats(first->clients, first->now);
    ck_assert_uint_eq(first->pending_count, 0);
    first->later = false;

    expect_of(first, 2, "PING", "+PONG\r\n");
    expect(first, "CONFIG RESETSTAT", "+OK\r\n");
    clients_on_stats(first->clients, first->now);
    expect_in_info(second, ":name=app,requests=3,");
    ck_assert_ptr_null(strstr(fake_ask(first, 1, "INFO users"), "name=app"));
    fake_free(second);
    fake_free(first);
}
END_TEST

TEST(a_name_cannot_break_the_format)
{
    struct fake *fake = node_with_app();

    expect_of(fake, 2, "AUTH a,b=\xff p", "+OK\r\n");
    expect_in_info(fake, ":name=a%2Cb%3D%FF,requests=1,");
    fake_free(fake);
}
END_TEST

TEST(a_deleted_user_takes_its_figures_along_even_with_a_call_in_flight)
{
    struct fake *fake = node_with_app();

    fake->later = true;
    fake_send(fake, 2, "GET a\r\n");
    fake->later = false;
    expect(fake, "ACL DELUSER app", ":1\r\n");
    clients_on_stats(fake->clients, fake->now);
    fake_answer_all(fake);
    clients_on_stats(fake->clients, fake->now);
    expect(fake, "ACL SETUSER app on", "+OK\r\n");
    ck_assert_ptr_null(strstr(fake_ask(fake, 1, "INFO users"), "name=app"));
    fake_free(fake);
}
END_TEST

TEST(a_truncated_report_is_malformed)
{
    struct fake *fake = node_with_app();

    ck_assert(!clients_respond(fake->clients, fake->now, SERVER_TOPIC_ACCOUNTS,
                               BYTES_LITERAL("12345678\0\1\1"), NULL));
    fake_free(fake);
}
END_TEST

UNIT_MAIN(a_user_is_charged_for_its_requests_time_and_bytes,
          a_node_adds_each_report_once_and_an_idle_node_sends_none, a_name_cannot_break_the_format,
          a_deleted_user_takes_its_figures_along_even_with_a_call_in_flight,
          a_truncated_report_is_malformed)
