/* tests/unit/node/test_join.c - the speed and the estimated time of a whole join, in virtual time.
 */
#include "base/time_units.h"
#include "keyspace/stats.h"
#include "node/wiring.h"

#include "tests/lib/harnesses/cluster.h"
#include "tests/lib/harnesses/resp_client.h"
#include "tests/lib/unit.h"

enum { BATCH = 50, SECONDS_MAX = 300 };

/* Start all hosts but the last one. Up to three will be replicas of each partition. */
static void start(struct cluster *cluster, unsigned hosts_count, uint32_t partitions_count)
{
    cluster_init(cluster, hosts_count);
    cluster_set_members(cluster, hosts_count - 1);
    cluster->options->partitions = partitions_count;
    cluster->now_ns = cluster->stats_ns = NS_PER_SECOND;
    cluster->options->n = MIN(hosts_count, 3U);
    cluster->options->r = cluster->options->w = 2;
    cluster->options->consistency = CONSISTENCY_QUORUM;
    for (unsigned i = 0; i + 1 < hosts_count; i++) {
        cluster_start(cluster, i);
    }
    cluster_run(cluster, 2 * NS_PER_SECOND);
}

static void fill(struct cluster *cluster, const char *prefix, unsigned count, int value_size)
{
    uint64_t id = cluster_connect(cluster, 0, LISTENER_STANDALONE);
    struct buf line;

    buf_init(&line, SIZE_MAX);
    for (unsigned i = 0; i < count; i++) {
        buf_printf(&line, "SET %s%u %0*u\r\n", prefix, i, value_size, i);
        if (i % BATCH == BATCH - 1) {
            cluster_send(cluster, 0, id, buf_bytes(&line));
            cluster_run(cluster, 20 * NS_PER_MS);
            buf_clear(&line);
        }
    }
    buf_release(&line);
    ck_assert_int_eq(cluster_call(cluster, 0, 0, "DBSIZE").integer, count);
}

static void join_last(struct cluster *cluster)
{
    struct host *host = &cluster->hosts[cluster->hosts_count - 1];
    struct resp_value reply = {0};

    for (unsigned i = 0; i < 100 && reply.type != RESP_BULK; i++) {
        cluster_run(cluster, 10 * NS_PER_MS);
        reply = cluster_call(cluster, 0, 0, "RF.JOIN %s %s \"\" 1 LEVEL %u", host->name,
                             host->address, host->feature_level);
    }
    ck_assert_int_eq(reply.type, RESP_BULK);
    buf_put_bytes(&host->admission, reply.text);
    host->is_initial = false;
    cluster_start(cluster, cluster->hosts_count - 1);
}

static bool is_moving(const struct cluster *cluster)
{
    const struct configuration *latest = &cluster->hosts[0].core->topology.latest;

    return latest->copies + change_moving(latest) > 0;
}

static struct quorum_stats stats_of(const struct cluster *cluster, unsigned index)
{
    struct quorum_stats stats;

    keyspace_stats(cluster->hosts[index].core->env.keyspace, &stats);
    return stats;
}

static void set_rate(struct cluster *cluster, const char *rate)
{
    struct resp_value reply =
        cluster_call(cluster, 0, 0, "CONFIG SET transfer-bytes-per-second %s", rate);

    ck_assert(resp_is_simple(&reply, "OK"));
}

/* Follow a join whose rate halves after `change_s`, or never if that is 0. From `first_s` on, the
 * estimate that the old member gives must match the real end. */
static void check_estimates(uint32_t partitions_count, unsigned change_s, unsigned first_s)
{
    struct cluster cluster;
    uint32_t estimates[SECONDS_MAX];
    unsigned end_s = 0;

    start(&cluster, 2, partitions_count);
    fill(&cluster, "key", 6000, 1000);
    set_rate(&cluster, "128kb");
    join_last(&cluster);
    for (; end_s < 3 || is_moving(&cluster); end_s++) {
        ck_assert_uint_lt(end_s, SECONDS_MAX);
        estimates[end_s] = progress_eta_s(&cluster.hosts[0].core->progress);
        if (end_s == change_s && change_s != 0) {
            set_rate(&cluster, "64kb");
        }
        cluster_run(&cluster, NS_PER_SECOND);
    }
    ck_assert_uint_gt(end_s, first_s + 30);
    for (unsigned at_s = first_s; at_s + 2 < end_s; at_s++) {
        uint32_t left_s = end_s - at_s, error_s = 3 + left_s / 10;
        ck_assert_msg(estimates[at_s] + error_s >= left_s && estimates[at_s] <= left_s + error_s,
                      "after %u s, the estimate is %u s, but %u s remain", at_s, estimates[at_s],
                      left_s);
    }
    cluster_release(&cluster);
}

/* Half of the partitions move at a time, and none is complete for the first 20 seconds. */
TEST(the_estimate_includes_large_partitions_that_have_not_begun)
{
    check_estimates(4, 0, 8);
}

TEST(the_estimate_follows_a_changing_rate)
{
    check_estimates(64, 15, 15 + 11);
}

/* Return the number of hosts that are deleting a former copy. */
static unsigned count_cleanups(struct cluster *cluster)
{
    unsigned count = 0;

    for (unsigned i = 0; i < 3; i++) {
        count += progress_own_cleanups(&cluster->hosts[i].core->progress).size > 0;
    }
    return count;
}

/* The former replicas delete their copies slowly, and the leave gives them the same partitions. */
TEST(a_leave_just_after_a_join_keeps_all_replicas_available)
{
    struct cluster cluster;

    start(&cluster, 4, 4);
    fill(&cluster, "key", 300, 100);
    for (unsigned i = 0; i < 3; i++) {
        cluster.hosts[i].drop_ns = 5 * NS_PER_SECOND;
    }
    join_last(&cluster);
    for (unsigned step = 0; step < 100 || is_moving(&cluster); step++) {
        ck_assert_uint_lt(step, 100 * SECONDS_MAX);
        cluster_run(&cluster, 10 * NS_PER_MS);
    }
    ck_assert_uint_gt(count_cleanups(&cluster), 0);
    ck_assert_int_ne(cluster_call(&cluster, 0, 0, "RF.LEAVE n4").type, RESP_ERROR);
    for (unsigned step = 0; step < 20 || is_moving(&cluster); step++) {
        ck_assert_uint_lt(step, 20 * SECONDS_MAX);
        struct resp_value reply = cluster_call(&cluster, 0, 0, "RF.WITH R 3 GET key%u", step % 100);
        ck_assert_msg(reply.type == RESP_BULK, "%.*s", (int)reply.text.size, reply.text.data);
        cluster_run(&cluster, 50 * NS_PER_MS);
    }
    ck_assert(member_table_has_left(&cluster.hosts[0].core->members, 3));
    cluster_release(&cluster);
}

static bool status_has(struct cluster *cluster, unsigned index, const char *text)
{
    struct bytes status = cluster_call(cluster, index, 0, "RF.STATUS").text;

    return memmem(status.data, status.size, text, strlen(text)) != NULL;
}

TEST(the_status_names_the_member_whose_cleanup_holds_up_a_move)
{
    struct cluster cluster;

    start(&cluster, 4, 4);
    fill(&cluster, "key", 300, 100);
    cluster.hosts[1].drop_ns = 3600 * NS_PER_SECOND;
    join_last(&cluster);
    cluster_run(&cluster, 20 * NS_PER_SECOND);
    ck_assert_uint_eq(count_cleanups(&cluster), 1);
    ck_assert(!status_has(&cluster, 0, "waiting:"));
    struct bytes json = cluster_call(&cluster, 0, 0, "RF.STATUS JSON").text;
    const struct bytes field = BYTES_LITERAL("\"cleanups_left\":1,");
    ck_assert_ptr_nonnull(memmem(json.data, json.size, field.data, field.size));
    ck_assert_int_ne(cluster_call(&cluster, 0, 0, "RF.LEAVE n4").type, RESP_ERROR);
    cluster_run(&cluster, 20 * NS_PER_SECOND);
    for (unsigned i = 0; i < 4; i++) {
        ck_assert(status_has(&cluster, i,
                             "waiting:n2 is deleting its former copies of 1 partitions, which "
                             "cannot return to it before that ends\n"));
    }
    cluster_release(&cluster);
}

TEST(the_status_names_a_member_whose_copies_stop_but_none_that_is_merely_slow)
{
    struct cluster cluster;

    start(&cluster, 4, 4);
    fill(&cluster, "key", 4000, 1000);
    set_rate(&cluster, "64kb");
    join_last(&cluster);
    cluster_run(&cluster, 10 * NS_PER_SECOND);
    ck_assert(status_has(&cluster, 0, "s remaining"));
    ck_assert(!status_has(&cluster, 0, "waiting:"));
    for (unsigned i = 0; i < 3; i++) {
        cluster.hosts[i].scan_ns = 3600 * NS_PER_SECOND;
    }
    cluster_run(&cluster, 20 * NS_PER_SECOND);
    ck_assert(status_has(&cluster, 0, "waiting:n4 is not advancing in copying"));
    cluster_release(&cluster);
}

TEST(a_slow_join_takes_one_configuration_per_second)
{
    enum { RUN_S = 5 };
    struct cluster cluster;

    start(&cluster, 2, 512);
    fill(&cluster, "key", 2000, 1000);
    set_rate(&cluster, "64kb");
    join_last(&cluster);
    cluster_run(&cluster, 2 * NS_PER_SECOND);
    const struct configuration *latest = &cluster.hosts[0].core->topology.latest;
    uint64_t number = latest->number, copies = latest->copies;
    cluster_run(&cluster, RUN_S * NS_PER_SECOND);
    ck_assert_uint_gt(copies - latest->copies, 10 * RUN_S);
    ck_assert_uint_le(latest->number - number, RUN_S + 1);
    cluster_release(&cluster);
}

TEST(a_join_has_few_configurations_and_digests)
{
    enum { PARTITIONS = 1024 };
    struct cluster cluster;

    start(&cluster, 4, PARTITIONS);
    fill(&cluster, "key", 2000, 10);
    for (unsigned i = 0; i < 3; i++) {
        cluster.hosts[i].scan_ns = 20 * NS_PER_MS;
    }
    uint64_t digests = stats_of(&cluster, 0).anti_entropy_digests_sent;
    join_last(&cluster);
    for (unsigned s = 0; s < 2 || is_moving(&cluster); s++) {
        ck_assert_uint_lt(s, SECONDS_MAX);
        cluster_run(&cluster, NS_PER_SECOND);
    }
    digests = stats_of(&cluster, 0).anti_entropy_digests_sent - digests;
    ck_assert_uint_le(cluster.hosts[0].core->topology.latest.number, 20);
    ck_assert_uint_le(digests, 10 * PARTITIONS);
    cluster_release(&cluster);
}

/* Write to the first host, one key after the other. */
static void write_for(struct cluster *cluster, unsigned seconds)
{
    uint64_t end_ns = cluster->now_ns + seconds * NS_PER_SECOND;

    for (unsigned i = 0; cluster->now_ns < end_ns; i++) {
        struct resp_value reply = cluster_call(cluster, 0, 0, "SET {tag}%u new", i * 7 % 3000);
        ck_assert(resp_is_simple(&reply, "OK"));
    }
}

/* The join takes longer than any timeout, and its only slot changes all the time. */
TEST(a_join_yields_to_the_clients_of_another_node_and_still_ends)
{
    enum { KEYS = 3000, SCAN_MS = 25, SLOW_S = 15, JOINER = 2 };
    enum { RATE = THROTTLE_TURN_UNITS * 10 / SCAN_MS }; /* Keys per second, at one percent. */
    struct cluster cluster;

    start(&cluster, 3, 1);
    cluster.options->transfer_fill_min_bytes = 0; /* The joining node merges. */
    (void)cluster_call(&cluster, 0, 0, "CONFIG SET background-share-percent 1");
    (void)cluster_call(&cluster, 1, 0, "CONFIG SET background-share-percent 1");
    fill(&cluster, "{tag}", KEYS, 10);
    write_for(&cluster, 3);
    cluster.hosts[0].scan_ns = cluster.hosts[1].scan_ns = SCAN_MS * NS_PER_MS;
    join_last(&cluster);
    /* The source checks the slot before it sends any of it. That is throttled too, and goes on when
     * the request times out and is repeated. */
    for (unsigned s = 0; stats_of(&cluster, JOINER).sync_keys == 0; s++) {
        ck_assert_uint_le(s, KEYS / RATE + 3);
        write_for(&cluster, 1);
    }
    uint64_t retried = stats_of(&cluster, JOINER).transfer_batches_retried;
    write_for(&cluster, SLOW_S);
    struct quorum_stats stats = stats_of(&cluster, JOINER);
    ck_assert_uint_ge(stats.sync_keys, RATE * (SLOW_S - 3));
    ck_assert_uint_le(stats.sync_keys, RATE * (SLOW_S + 5));

    (void)cluster_call(&cluster, 0, 0, "CONFIG SET background-share-percent 100");
    (void)cluster_call(&cluster, 1, 0, "CONFIG SET background-share-percent 100");
    write_for(&cluster, 6);
    stats = stats_of(&cluster, JOINER);
    ck_assert(!is_moving(&cluster));
    ck_assert_uint_eq(stats.transfer_batches_retried, retried);
    ck_assert_uint_ge(stats.sync_keys, KEYS);
    ck_assert_uint_le(stats.sync_keys, 2 * KEYS + KEYS / 10); /* Once per source at most. */
    cluster_release(&cluster);
}

/* Let a node join two others, and return the milliseconds that this takes. */
static uint64_t time_join(bool has_clients, bool fills)
{
    struct cluster cluster;

    start(&cluster, 3, 16);
    fill(&cluster, "key", 2000, 10000);
    write_for(&cluster, 2);
    cluster_run(&cluster, 4 * NS_PER_SECOND);
    cluster.hosts[0].sync_ns *= 2; /* The clients notice the join. */
    cluster.options->transfer_fill_min_bytes = fills;
    join_last(&cluster);
    uint64_t began_ns = cluster.now_ns;
    while (stats_of(&cluster, 2).sync_keys == 0 || is_moving(&cluster)) {
        ck_assert_uint_lt(cluster.now_ns - began_ns, SECONDS_MAX * NS_PER_SECOND);
        if (has_clients) {
            struct resp_value reply = cluster_call(&cluster, 0, 0, "SET small value");
            ck_assert(resp_is_simple(&reply, "OK"));
        }
        cluster_run(&cluster, NS_PER_MS);
    }
    uint64_t took_ms = (cluster.now_ns - began_ns) / NS_PER_MS;
    cluster_release(&cluster);
    return took_ms;
}

TEST(a_light_load_does_not_double_the_time_of_a_join)
{
    ck_assert_uint_lt(time_join(true /* has_clients */, false /* fills */),
                      2 * time_join(false /* has_clients */, false /* fills */));
}

/* A filled partition that is being written also waits for the exchanges of anti-entropy. */
TEST(a_light_load_adds_only_the_final_pulls_to_a_join_that_fills)
{
    enum { PULLS_MS = 3000 };

    ck_assert_uint_lt(time_join(true /* has_clients */, true /* fills */),
                      2 * time_join(false /* has_clients */, true /* fills */) + PULLS_MS);
}

static void report_free_space(struct cluster *cluster, unsigned index, uint64_t free_bytes)
{
    const struct shell_stats stats = {.disk_free_bytes = free_bytes};

    cluster_deliver(cluster, index, &(struct event){.type = EVENT_STATS, .stats = &stats});
}

static uint32_t load_of(const struct cluster *cluster, unsigned index)
{
    uint32_t loads[CONFIGURATION_MEMBERS_MAX] = {0};

    place_loads(&cluster->hosts[0].core->topology.place, loads, NULL);
    return loads[index];
}

static void await_end_of_moves(struct cluster *cluster)
{
    for (unsigned s = 0; s < 5 || is_moving(cluster); s++) {
        ck_assert_uint_lt(s, 60);
        cluster_run(cluster, NS_PER_SECOND);
    }
}

/* The disks fill before the first move, or while the old members copy from each other. */
TEST(a_join_ends_although_all_old_members_become_full)
{
    enum { OLD = 6, KEYS = 1000, SHARE = 64 * 3 / 7 };

    for (unsigned full_after_s = 0; full_after_s <= 6; full_after_s += 3) {
        struct cluster cluster;
        cluster_init(&cluster, OLD + 1);
        cluster_set_members(&cluster, OLD);
        cluster.options->partitions = 64;
        cluster.options->transfer_bytes_per_second = 16 * 1024;
        cluster.now_ns = NS_PER_SECOND;
        for (unsigned i = 0; i < OLD; i++) {
            cluster_start(&cluster, i);
        }
        cluster_run(&cluster, 2 * NS_PER_SECOND);
        for (unsigned i = 0; i < OLD; i++) {
            report_free_space(&cluster, i, 1ULL << 40);
        }
        fill(&cluster, "key", KEYS, 1000);
        join_last(&cluster);
        cluster_run(&cluster, NS_PER_MS);
        report_free_space(&cluster, OLD, 1ULL << 40);
        cluster_run(&cluster, full_after_s * NS_PER_SECOND);
        ck_assert_uint_lt(load_of(&cluster, OLD), SHARE);
        for (unsigned i = 0; i < OLD; i++) {
            report_free_space(&cluster, i, cluster.options->disk_reserve_bytes / 2);
        }
        await_end_of_moves(&cluster);
        ck_assert_uint_ge(load_of(&cluster, OLD), SHARE);
        for (unsigned i = 0; i < OLD; i++) {
            report_free_space(&cluster, i, 1ULL << 40);
        }
        await_end_of_moves(&cluster);
        for (unsigned i = 0; i <= OLD; i++) {
            ck_assert_uint_ge(load_of(&cluster, i), SHARE);
        }
        ck_assert_int_eq(cluster_call(&cluster, 0, 0, "DBSIZE").integer, KEYS);
        cluster_release(&cluster);
    }
}

UNIT_MAIN(a_light_load_does_not_double_the_time_of_a_join,
          a_light_load_adds_only_the_final_pulls_to_a_join_that_fills,
          a_join_has_few_configurations_and_digests,
          a_join_ends_although_all_old_members_become_full,
          the_estimate_includes_large_partitions_that_have_not_begun,
          the_estimate_follows_a_changing_rate,
          a_leave_just_after_a_join_keeps_all_replicas_available,
          the_status_names_the_member_whose_cleanup_holds_up_a_move,
          the_status_names_a_member_whose_copies_stop_but_none_that_is_merely_slow,
          a_slow_join_takes_one_configuration_per_second,
          a_join_yields_to_the_clients_of_another_node_and_still_ends)
