/* tests/unit/node/test_status.c - the causes that RF.STATUS names, and the sizes in plans. */
#include "base/time_units.h"
#include "node/wiring.h"

#include "tests/lib/fakes/memory.h"
#include "tests/lib/harnesses/cluster.h"
#include "tests/lib/harnesses/resp_client.h"
#include "tests/lib/unit.h"

enum { N1, N2, N3, N4, NODES_MAX };

static struct cluster cluster;
/* By sender and receiver. A cut of TCP alone is one of `is_cut` that datagrams bypass. */
static bool is_cut[NODES_MAX][NODES_MAX], drops_udp[NODES_MAX][NODES_MAX];
static bool is_sending_datagram;

static bool on_effect(struct cluster *unused, unsigned index, struct effect *effect)
{
    (void)unused;
    is_sending_datagram = effect->type == EFFECT_PEER_UDP;
    return !is_sending_datagram || !drops_udp[index][effect->peer_udp.member];
}

static struct route route(struct cluster *unused, unsigned from, unsigned to)
{
    bool is_datagram = is_sending_datagram;

    (void)unused;
    is_sending_datagram = false;
    return (struct route){cluster.network_ns, .is_cut = !is_datagram && is_cut[from][to]};
}

static void run_s(uint64_t seconds)
{
    cluster_run(&cluster, seconds * NS_PER_SECOND);
}

static void start(unsigned count)
{
    memset(is_cut, 0, sizeof(is_cut));
    memset(drops_udp, 0, sizeof(drops_udp));
    cluster_init(&cluster, count);
    cluster_set_members(&cluster, count);
    cluster.options->partitions = 16;
    cluster.now_ns = cluster.stats_ns = NS_PER_SECOND;
    cluster.hooks = (struct cluster_hooks){.route = route, .effect = on_effect};
    for (unsigned i = 0; i < count; i++) {
        cluster_start(&cluster, i);
    }
    run_s(5);
}

static void cut_tcp(unsigned a, unsigned b)
{
    is_cut[a][b] = is_cut[b][a] = true;
}

/* Drop all packets of one direction. TCP then fails in both, for lack of acknowledgments. */
static void drop(unsigned from, unsigned to)
{
    cut_tcp(from, to);
    drops_udp[from][to] = true;
}

static const char *ask(unsigned index, const char *command)
{
    struct bytes reply = cluster_call(&cluster, index, 0, "%s", command).text;

    return arena_printf(&cluster.arena, "%.*s", (int)reply.size, reply.data);
}

static void expect_in(const char *text, const char *part)
{
    ck_assert_msg(strstr(text, part) != NULL, "'%s' is missing in:\n%.1500s", part, text);
}

/* The status must have `part`, and must name no subcommand, such as `ringfort replace`. */
static void expect_cause(unsigned index, const char *part)
{
    const char *text = ask(index, "RF.STATUS");

    expect_in(text, part);
    ck_assert_msg(strstr(text, "`ringfort ") == NULL, "harmful advice in:\n%.1500s", text);
}

static void expect_healthy(unsigned index)
{
    ck_assert_int_eq(strncmp(ask(index, "RF.STATUS"), "verdict: healthy;", 17), 0);
}

START_TEST(neither_side_of_a_partition_gives_up_the_other)
{
    start(3);
    expect_healthy(N1);
    for (unsigned i = N1; i <= N2; i++) {
        drop(i, N3);
        drop(N3, i);
    }
    for (unsigned round = 0; round < 3; round++) {
        run_s(10);
        expect_cause(N1, "may be running");
        /* A host that has lost power looks the same. */
        expect_cause(N1, "if you have made sure that it will never run again, see ");
        expect_cause(N3, "may be running and serving clients");
        cluster_reset(&cluster, N1, N3); /* As TCP does after its timeout. */
        cluster_reset(&cluster, N2, N3);
        expect_cause(N1, "verdict: degraded;");
        expect_cause(N3, "verdict: unavailable;");
    }
    cluster_release(&cluster);
}
END_TEST

START_TEST(a_member_that_has_exited_can_be_replaced)
{
    start(3);
    cluster_kill(&cluster, N3, false /* power */);
    for (unsigned i = 0; i < 10; i++) {
        run_s(1);
        expect_in(ask(N1, "RF.STATUS"), "`ringfort replace n3 ");
        expect_in(ask(N1, "RF.STATUS JSON"), "\"broken_links\":[]");
    }
    cluster_release(&cluster);
}
END_TEST

START_TEST(every_member_names_the_direction_of_a_cut)
{
    start(3);
    drop(N3, N2);
    run_s(15);
    expect_cause(N1,
                 "\nlink_down: the link from n3 to n2 is down, while the other direction works");
    expect_cause(N2, "running (n1 reaches it), but the link from n3 to n2 is down, and perhaps");
    expect_cause(N3, "running (n1 reaches it), but the link from n3 to n2 is down, while");
    drop(N2, N3);
    run_s(15);
    expect_cause(N1, "\nlink_down: the link between n2 and n3 is down in both directions");
    memset(drops_udp, 0, sizeof(drops_udp));
    run_s(15);
    expect_cause(N1, "between n2 and n3 passes some packets, but no TCP");
    expect_cause(N2, "between n2 and n3 passes some packets, but no TCP");
    memset(is_cut, 0, sizeof(is_cut));
    cluster_heal(&cluster, N2, N3);
    run_s(5);
    expect_healthy(N1);
    cluster_release(&cluster);
}
END_TEST

START_TEST(blocked_udp_is_named_until_it_passes_again)
{
    start(3);
    drops_udp[N1][N3] = true;
    run_s(15);
    expect_cause(N1, "\nudp_blocked: UDP between n1 and n3 is blocked");
    expect_cause(N3, "\nudp_blocked: UDP between n3 and n1 is blocked");
    expect_healthy(N2);
    drops_udp[N1][N3] = false;
    run_s(3);
    expect_healthy(N1);
    cluster_release(&cluster);
}
END_TEST

START_TEST(every_member_plans_with_the_real_size_of_a_hash_tag)
{
    start(4);
    (void)ask(N1, "EVAL redis.call(ARGV[1],KEYS[1],ARGV[2]:rep(204800)) 1 {tag}a set x");
    run_s(2);
    for (unsigned i = N1; i <= N4; i++) {
        const char *plan = ask(i, "RF.SETN 4 PLAN");
        expect_in(plan, "0.00 to 1.33 of their fair share now, 1.00 to 1.00 afterward");
        expect_in(plan, " 0 B    200 KB ");
        expect_in(plan, " 200 KB    200 KB ");
    }
    cluster_release(&cluster);
}
END_TEST

START_TEST(a_node_that_starts_beside_a_hung_disk_becomes_ready)
{
    start(3);
    cluster_hang_disk(&cluster, N1, cluster.now_ns + 60 * NS_PER_SECOND);
    (void)ask(N2, "SET key value");
    run_s(5);
    cluster_kill(&cluster, N3, false /* power */);
    run_s(1);
    cluster_start(&cluster, N3);
    run_s(10);
    expect_in(ask(N3, "RF.STATUS"),
              "\nready:yes\naccepts_traffic:yes\nsafe_to_restart:no, n1 cannot store");
    cluster_release(&cluster);
}
END_TEST

START_TEST(the_verdict_counts_no_hung_disk_toward_a_quorum)
{
    start(3);
    cluster_hang_disk(&cluster, N1, cluster.now_ns + 60 * NS_PER_SECOND);
    run_s(6);
    expect_in(ask(N2, "RF.STATUS"), "verdict: needs attention;");
    cluster_kill(&cluster, N3, false /* power */);
    run_s(1);
    expect_in(ask(N2, "RF.STATUS"), "verdict: stalled; n2 reaches 2 of 3 members, but 16 of 16 ");
    cluster_release(&cluster);
}
END_TEST

START_TEST(slow_disks_that_still_form_quorums_do_not_stall_the_cluster)
{
    start(3);
    for (unsigned i = N1; i <= N2; i++) {
        cluster.hosts[i].sync_ns = 150 * NS_PER_MS;
        cluster_watch_disk(&cluster, i, 60);
    }
    run_s(6);
    expect_in(ask(N3, "SET key value"), "OK");
    for (unsigned i = N1; i <= N3; i++) {
        expect_in(ask(i, "RF.STATUS"), "verdict: needs attention;");
    }
    cluster_release(&cluster);
}
END_TEST

/* No alert knows the cause: the replicas answer every PING, but too late for a write. */
START_TEST(every_member_reports_the_failures_of_one)
{
    start(3);
    cluster.network_ns = 300 * NS_PER_MS;
    for (unsigned i = 0; i < 2; i++) {
        expect_in(ask(N2, "SET key value"), "UNCERTAIN");
    }
    cluster.network_ns = NS_PER_MS;
    run_s(3);
    for (unsigned i = N1; i <= N3; i++) {
        expect_in(ask(i, "RF.STATUS"), "verdict: failing;");
        expect_in(ask(i, "RF.STATUS"),
                  "\nrequests_failing: n2 has just failed requests, with -UNCERTAIN");
        expect_in(ask(i, "RF.STATUS"), "\nready:yes\naccepts_traffic:yes\n");
    }
    run_s(15);
    expect_healthy(N1);
    cluster_release(&cluster);
}
END_TEST

START_TEST(a_write_stall_holds_back_the_restart_of_another_member)
{
    struct shell_stats stats = {.disk_free_bytes = 1ULL << 40, .storage.write_stopped = true};
    struct event event = {.type = EVENT_STATS, .stats = &stats};

    start(3);
    cluster.stats_ns = 0;
    run_s(2);
    cluster_deliver(&cluster, N1, &event);
    run_s(2);
    expect_in(ask(N2, "RF.STATUS"), "\nsafe_to_restart:no, n1 cannot store");
    stats.storage.write_stopped = false;
    cluster_deliver(&cluster, N1, &event);
    run_s(2);
    expect_in(ask(N2, "RF.STATUS"), "\nsafe_to_restart:yes");
    cluster_release(&cluster);
}
END_TEST

START_TEST(a_handoff_that_waits_for_a_hung_disk_is_named)
{
    start(4);
    cluster_hang_disk(&cluster, N1, cluster.now_ns + 60 * NS_PER_SECOND);
    run_s(6);
    expect_in(ask(N2, "RF.STATUS JSON"), "check that disk\"}]");
    (void)ask(N2, "RF.LEAVE n1");
    run_s(10);
    expect_in(ask(N2, "RF.STATUS"),
              "\nhandoff_blocked: handoff is waiting for n1, whose disk hangs");
    cluster_release(&cluster);
}
END_TEST

START_TEST(a_scrub_finds_a_corrupt_block_of_the_metadata)
{
    struct bytes key;

    start(3);
    cluster_kill(&cluster, N3, false /* power */); /* N1 thus keeps its store. */
    struct storage *storage = cluster.hosts[N1].directory.storage;
    ck_assert(memory_pick(storage, STORAGE_META, 0, &key));
    ck_assert(memory_corrupt(storage, STORAGE_META, key, MEMORY_CORRUPT_UNREADABLE, 0));
    run_s(5);
    ck_assert_ptr_null(strstr(ask(N1, "RF.STATUS"), "corrupt"));
    (void)cluster_call(&cluster, N1, 0, "RF.SCRUB");
    run_s(5);
    expect_in(ask(N1, "RF.STATUS"), "\ncorruption: a data file is corrupt");
    cluster_release(&cluster);
}
END_TEST

UNIT_MAIN(a_scrub_finds_a_corrupt_block_of_the_metadata,
          neither_side_of_a_partition_gives_up_the_other, a_member_that_has_exited_can_be_replaced,
          every_member_names_the_direction_of_a_cut, blocked_udp_is_named_until_it_passes_again,
          every_member_plans_with_the_real_size_of_a_hash_tag,
          a_node_that_starts_beside_a_hung_disk_becomes_ready,
          the_verdict_counts_no_hung_disk_toward_a_quorum,
          slow_disks_that_still_form_quorums_do_not_stall_the_cluster,
          every_member_reports_the_failures_of_one,
          a_write_stall_holds_back_the_restart_of_another_member,
          a_handoff_that_waits_for_a_hung_disk_is_named)
