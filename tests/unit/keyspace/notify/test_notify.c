/* tests/unit/keyspace/notify/test_notify.c - key notifications between whole quorums.
 *
 * The cluster has four nodes with N = 3 and R = W = 2. The subscriber is the node that is no
 * replica of the key. Each scenario must succeed as it is, and must fail with its mutant. */
#include "base/mutant.h"
#include "keyspace/keyspace.h"
#include "keyspace/membership.h"
#include "quorum/env/placement.h"

#include "tests/lib/harnesses/txn_cluster.h"
#include "tests/lib/unit.h"
#include "tests/unit/txn/commit/steps.h"

enum mutant mutant_on;

struct world {
    struct txn_cluster *cluster;
    struct keyspace *keyspace; /* The subscriber's. */
    struct bytes key;
    uint16_t partition, subscriber, replicas[3];
};

static unsigned messages_count;

static bool is_notification(const struct envelope *envelope)
{
    return envelope->message->type >= MESSAGE_SUBSCRIBE &&
           envelope->message->type <= MESSAGE_NOTIFY;
}

#define FILTER(name, condition, then)                                                              \
    static enum fate name(const struct txn_cluster *cluster, const struct envelope *e)             \
    {                                                                                              \
        (void)cluster;                                                                             \
        messages_count += is_notification(e);                                                      \
        return (condition) ? (then) : FATE_DELIVER;                                                \
    }

FILTER(count_messages, false, FATE_DROP)
FILTER(drop_subscribe, e->message->type == MESSAGE_SUBSCRIBE, FATE_DROP)
FILTER(drop_unsubscribe, e->message->type == MESSAGE_UNSUBSCRIBE, FATE_DROP)
FILTER(drop_notify, e->message->type == MESSAGE_NOTIFY, FATE_DROP)
FILTER(park_notify, e->message->type == MESSAGE_NOTIFY, FATE_PARK)
FILTER(park_subscribe, e->message->type == MESSAGE_SUBSCRIBE, FATE_PARK)
FILTER(drop_outcomes, e->message->type == MESSAGE_TXN_LEARN, FATE_DROP)

static struct world world_new(void)
{
    struct world world = {.cluster = txn_cluster_new(4, 3, 2, 2), .subscriber = 0 + 1 + 2 + 3};
    const struct env *env = &world.cluster->nodes[A].keyspace->env;

    world.key = txn_cluster_key(world.cluster, "x");
    world.partition = partition_of_key(env, world.key);
    for (unsigned i = 0; i < 3; i++) {
        world.replicas[i] = env->replicas[world.partition].members[i];
        world.subscriber -= world.replicas[i];
    }
    world.keyspace = world.cluster->nodes[world.subscriber].keyspace;
    return world;
}

/* Run for `ms`, and return the number of reports since the last call. */
static unsigned reports(struct world *world, uint32_t ms)
{
    unsigned *count = &world->cluster->nodes[world->subscriber].changes_count;

    txn_cluster_run(world->cluster, ms);
    unsigned result = *count;
    *count = 0;
    return result;
}

static unsigned subscribe(struct world *world)
{
    ck_assert(keyspace_subscribe(world->keyspace, txn_cluster_now(world->cluster), world->key));
    return reports(world, 1);
}

static void unsubscribe(struct world *world)
{
    keyspace_unsubscribe(world->keyspace, txn_cluster_now(world->cluster), world->key);
    (void)reports(world, 1);
}

/* Commit a write, and return the number of immediate reports. */
static unsigned push(struct world *world)
{
    ck_assert(update(world->cluster, world->replicas[0], "x", "element")->ok);
    return reports(world, 1);
}

static size_t entries_count(const struct world *world)
{
    size_t count = 0;

    for (uint16_t i = 0; i < world->cluster->count; i++) {
        count += world->cluster->nodes[i].keyspace->notifier.by_key.count;
    }
    return count;
}

static bool a_lost_subscription_is_repeated(struct world *world)
{
    txn_cluster_filter(world->cluster, drop_subscribe);
    ck_assert_uint_eq(subscribe(world) + push(world), 0);
    txn_cluster_filter(world->cluster, NULL);
    return reports(world, 500) > 0;
}

static bool a_lost_notification_is_repeated(struct world *world)
{
    (void)subscribe(world);
    txn_cluster_filter(world->cluster, drop_notify);
    ck_assert_uint_eq(push(world), 0);
    txn_cluster_filter(world->cluster, NULL);
    return reports(world, 500) > 0;
}

static bool a_change_before_the_acknowledgement_is_reported(struct world *world)
{
    (void)subscribe(world);
    txn_cluster_filter(world->cluster, park_subscribe);
    ck_assert_uint_eq(push(world), 1);
    ck_assert_uint_eq(push(world), 0);
    txn_cluster_filter(world->cluster, NULL);
    return reports(world, 1) > 0;
}

static bool an_old_notification_confirms_nothing(struct world *world)
{
    txn_cluster_filter(world->cluster, park_notify);
    (void)subscribe(world);
    unsubscribe(world);
    world->cluster->filter = drop_subscribe; /* The parked messages stay. */
    (void)subscribe(world);
    txn_cluster_filter(world->cluster, drop_subscribe);
    (void)reports(world, 1);
    txn_cluster_filter(world->cluster, NULL);
    (void)reports(world, 500);
    return push(world) > 0;
}

static bool a_subscription_survives_new_connections(struct world *world)
{
    (void)subscribe(world);
    for (unsigned i = 0; i < 6; i++) {
        uint16_t replica = world->replicas[i % 3];
        enum reach reach = i < 3 ? REACH_DOWN : REACH_LIVE;
        struct now now = txn_cluster_now(world->cluster);
        keyspace_on_member(world->keyspace, now, replica, reach, i >= 3);
        keyspace_on_member(world->cluster->nodes[replica].keyspace, now, world->subscriber, reach,
                           i >= 3);
        ck_assert(i != 2 || entries_count(world) == 0);
    }
    (void)reports(world, 1);
    return push(world) > 0;
}

static bool a_subscription_follows_its_partition(struct world *world)
{
    struct replica_sets sets = *keyspace_replica_sets(world->keyspace, world->partition);

    (void)subscribe(world);
    sets.epoch++;
    sets.fallbacks_count = 0;
    sets.old = sets.new;
    sets.new.members[2] = world->subscriber;
    for (uint16_t i = 0; i < world->cluster->count; i++) {
        keyspace_set_replicas(world->cluster->nodes[i].keyspace, txn_cluster_now(world->cluster),
                              world->partition, &sets);
    }
    return reports(world, 1) > 0 && entries_count(world) == 4;
}

static const struct {
    bool (*run)(struct world *);
    enum mutant mutant;
} SCENARIOS[] = {
    {a_lost_subscription_is_repeated, MUTANT_notify_subscribe_once},
    {a_lost_notification_is_repeated, MUTANT_notify_once},
    {a_change_before_the_acknowledgement_is_reported, MUTANT_notify_any_ack_counts},
    {an_old_notification_confirms_nothing, MUTANT_notify_old_id_counts},
    {a_subscription_survives_new_connections, MUTANT_notify_no_resubscribe},
    {a_subscription_follows_its_partition, MUTANT_notify_replicas_ignored},
};

#define X(name, guarantee, guard) +1
static_assert(ARRAY_COUNT(SCENARIOS) == 0 MUTANT_NOTIFY_LIST(X), "every mutant needs a scenario");
#undef X

TEST(each_scenario_succeeds_and_kills_its_mutant)
{
    for (size_t i = 0; i < 2 * ARRAY_COUNT(SCENARIOS); i++) {
        struct world world = world_new();
        mutant_on = i % 2 == 1 ? SCENARIOS[i / 2].mutant : MUTANT_none;
        ck_assert_msg(SCENARIOS[i / 2].run(&world) == (i % 2 == 0), "scenario %zu %s", i / 2,
                      i % 2 == 0 ? "failed" : "succeeded with its mutant");
        mutant_on = MUTANT_none;
        txn_cluster_free(world.cluster);
    }
}

TEST(a_commit_is_reported_once_and_an_idle_subscription_sends_nothing)
{
    struct world world = world_new();

    ck_assert_uint_eq(subscribe(&world), 1);
    ck_assert_uint_eq(push(&world), 1);
    txn_cluster_filter(world.cluster, count_messages);
    messages_count = 0;
    ck_assert_uint_eq(reports(&world, 10000), 0);
    ck_assert_uint_eq(messages_count, 0);
    unsubscribe(&world);
    ck_assert_uint_eq(entries_count(&world), 0);
    txn_cluster_free(world.cluster);
}

TEST(a_silent_replica_delays_the_first_report_only_briefly)
{
    struct world world = world_new();

    txn_cluster_kill(world.cluster, world.replicas[2], false /* noticed */);
    ck_assert_uint_eq(subscribe(&world), 0);
    ck_assert_uint_eq(reports(&world, 5), 1);
    txn_cluster_free(world.cluster);
}

/* The repetitions for thousands of keys would otherwise keep a busy member from catching up. */
TEST(unanswered_messages_are_repeated_less_and_less_often)
{
    for (unsigned i = 0; i < 2; i++) {
        struct world world = world_new();
        if (i == 1) {
            (void)subscribe(&world);
        }
        txn_cluster_filter(world.cluster, i == 0 ? drop_subscribe : drop_notify);
        messages_count = 0;
        ck_assert_uint_eq(i == 0 ? subscribe(&world) : push(&world), 0);
        ck_assert_uint_eq(reports(&world, 4000), 0);
        ck_assert_uint_eq(messages_count, 3 * 5); /* Per replica, at 0, 0.2, 0.6, 1.4 and 3 s. */
        (void)reports(&world, 10000);
        txn_cluster_filter(world.cluster, NULL);
        ck_assert_uint_gt(reports(&world, 1700), 0); /* The interval has a limit. */
        txn_cluster_filter(world.cluster, drop_notify);
        ck_assert_uint_eq(push(&world), 0);
        txn_cluster_filter(world.cluster, NULL);
        ck_assert_uint_gt(reports(&world, 250), 0); /* The next change starts with a short one. */
        txn_cluster_free(world.cluster);
    }
}

static void set_reach_of_replicas(struct world *world, enum reach reach)
{
    for (unsigned i = 0; i < 3; i++) {
        keyspace_on_member(world->keyspace, txn_cluster_now(world->cluster), world->replicas[i],
                           reach, false /* fresh */);
    }
}

/* A member is suspect while its queue is full. */
TEST(a_drained_queue_gets_only_the_subscriptions_that_waited_for_it)
{
    struct world world = world_new();

    set_reach_of_replicas(&world, REACH_SUSPECT);
    ck_assert_uint_eq(subscribe(&world), 0);
    set_reach_of_replicas(&world, REACH_LIVE);
    ck_assert_uint_eq(reports(&world, 1), 1);

    txn_cluster_filter(world.cluster, count_messages);
    messages_count = 0;
    set_reach_of_replicas(&world, REACH_SUSPECT);
    set_reach_of_replicas(&world, REACH_LIVE);
    ck_assert_uint_eq(reports(&world, 1000), 0);
    ck_assert_uint_eq(messages_count, 0);
    ck_assert_uint_eq(push(&world), 1);
    txn_cluster_free(world.cluster);
}

TEST(a_commit_is_reported_although_its_coordinator_dies)
{
    struct world world = world_new();

    (void)subscribe(&world);
    txn_cluster_filter(world.cluster, drop_outcomes);
    (void)push(&world);
    txn_cluster_kill(world.cluster, world.replicas[0], true);
    txn_cluster_filter(world.cluster, count_messages);
    messages_count = 0;
    (void)reports(&world, 1000);
    ck_assert_uint_eq(messages_count, 4); /* Each survivor's NOTIFY, and its acknowledgement. */
    txn_cluster_free(world.cluster);
}

TEST(a_delete_and_a_flush_are_reported)
{
    struct world world = world_new();
    uint32_t slot, end;

    (void)subscribe(&world);
    (void)push(&world);
    ck_assert(set(world.cluster, world.replicas[0], "x", NULL)->ok);
    ck_assert_uint_gt(reports(&world, 1), 0);
    ck_assert_uint_eq(reports(&world, 3000), 0); /* The tombstone is collected meanwhile. */
    (void)push(&world);
    partition_slots(&world.keyspace->env, world.partition, &slot, &end);
    struct bytes all = key_encode_range_tombstone(&world.cluster->arena, 0, (uint16_t)slot);
    ck_assert(
        txn_cluster_start(world.cluster, world.replicas[0], (struct op){.kind = OP_DEL, .key = all})
            ->ok);
    ck_assert_uint_gt(reports(&world, 1), 0);
    txn_cluster_free(world.cluster);
}

TEST(a_lost_unsubscription_is_repeated_at_the_next_change)
{
    struct world world = world_new();

    (void)subscribe(&world);
    txn_cluster_filter(world.cluster, drop_unsubscribe);
    unsubscribe(&world);
    ck_assert_uint_eq(entries_count(&world), 3);
    txn_cluster_filter(world.cluster, NULL);
    ck_assert_uint_eq(push(&world), 0);
    ck_assert_uint_eq(entries_count(&world), 0);
    txn_cluster_free(world.cluster);
}

UNIT_MAIN(unanswered_messages_are_repeated_less_and_less_often,
          a_silent_replica_delays_the_first_report_only_briefly,
          each_scenario_succeeds_and_kills_its_mutant,
          a_commit_is_reported_once_and_an_idle_subscription_sends_nothing,
          a_drained_queue_gets_only_the_subscriptions_that_waited_for_it,
          a_commit_is_reported_although_its_coordinator_dies, a_delete_and_a_flush_are_reported,
          a_lost_unsubscription_is_repeated_at_the_next_change)
