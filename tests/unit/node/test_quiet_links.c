/* tests/unit/node/test_quiet_links.c - what an idle node sends, and what it notices nevertheless.
 */
#include "base/time_units.h"
#include "keyspace/membership.h"
#include "node/wiring.h"

#include "tests/lib/harnesses/cluster.h"
#include "tests/lib/harnesses/resp_client.h"
#include "tests/lib/unit.h"

enum { NODES = 24, TYPES_COUNT = 256 };

static struct cluster cluster;
static unsigned frames[TYPES_COUNT], frames_count; /* Sent by all nodes. */
static uint64_t sides[2];                          /* The links between these two sets are cut. */
static bool drops_datagrams;
static uint16_t holder, other; /* A replica of the only partition, and a member without it. */

static bool observe(struct cluster *unused, unsigned index, struct effect *effect)
{
    struct bytes sent =
        effect->type == EFFECT_PEER_SEND ? effect->peer_send.bytes : (struct bytes){0};

    (void)unused, (void)index;
    for (size_t at = 0; at < sent.size; at += 4 + be32_at(sent.data + at)) {
        frames[sent.data[at + 4]]++;
        frames_count++;
    }
    return effect->type != EFFECT_PEER_UDP || !drops_datagrams;
}

static struct route route(struct cluster *unused, unsigned from, unsigned to)
{
    uint64_t ends = 1ULL << from | 1ULL << to;

    (void)unused;
    return (struct route){.delay_ns = cluster.network_ns,
                          .is_cut = (ends & sides[0]) != 0 && (ends & sides[1]) != 0};
}

static struct node *core(unsigned index)
{
    return cluster.hosts[index].core;
}

static void run_ms(uint64_t ms)
{
    cluster_run(&cluster, ms * NS_PER_MS);
}

/* Start a cluster with one partition, and let its links become quiet. */
static void start(unsigned nodes_count)
{
    sides[0] = sides[1] = 0;
    drops_datagrams = false;
    cluster_init(&cluster, nodes_count + 1); /* The last host may join. */
    for (unsigned i = 0; i < nodes_count; i++) {
        (void)snprintf(cluster.hosts[i].rack, sizeof(cluster.hosts[i].rack), "r%u", i % 3);
    }
    cluster_set_members(&cluster, nodes_count);
    cluster.options->partitions = 1;
    cluster.options->requests_max = 1000;
    cluster.now_ns = cluster.stats_ns = NS_PER_SECOND;
    cluster.hooks = (struct cluster_hooks){.route = route, .effect = observe};
    for (unsigned i = 0; i < nodes_count; i++) {
        cluster_start(&cluster, i);
    }
    run_ms(5000);
    holder = core(0)->topology.latest.partitions[0].new.members[0];
    for (other = 0; keyspace_is_partner(core(holder)->env.keyspace, other); other++) {
    }
    memset(frames, 0, sizeof(frames));
    frames_count = 0;
}

static unsigned idle_frames_per_node(unsigned nodes_count)
{
    start(nodes_count);
    run_ms(3000);
    cluster_release(&cluster);
    return frames_count / nodes_count;
}

START_TEST(idle_messages_do_not_grow_with_the_cluster)
{
    ck_assert_uint_le(idle_frames_per_node(NODES), idle_frames_per_node(NODES / 4));
}
END_TEST

START_TEST(links_are_watched_once_they_are_used)
{
    start(NODES);
    sides[0] = 1ULL << other;
    sides[1] = ~sides[0];
    cluster_send(&cluster, other, cluster_connect(&cluster, other, LISTENER_STANDALONE),
                 BYTES_LITERAL("INFO clients\r\n"));
    run_ms(1100);
    for (uint16_t i = 0; i < NODES; i++) {
        ck_assert(link_is_up(&core(other)->links, i) == (i == other));
    }
    cluster_release(&cluster);
}
END_TEST

/* No other node can report this failure. */
START_TEST(a_write_survives_the_silent_cut_of_a_quiet_link)
{
    for (unsigned i = 0; i < 3; i++) {
        start(NODES);
        sides[0] = 1ULL << other;
        sides[1] = 1ULL << core(0)->topology.latest.partitions[0].new.members[i];
        ck_assert_int_eq(cluster_call(&cluster, other, 0, "SET k v").type, RESP_SIMPLE);
        ck_assert_int_eq(cluster_call(&cluster, other, 0, "INCR n").type, RESP_INTEGER);
        cluster_release(&cluster);
    }
}
END_TEST

START_TEST(both_sides_of_a_split_find_all_that_they_have_lost)
{
    start(NODES);
    sides[0] = 0x3ff;
    sides[1] = ~sides[0];
    run_ms(4000);
    for (unsigned i = 0; i < NODES * NODES; i++) {
        ck_assert(link_is_up(&core(i / NODES)->links, (uint16_t)(i % NODES)) !=
                  route(&cluster, i / NODES, i % NODES).is_cut);
    }
    cluster_release(&cluster);
}
END_TEST

static const struct view_member *holder_as_seen_by(unsigned index)
{
    return &view_cache_get(&core(index)->view)->members[holder];
}

START_TEST(all_members_learn_of_a_cut_between_partners_and_of_its_end)
{
    start(NODES);
    uint16_t partner = core(0)->topology.latest.partitions[0].new.members[1];
    sides[0] = 1ULL << holder;
    sides[1] = 1ULL << partner;
    run_ms(7500);
    for (unsigned i = 0; i < NODES; i++) {
        ck_assert(view_member_misses(holder_as_seen_by(i), partner) == (i != partner));
        ck_assert_int_eq(holder_as_seen_by(i)->verdict.state, RUMOR_ALIVE);
    }
    sides[0] = sides[1] = 0;
    cluster_heal(&cluster, holder, partner);
    run_ms(1200);
    for (unsigned i = 0; i < NODES; i++) {
        ck_assert(holder_as_seen_by(i)->has_health);
        ck_assert_uint_eq(holder_as_seen_by(i)->unreached_count, 0);
    }
    cluster_release(&cluster);
}
END_TEST

static bool status_has(unsigned index, const char *part)
{
    struct bytes reply = cluster_call(&cluster, index, 0, "RF.STATUS").text;

    return memmem(reply.data, reply.size, part, strlen(part)) != NULL;
}

/* Without a second replica, the transactions that `other` coordinates would have no quorum. */
START_TEST(a_cut_between_members_without_a_common_partition_holds_back_a_restart)
{
    start(6);
    uint16_t partner = core(0)->topology.latest.partitions[0].new.members[1];
    ck_assert(status_has(partner, "safe_to_restart:yes"));
    sides[0] = 1ULL << holder;
    sides[1] = 1ULL << other;
    run_ms(4000);
    ck_assert(status_has(partner, " cannot reach "));
    run_ms(6000);
    ck_assert(status_has(partner, " is down, and perhaps the other direction"));
    cluster_release(&cluster);
}
END_TEST

/* Check that `next` may not restart while the link between `from` and `to` stays cut for `cut_ms`,
 * and that it may once the link is healed. */
static void check_restart_waits_for_link(unsigned next, unsigned from, unsigned to, unsigned cut_ms)
{
    for (unsigned ms = 0; ms < cut_ms; ms += 2) {
        ck_assert_msg(status_has(next, "safe_to_restart:no"),
                      "%u is safe after %u ms of the cut between %u and %u", next, ms, from, to);
        run_ms(2);
    }
    sides[0] = sides[1] = 0;
    cluster_heal(&cluster, from, to);
    run_ms(5000);
    ck_assert(status_has(next, "safe_to_restart:yes"));
}

/* In a rolling restart, the next node may be the first to which the previous one connects. */
START_TEST(a_restarted_replica_holds_back_the_next_restart_until_it_reaches_all)
{
    for (unsigned variant = 0; variant < 6 * 6; variant++) {
        unsigned next = variant / 6, late = variant % 6;
        start(6);
        const struct configured_set replicas = core(0)->topology.latest.partitions[0].new;
        uint16_t restarted = replicas.members[1];
        if (configured_set_has(&replicas, (uint16_t)next) && next != restarted &&
            late != restarted && late != next) {
            cluster.network_ns = 5 * NS_PER_MS;
            cluster_kill(&cluster, restarted, false /* power */);
            run_ms(500);
            sides[0] = 1ULL << restarted;
            sides[1] = 1ULL << late;
            cluster_start(&cluster, restarted);
            check_restart_waits_for_link(next, restarted, late, 1500);
        }
        cluster_release(&cluster);
    }
}
END_TEST

/* The replica that `other` has yet to reach still considers it dead. */
START_TEST(a_member_without_a_common_partition_holds_back_a_restart_until_it_reaches_all)
{
    start(6);
    uint16_t next = core(0)->topology.latest.partitions[0].new.members[1];
    cluster_kill(&cluster, other, false /* power */);
    run_ms(15000);
    sides[0] = 1ULL << other;
    sides[1] = 1ULL << holder;
    cluster_start(&cluster, other);
    while (!link_is_up(&core(next)->links, other)) {
        run_ms(2);
    }
    check_restart_waits_for_link(next, other, holder, 3000);
    cluster_release(&cluster);
}
END_TEST

START_TEST(a_corrupt_file_is_known_everywhere_and_holds_back_a_restart)
{
    start(6);
    const uint16_t *replicas = core(0)->topology.latest.partitions[0].new.members;
    cluster.hosts[replicas[1]].scan_ns = cluster.hosts[replicas[2]].scan_ns = 60 * NS_PER_SECOND;
    ck_assert_int_eq(cluster_call(&cluster, holder, 0, "SET k v").type, RESP_SIMPLE);
    struct shell_stats stats = core(holder)->env.shell;
    stats.storage.has_corrupt_file = true;
    cluster_deliver(&cluster, holder, &(struct event){.type = EVENT_STATS, .stats = &stats});
    run_ms(1200);
    ck_assert(status_has(other, "\ncorruption: a data file of "));
    ck_assert(status_has(replicas[1], " cannot read all its records"));
    ck_assert(status_has(other, "safe_to_restart:yes"));
    cluster_release(&cluster);
}
END_TEST

START_TEST(a_dead_partner_is_reported_only_to_partners)
{
    start(NODES);
    const uint16_t *replicas = core(holder)->topology.latest.partitions[0].new.members;
    uint64_t news_ns = core(holder)->heartbeat.news_ns;
    uint16_t dead = MAX(replicas[1], replicas[2]); /* Not the Sentinel master, which is news. */
    cluster_kill(&cluster, dead, false /* power */);
    run_ms(8000);
    ck_assert(view_member_misses(holder_as_seen_by(MIN(replicas[1], replicas[2])), dead));
    ck_assert(!view_member_misses(holder_as_seen_by(other), dead));
    ck_assert_uint_eq(core(holder)->heartbeat.news_ns, news_ns);
    cluster_release(&cluster);
}
END_TEST

START_TEST(a_report_cannot_name_an_unknown_member)
{
    start(6);
    const uint16_t named[] = {UINT16_MAX, holder, other, 6};
    member_health_on_report(&core(other)->health, holder,
                            &(struct control_health){.unreached = named, .unreached_count = 4});
    ck_assert_uint_eq(holder_as_seen_by(other)->unreached_count, 1);
    ck_assert(view_member_misses(holder_as_seen_by(other), other));
    cluster_release(&cluster);
}
END_TEST

START_TEST(quiet_members_stay_alive_without_udp)
{
    start(NODES);
    drops_datagrams = true;
    for (unsigned i = 0; i < NODES; i++) {
        run_ms(200);
        ck_assert(liveness_all_alive(&core(i)->liveness));
    }
    cluster_release(&cluster);
}
END_TEST

START_TEST(a_new_member_has_twenty_seconds_to_start)
{
    struct verdict verdict;

    start(4);
    (void)cluster_call(&cluster, 0, 0, "RF.JOIN new %s r0 1 LEVEL %u", cluster.hosts[4].address,
                       cluster.hosts[4].feature_level);
    run_ms(19500);
    ck_assert_uint_eq(core(0)->members.count, 5);
    ck_assert(!link_is_up(&core(0)->links, 4));
    ck_assert(liveness_all_alive(&core(0)->liveness));
    run_ms(3000);
    ck_assert(!liveness_all_alive(&core(0)->liveness));
    run_ms(10000);
    liveness_describe(&core(0)->liveness, 4, &verdict);
    ck_assert_int_eq(verdict.state, RUMOR_DEAD);
    cluster_release(&cluster);
}
END_TEST

/* The partners of a node may be down when it returns with an old copy of its data. */
START_TEST(a_commit_is_known_beyond_the_partners_within_a_second)
{
    unsigned witnesses[2] = {0};

    start(NODES);
    uint64_t before = durability_reported_commit(&core(holder)->durability);
    ck_assert_int_eq(cluster_call(&cluster, holder, 0, "SET k v").type, RESP_SIMPLE);
    run_ms(1100);
    for (uint16_t i = 0; i < NODES; i++) {
        witnesses[keyspace_is_partner(core(holder)->env.keyspace, i)] +=
            core(i)->records.items[holder].commit > before;
    }
    ck_assert_uint_eq(witnesses[true], 2);
    ck_assert_uint_gt(witnesses[false], 0);
    cluster_release(&cluster);
}
END_TEST

START_TEST(a_jump_of_all_clocks_leaves_none_skewed)
{
    start(NODES);
    for (unsigned i = 0; i < NODES; i++) {
        cluster.hosts[i].skew_ms = 60000;
    }
    run_ms(2000);
    for (unsigned i = 0; i < NODES * NODES; i++) {
        ck_assert(!core(i / NODES)->clock_skew.clocks[i % NODES].skewed);
    }
    cluster_release(&cluster);
}
END_TEST

START_TEST(a_lost_message_is_passed_over_in_time_and_then_forgotten)
{
    const uint64_t lost = publication_id(1, 1);

    start(NODES);
    link_send_control(
        &core(holder)->links, core(holder)->links.peers[other].connection,
        (struct control){.type = WIRE_PUBLISH, .publish.order = {publication_id(1, 2), &lost, 1}});
    run_ms(1500);
    ck_assert_uint_eq(core(other)->delivery.passed_over, 1);
    run_ms(10000);
    ck_assert(!pubsub_bus_needs_pongs(&core(other)->bus));
    cluster_release(&cluster);
}
END_TEST

START_TEST(statistics_reach_all_members_at_a_fixed_rate)
{
    start(NODES);
    for (unsigned i = 0; i < 40; i++) {
        ck_assert_int_eq(cluster_call(&cluster, holder, 0, "SET k%u v", i).type, RESP_SIMPLE);
        run_ms(100);
    }
    run_ms(4000);
    ck_assert_uint_le(frames[MESSAGE_DATASET], 3 * NODES);
    ck_assert_uint_le(frames[WIRE_SERVER_QUERY], 3 * NODES);
    ck_assert_uint_eq(keyspace_dataset(core(other)->env.keyspace)->databases[0].keys, 40);
    cluster_release(&cluster);
}
END_TEST

START_TEST(idle_tracking_and_unwanted_messages_leave_links_quiet)
{
    start(NODES);
    run_ms(10000);
    unsigned idle_pings = frames[WIRE_PING];
    cluster_send(&cluster, other, cluster_connect(&cluster, other, LISTENER_STANDALONE),
                 BYTES_LITERAL("HELLO 3\r\nCLIENT TRACKING ON\r\n"));
    run_ms(3000);
    memset(frames, 0, sizeof(frames));
    for (unsigned i = 0; i < 20; i++) {
        ck_assert_int_eq(cluster_call(&cluster, holder, 0, "PUBLISH c m").type, RESP_INTEGER);
        run_ms(500);
    }
    ck_assert_uint_ge(frames[MESSAGE_TRACK], NODES - 1);
    ck_assert_uint_eq(frames[WIRE_PUBLISH], 0);
    ck_assert_uint_lt(frames[WIRE_PING], idle_pings + NODES);
    cluster_release(&cluster);
}
END_TEST

START_TEST(the_status_of_many_members_lists_racks_and_failures)
{
    start(33);
    for (unsigned i = 1; i < 33; i += 3) {
        cluster_kill(&cluster, i, false /* power */);
    }
    run_ms(100);
    struct bytes reply = cluster_call(&cluster, 0, 0, "RF.STATUS").text;
    const char *text = arena_printf(&cluster.arena, "%.*s", (int)reply.size, reply.data);
    ck_assert_ptr_nonnull(strstr(text, "\nmember_down: and 3 more"));
    ck_assert_ptr_nonnull(strstr(text, "\nr1    down   0 of 11 "));
    ck_assert_ptr_nonnull(strstr(text, "\nn0032   down "));
    ck_assert_ptr_null(strstr(text, "\nn0033 "));
    ck_assert_ptr_nonnull(strstr(text, "\nand 21 more that are live"));
    cluster_release(&cluster);
}
END_TEST

UNIT_MAIN(idle_messages_do_not_grow_with_the_cluster, links_are_watched_once_they_are_used,
          a_write_survives_the_silent_cut_of_a_quiet_link,
          both_sides_of_a_split_find_all_that_they_have_lost, quiet_members_stay_alive_without_udp,
          a_new_member_has_twenty_seconds_to_start,
          all_members_learn_of_a_cut_between_partners_and_of_its_end,
          a_cut_between_members_without_a_common_partition_holds_back_a_restart,
          a_restarted_replica_holds_back_the_next_restart_until_it_reaches_all,
          a_member_without_a_common_partition_holds_back_a_restart_until_it_reaches_all,
          a_corrupt_file_is_known_everywhere_and_holds_back_a_restart,
          a_dead_partner_is_reported_only_to_partners, a_report_cannot_name_an_unknown_member,
          a_commit_is_known_beyond_the_partners_within_a_second,
          a_jump_of_all_clocks_leaves_none_skewed,
          a_lost_message_is_passed_over_in_time_and_then_forgotten,
          statistics_reach_all_members_at_a_fixed_rate,
          idle_tracking_and_unwanted_messages_leave_links_quiet,
          the_status_of_many_members_lists_racks_and_failures)
