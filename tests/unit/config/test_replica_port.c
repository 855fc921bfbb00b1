/* tests/unit/config/test_replica_port.c - what `replica-listen auto` stands for. */
#include "config/replica_port.h"

#include "tests/lib/unit.h"

static struct replica_port port;

/* Derive the port from the defaults and the pairs of option and value in `pairs`. */
static bool derive(const char *const *pairs)
{
    static struct options options;
    struct buf error;

    options_init(&options);
    buf_init(&error, 4096);
    for (const char *const *at = pairs; *at != NULL; at += 2) {
        ck_assert_int_eq(options_set(&options, at[0], at[1], &error), OK);
    }
    ck_assert_int_eq(options_check(&options, &error), OK);
    buf_release(&error);
    return replica_port_derive(&options, &port);
}

#define DERIVE(...) derive((const char *const[]){__VA_ARGS__, NULL})
#define SENTINEL "sentinel-listen", "127.0.0.1:26379"
#define REMOTE "client-listen", "0.0.0.0:6379", "advertise-client", "db1:6379"

TEST(the_port_follows_sentinel_listen_on_the_host_of_client_listen)
{
    ck_assert(DERIVE(SENTINEL, "client-listen", "[::1]:6379"));
    ck_assert_str_eq(port.listen, "[::1]:27379");
    ck_assert_str_eq(port.advertise, "");
    ck_assert(DERIVE(SENTINEL, REMOTE, "requirepass", "secret"));
    ck_assert_str_eq(port.listen, "0.0.0.0:27379");
    ck_assert_str_eq(port.advertise, "db1:27379");
}
END_TEST

TEST(nothing_is_derived_without_sentinel_listen_or_against_the_operator)
{
    ck_assert(!DERIVE("replica-listen", "auto"));
    ck_assert(!DERIVE(SENTINEL, "replica-listen", "off"));
    ck_assert(!DERIVE(SENTINEL, "replica-listen", "127.0.0.1:6380"));
    ck_assert(!DERIVE("sentinel-listen", "127.0.0.1:64536"));
}
END_TEST

TEST(data_without_a_password_gets_no_further_port)
{
    ck_assert(!DERIVE(SENTINEL, REMOTE, "allow-open", "yes"));
}
END_TEST

TEST(the_peer_port_is_left_free_for_a_node_that_has_no_peers_yet)
{
    ck_assert(!DERIVE("sentinel-listen", "127.0.0.1:7379"));
    ck_assert(DERIVE("sentinel-listen", "127.0.0.1:7379", "peer-listen", "127.0.0.1:9379"));
    ck_assert(DERIVE("sentinel-listen", "127.0.0.1:7379", "peer-listen", "off"));
}
END_TEST

TEST(the_ports_of_the_other_instances_are_left_free)
{
    ck_assert(DERIVE(SENTINEL, "http-listen", "127.0.0.1:27378"));
    ck_assert(!DERIVE(SENTINEL, "http-listen", "127.0.0.1:27378", "instances", "2"));
    ck_assert(!DERIVE(SENTINEL, "http-listen", "127.0.0.1:27380", "instances", "2"));
    ck_assert(DERIVE(SENTINEL, "http-listen", "127.0.0.1:27381", "instances", "2"));
}
END_TEST

TEST(translated_ports_need_an_advertised_address)
{
    ck_assert(!DERIVE(SENTINEL, "advertise-sentinel", "gateway:30001"));
    ck_assert(DERIVE(SENTINEL, "advertise-sentinel", "gateway:30001", "advertise-replica",
                     "gateway:30002"));
    ck_assert_str_eq(port.advertise, "gateway:30002");
}
END_TEST

UNIT_MAIN(the_port_follows_sentinel_listen_on_the_host_of_client_listen,
          nothing_is_derived_without_sentinel_listen_or_against_the_operator,
          data_without_a_password_gets_no_further_port,
          the_peer_port_is_left_free_for_a_node_that_has_no_peers_yet,
          the_ports_of_the_other_instances_are_left_free,
          translated_ports_need_an_advertised_address)
