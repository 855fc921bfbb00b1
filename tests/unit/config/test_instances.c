/* tests/unit/config/test_instances.c - the options that the members of a host derive. */
#include "config/instances.h"

#include "ring/change_target.h"
#include "tests/lib/unit.h"

#include <string.h>

static struct options options;
static struct buf error;

/* Set the options of host b with three instances, and then the pairs in `more`. */
static void load(const char *const *more)
{
    const char *const host[] = {"node-name", "b",          "instances", "3", "data-dir",
                                "/data",     "allow-open", "yes",       NULL};
    const char *const *lists[] = {host, more};

    options_init(&options);
    if (error.size_max == 0) {
        buf_init(&error, 4096);
    }
    buf_clear(&error);
    for (size_t i = 0; i < ARRAY_COUNT(lists); i++) {
        for (const char *const *at = lists[i]; *at != NULL; at += 2) {
            ck_assert_int_eq(options_set(&options, at[0], at[1], &error), OK);
        }
    }
    ck_assert_int_eq(options_check(&options, &error), OK);
}

static void derive(unsigned index, const char *const *more)
{
    load(more);
    ck_assert_int_eq(instances_check(&options, &error), OK);
    instances_derive(&options, index);
    ck_assert_int_eq(options_check(&options, &error), OK);
}

static void check_refused(const char *text, const char *const *more)
{
    load(more);
    ck_assert_int_eq(instances_check(&options, &error), ERR_INVALID);
    buf_put_u8(&error, 0);
    ck_assert_msg(strstr((const char *)error.data, text) != NULL, "%s", error.data);
}

#define PAIRS(...) ((const char *const[]){__VA_ARGS__, NULL})

TEST(the_first_member_keeps_the_identity_of_the_host)
{
    derive(0, PAIRS("join", "a:6379", "replace", "old"));
    ck_assert_str_eq(options.node_name, "b");
    ck_assert_str_eq(options.data_dir, "/data");
    ck_assert_str_eq(options.peer_listen, "127.0.0.1:8379");
    ck_assert_str_eq(options.client_listen, "127.0.0.1:6380");
    ck_assert_str_eq(options.host.client_listen, "127.0.0.1:6379");
    ck_assert_str_eq(options.join, "a:6379");
    ck_assert_str_eq(options.replace, "old");
}

TEST(a_further_member_joins_through_the_first)
{
    derive(2, PAIRS("client-listen", "0.0.0.0:6379", "advertise-client", "b:16379", "http-listen",
                    "[::1]:9379", "advertise-peer", "b:8379", "initial-members",
                    "a@a:8379, b@b:8379"));
    ck_assert_str_eq(options.node_name, "b+2");
    ck_assert_str_eq(options.data_dir, "/data/instance-2");
    ck_assert_str_eq(options.client_listen, "0.0.0.0:6382");
    ck_assert_str_eq(options.advertise_client, "b:16382");
    ck_assert_str_eq(options.advertise_peer, "b:8381");
    ck_assert_str_eq(options.http_listen, "[::1]:9381");
    ck_assert_str_eq(options.cluster_listen, "");
    ck_assert_str_eq(options.join, "127.0.0.1:6380");
    ck_assert_str_eq(options.members[0].address, "a:8379");
    ck_assert_str_eq(options.members[1].name, "b+2");
    ck_assert_str_eq(options.members[1].address, "b:8381");
}

TEST(each_member_advertises_its_own_replica_port)
{
    derive(2, PAIRS("sentinel-listen", "127.0.0.1:26379", "advertise-replica", "b:30000"));
    ck_assert_str_eq(options.replica_listen, "auto");
    ck_assert_str_eq(options.advertise_replica, "b:30002");
    derive(2, PAIRS("replica-listen", "127.0.0.1:27379", "advertise-replica", "b:30000"));
    ck_assert_str_eq(options.replica_listen, "127.0.0.1:27381");
    ck_assert_str_eq(options.advertise_replica, "b:30002");
}

TEST(sizes_describe_the_whole_host)
{
    derive(1, PAIRS("memory-bytes", "3gb", "pubsub-max-bytes", "3mb", "maxmemory-clients", "0",
                    "hint-bytes-max", "2kb", "disk-reserve", "4gb"));
    ck_assert_uint_eq(options.memory_bytes, 1 << 30);
    ck_assert_uint_eq(options.pubsub_max_bytes, 1 << 20);
    ck_assert_uint_eq(options.cache_bytes, OPTIONS_AUTO);
    ck_assert_uint_eq(options.clients_max_bytes, 0);
    ck_assert_uint_eq(options.hint_bytes_max, 1024); /* The minimum. */
    ck_assert_uint_eq(options_usable_disk_bytes(&options, 8ULL << 30), 1 << 30);
}

TEST(ports_that_collide_are_refused)
{
    check_refused("client-listen use ports 6379 to 6382, which collide with cluster-listen",
                  PAIRS("cluster-listen", "127.0.0.1:6382"));
    check_refused("collide with http-listen", PAIRS("http-listen", "0.0.0.0:8377"));
    check_refused("collide with initial-members 127.0.0.1:8381",
                  PAIRS("initial-members", "a@127.0.0.1:8381, b@127.0.0.1:8379"));
    check_refused("choose a lower port", PAIRS("advertise-client", "b:65533"));
    check_refused("must not be off", PAIRS("peer-listen", "off"));
    derive(2, PAIRS("cluster-listen", "127.0.0.1:6383", "http-listen", "127.0.0.2:6379"));
}

TEST(auto_leaves_enough_partitions_for_twelve_large_hosts)
{
    const uint64_t memory = (uint64_t)1 << 40;

    ck_assert_uint_eq(instances_count_auto(16, memory, 1024), 8);
    ck_assert_uint_eq(instances_count_auto(64, (uint64_t)4 << 30, 1024), 4);
    ck_assert_uint_eq(instances_count_auto(256, memory, 4096), 64);
    ck_assert_uint_eq(instances_count_auto(1, memory, 16), 1);
    for (unsigned cores = 64; cores <= 256; cores *= 2) {
        ck_assert_uint_ge(3 * 1024 / (12 * instances_count_auto(cores, memory, 1024)),
                          CHANGE_TARGET_SHARE_MIN);
    }
}

UNIT_MAIN(auto_leaves_enough_partitions_for_twelve_large_hosts,
          the_first_member_keeps_the_identity_of_the_host, a_further_member_joins_through_the_first,
          each_member_advertises_its_own_replica_port, sizes_describe_the_whole_host,
          ports_that_collide_are_refused)
