/* tests/unit/gossip/test_gossip.c - the guarantees of SWIM and Lifeguard, and of this project's
 * extensions. */
#include "tests/lib/harnesses/gossip_world.h"

#include "tests/lib/unit.h"

static struct gossip_world world;

static void begin(uint16_t count, uint64_t seed)
{
    gossip_world_init(&world, count, seed);
    gossip_world_start_all(&world);
    gossip_world_run(&world, 20000);
}

static void end(void)
{
    gossip_world_release(&world);
}

static struct gossip_stats stats_of(uint16_t node)
{
    struct gossip_stats stats;
    gossip_stats(world.nodes[node].gossip, &stats);
    return stats;
}

/* -- SWIM. */

/* SWIM 3.1: the load on each member is independent of the cluster size. */
TEST(each_member_sends_as_much_in_small_groups_as_in_large_ones)
{
    static const uint16_t COUNTS[] = {5, 100};
    for (unsigned i = 0; i < ARRAY_COUNT(COUNTS); i++) {
        begin(COUNTS[i], 1);
        gossip_world_run(&world, 200 * GOSSIP_PROBE_MS); /* All members know each other by now. */
        uint64_t before = world.sent;
        gossip_world_run(&world, 100 * GOSSIP_PROBE_MS);
        double sent = (double)(world.sent - before) / COUNTS[i] / 100;
        ck_assert_double_ge(sent, 1.9); /* A PING and an ACK in each period. */
        ck_assert_double_le(sent, 2.1);
        end();
    }
}

/* SWIM 4.3: round-robin over a shuffled list probes every member within 2n - 1 periods. */
TEST(a_dead_member_is_suspected_within_two_rounds_of_any_single_observer)
{
    for (uint64_t seed = 0; seed < 10; seed++) {
        begin(2, seed);
        gossip_world_kill(&world, 1);
        gossip_world_watch(&world, 1);
        gossip_world_run(&world, (2 * 2 - 1 + 1) * GOSSIP_PROBE_MS);
        ck_assert_uint_ne(world.suspected_ns, 0);
        end();
    }
}

/* SWIM 3.1: the expected time to first detection is e / (e - 1) periods, for any n. */
TEST(detection_takes_the_same_few_periods_in_any_group)
{
    uint64_t sum_ns = 0;
    for (uint64_t seed = 0; seed < 20; seed++) {
        begin(50, seed);
        gossip_world_kill(&world, 7);
        gossip_world_watch(&world, 7);
        uint64_t killed_ns = world.now_ns;
        gossip_world_run(&world, 10 * GOSSIP_PROBE_MS);
        ck_assert_uint_ne(world.suspected_ns, 0);
        sum_ns += world.suspected_ns - killed_ns;
        end();
    }
    /* 1.58 periods until the probe starts, and one more until it ends. */
    ck_assert_double_le((double)sum_ns / 20 / GOSSIP_MS / GOSSIP_PROBE_MS, 3.2);
}

TEST(all_learn_of_a_death_and_nobody_else_dies)
{
    begin(40, 3);
    gossip_world_kill(&world, 11);
    ck_assert(gossip_world_until(&world, 30000, gossip_world_knows_dead) != UINT64_MAX);
    ck_assert(gossip_world_knows_living(&world));
    ck_assert_uint_eq(world.false_deaths, 0);
    const struct rumor *rumor = &gossip_record(world.nodes[0].gossip, 11)->rumor;
    ck_assert_uint_ge(rumor->accusers_count, 2);
    end();
}

static bool cut_0_1(struct gossip_world *it, uint16_t from, uint16_t to, struct bytes datagram)
{
    (void)it;
    (void)datagram;
    return from + to != 1;
}

/* SWIM 3.1: with indirect probes, a broken link between two members causes no suspicion. */
TEST(a_cut_between_two_members_is_bridged_by_others)
{
    begin(5, 4);
    world.on_send = cut_0_1;
    gossip_world_watch(&world, 1);
    gossip_world_run(&world, 60000);
    ck_assert_uint_eq(world.suspected_ns, 0);
    ck_assert_uint_eq(stats_of(0).health, 0);
    end();
}

/* Two members restart on new addresses and cannot find each other, so a third reports the address.
 * A member that is reachable directly needs no such report. */
TEST(an_indirect_probe_reports_a_members_new_address)
{
    begin(5, 4);
    gossip_world_run(&world, 60000);
    ck_assert_uint_eq(world.found, 0);
    world.on_send = cut_0_1;
    gossip_world_run(&world, 60000);
    ck_assert_uint_eq(world.found, 1U << (5 * 0 + 1) | 1U << (5 * 1 + 0));
    end();
}

/* -- Lifeguard. */

/* A member that replies late is suspected at times, but refutes and stays alive. */
TEST(a_loss_of_a_tenth_of_all_messages_kills_nobody)
{
    begin(20, 5);
    world.lost_permille = 100;
    gossip_world_run(&world, 600000);
    ck_assert_uint_eq(world.false_deaths, 0);
    world.lost_permille = 0;
    gossip_world_run(&world, 20000);
    ck_assert(gossip_world_knows_living(&world));
    end();
}

/* Local health: a node that receives nothing assumes that it is at fault and probes less often. */
TEST(a_node_that_cannot_receive_slows_down_and_kills_no_member)
{
    begin(5, 6);
    world.nodes[2].deaf = true;
    gossip_world_run(&world, 60000);
    for (uint16_t i = 0; i < 5; i++) {
        for (uint16_t j = 0; j < 5 && i != 2; j++) {
            ck_assert_int_eq(gossip_world_state(&world, i, j), j == 2 ? RUMOR_DEAD : RUMOR_ALIVE);
        }
        ck_assert_int_ne(gossip_world_state(&world, 2, i), RUMOR_DEAD);
        ck_assert_uint_le(i == 2 ? 0 : stats_of(i).health, 1);
    }
    ck_assert_uint_eq(stats_of(2).health, TIMING_HEALTH_MAX);
    world.nodes[2].deaf = false;
    gossip_world_run(&world, 30000);
    ck_assert(gossip_world_knows_living(&world));
    ck_assert_uint_eq(stats_of(2).health, 0);
    end();
}

/* The node runs 0.7 s late, so replies miss their period until it extends its timeouts. */
TEST(a_slow_node_gives_the_others_more_time)
{
    begin(5, 15);
    world.nodes[2].slow_ms = 700;
    gossip_world_run(&world, 60000);
    struct gossip_stats before = stats_of(2);
    gossip_world_run(&world, 120000);
    uint64_t probes = stats_of(2).probes - before.probes;
    ck_assert_uint_lt((stats_of(2).probes_failed - before.probes_failed) * 4, probes * 3);
    for (uint16_t i = 0; i < 5; i++) {
        ck_assert_int_ne(gossip_world_state(&world, 0, i), RUMOR_DEAD);
    }
    end();
}

TEST(a_paused_node_accuses_no_member_and_refutes_at_once)
{
    begin(5, 7);
    gossip_world_pause(&world, 3, 30000);
    gossip_world_run(&world, 29000);
    ck_assert_int_eq(gossip_world_state(&world, 0, 3), RUMOR_DEAD);
    gossip_world_watch(&world, 0);
    gossip_world_run(&world, 4000);
    ck_assert(gossip_world_knows_living(&world));
    ck_assert_uint_eq(world.suspected_ns, 0);
    ck_assert_uint_eq(stats_of(3).pauses, 1);
    end();
}

/* -- Extensions to the papers. */

TEST(one_accuser_never_kills_among_three_members)
{
    begin(3, 8);
    world.nodes[0].side = 1; /* Isolated for an hour. */
    gossip_world_run(&world, 3600000);
    ck_assert_int_eq(gossip_world_state(&world, 0, 1), RUMOR_SUSPECT);
    ck_assert_int_eq(gossip_world_state(&world, 0, 2), RUMOR_SUSPECT);
    ck_assert_int_eq(gossip_world_state(&world, 1, 0), RUMOR_DEAD);
    world.nodes[0].side = 0;
    gossip_world_run(&world, 10000);
    ck_assert(gossip_world_knows_living(&world));
    end();
}

TEST(gossip_recovers_after_a_network_partition)
{
    begin(30, 9);
    for (unsigned i = 0; i < 15; i++) {
        world.nodes[i].side = 1;
    }
    gossip_world_run(&world, 600000);
    ck_assert_int_eq(gossip_world_state(&world, 0, 29), RUMOR_DEAD);
    ck_assert_int_eq(gossip_world_state(&world, 29, 0), RUMOR_DEAD);
    for (unsigned i = 0; i < 15; i++) {
        world.nodes[i].side = 0;
    }
    ck_assert(gossip_world_until(&world, 30000, gossip_world_knows_living) != UINT64_MAX);
    end();
}

/* A restarted process overrides every rumor about its predecessors. */
TEST(a_member_that_starts_again_is_alive_at_once)
{
    begin(5, 10);
    for (unsigned i = 0; i < 4; i++) {
        gossip_world_kill(&world, 1);
        gossip_world_run(&world, 20000);
        ck_assert_int_eq(gossip_world_state(&world, 0, 1), RUMOR_DEAD);
        gossip_world_start(&world, 1);
        gossip_world_run(&world, 5000);
        ck_assert(gossip_world_knows_living(&world));
    }
    end();
}

TEST(members_that_start_together_find_each_other)
{
    begin(30, 11);
    gossip_world_kill(&world, 2);
    gossip_world_run(&world, 20000);
    gossip_world_start_all(&world);
    gossip_world_run(&world, 30000);
    ck_assert(gossip_world_knows_living(&world));
    end();
}

TEST(a_graceful_shutdown_is_announced)
{
    begin(5, 12);
    gossip_leave(world.nodes[4].gossip, world.now_ns);
    gossip_world_run(&world, 1000);
    gossip_world_kill(&world, 4);
    for (uint16_t i = 0; i < 4; i++) {
        ck_assert_int_eq(gossip_world_state(&world, i, 4), RUMOR_LEFT);
    }
    gossip_world_run(&world, 60000);
    ck_assert_int_eq(gossip_world_state(&world, 0, 4), RUMOR_LEFT);
    gossip_world_start(&world, 4);
    gossip_world_run(&world, 5000);
    ck_assert(gossip_world_knows_living(&world));
    end();
}

/* Record the first minute's datagrams and replay them in the second minute. */
static struct buf recorded;

static bool record(struct gossip_world *it, uint16_t from, uint16_t to, struct bytes datagram)
{
    (void)it;
    buf_put_be16(&recorded, from);
    buf_put_be16(&recorded, to);
    buf_put_be16(&recorded, (uint16_t)datagram.size);
    buf_put_bytes(&recorded, datagram);
    return true;
}

TEST(replayed_datagrams_change_nothing)
{
    begin(5, 13);
    buf_init(&recorded, SIZE_MAX);
    world.on_send = record;
    gossip_world_kill(&world, 3); /* The recording now includes the member's death. */
    gossip_world_run(&world, 20000);
    gossip_world_start(&world, 3);
    gossip_world_run(&world, 20000);
    gossip_world_start(&world, 0); /* A restarted node has no sequence numbers. */
    gossip_world_run(&world, 20000);
    world.on_send = NULL;
    for (struct reader in = reader_of(buf_bytes(&recorded)); reader_left(&in) > 0;) {
        uint16_t from = reader_be16(&in);
        uint16_t to = reader_be16(&in);
        gossip_world_deliver(&world, from, to, reader_bytes(&in, reader_be16(&in)), 0);
    }
    uint64_t refutations = stats_of(3).refutations;
    gossip_world_watch(&world, 3);
    gossip_world_run(&world, 20000);
    ck_assert_uint_eq(world.suspected_ns, 0);
    ck_assert_uint_eq(world.dead_ns, 0);
    ck_assert_uint_eq(stats_of(3).refutations, refutations);
    ck_assert_uint_gt(stats_of(1).replayed, 50);
    buf_release(&recorded);
    end();
}

TEST(other_clusters_are_ignored)
{
    begin(3, 14);
    world.cluster = "another one";
    gossip_world_start(&world, 2);
    gossip_world_run(&world, 60000);
    ck_assert_int_eq(gossip_world_state(&world, 0, 2), RUMOR_DEAD);
    ck_assert_uint_gt(stats_of(0).refused, 5);
    ck_assert_uint_gt(stats_of(2).refused, 5);
    end();
}

/* Try every point of a round, including its end. */
TEST(members_can_be_added_and_removed_at_any_time)
{
    begin(5, 15);
    for (unsigned i = 0; i < 300; i++) {
        gossip_world_run(&world, 137);
        gossip_remove(world.nodes[0].gossip, 4);
        gossip_add(world.nodes[0].gossip, world.now_ns, 4);
    }
    gossip_world_run(&world, 20000);
    for (uint16_t member = 1; member < 5; member++) {
        ck_assert_int_eq(gossip_world_state(&world, 0, member), RUMOR_ALIVE);
    }
    end();
}

UNIT_MAIN(each_member_sends_as_much_in_small_groups_as_in_large_ones,
          a_dead_member_is_suspected_within_two_rounds_of_any_single_observer,
          detection_takes_the_same_few_periods_in_any_group,
          all_learn_of_a_death_and_nobody_else_dies, a_cut_between_two_members_is_bridged_by_others,
          an_indirect_probe_reports_a_members_new_address,
          a_loss_of_a_tenth_of_all_messages_kills_nobody,
          a_node_that_cannot_receive_slows_down_and_kills_no_member,
          a_slow_node_gives_the_others_more_time,
          a_paused_node_accuses_no_member_and_refutes_at_once,
          one_accuser_never_kills_among_three_members, gossip_recovers_after_a_network_partition,
          a_member_that_starts_again_is_alive_at_once, members_that_start_together_find_each_other,
          a_graceful_shutdown_is_announced, replayed_datagrams_change_nothing,
          other_clusters_are_ignored, members_can_be_added_and_removed_at_any_time)
