/* keyspace/membership.c - passes changes of members and replicas to the modules that depend on
 * them. */
#include "keyspace/membership.h"

#include "keyspace/modules.h"
#include "quorum/env/members.h"
#include "quorum/env/placement.h"
#include "quorum/hints/hint_replay.h"
#include "quorum/transfer/estimate.h"
#include "quorum/transfer/handoff.h"
#include "quorum/transfer/send.h"
#include "quorum/transfer/transfer.h"
#include "quorum/transfer/transfers.h"
#include "quorum/vnode/handoff_state.h"
#include "quorum/vnode/readiness.h"
#include "quorum/vnode/vnodes.h"

/* Notify the modules that a member has become live, or is no longer live. */
static void member_changed(struct quorum *quorum, uint16_t member, bool live, bool fresh)
{
    ASSERT(quorum->env.members[member].live == live);
    if (live) {
        member_reset_latencies(&quorum->env, member);
        /* The epochs must precede any response or acknowledgement. */
        store_epochs_send(&quorum->store_epochs, member);
        scrub_on_member_live(&quorum->scrub, member);
        readiness_on_live(&quorum->vnode.readiness, member);
        dataset_on_member_live(&quorum->dataset);
        notifier_on_member_live(&quorum->notifier, member);
        subscriber_on_member_live(&quorum->subscriber, member, fresh);
    }
    feed_consumer_on_member(&quorum->feed_consumer, member);
    anti_entropy_on_member(&quorum->anti_entropy, member, live && fresh);
    transfer_on_member(&quorum->transfers, member, live, fresh);
    hint_on_member(&quorum->hints, member, live, fresh);
}

void quorum_on_member(struct quorum *quorum, struct now now, uint16_t member, enum reach reach,
                      bool fresh)
{
    const struct member *state = &quorum->env.members[member];
    bool live = reach == REACH_LIVE, was_live = state->live, changed = was_live != live;

    env_set_now(&quorum->env, now);
    ASSERT(member < quorum->env.options.members_count);
    if (!changed && state->silent == (reach == REACH_SUSPECT)) {
        return;
    }
    env_enter(&quorum->env, now);
    member_set_reach(&quorum->env, member, reach, fresh);
    if (changed) {
        member_changed(quorum, member, live, fresh);
    } else if (reach == REACH_DOWN) { /* The member was suspect. */
        transfer_send_on_member(&quorum->transfers, member, false, false);
    }
    if (reach == REACH_DOWN) {
        notifier_on_member_down(&quorum->notifier, member);
    }
    pending_on_member(&quorum->env,
                      (struct member_change){member, was_live, changed && live && fresh});
    txn_scheduler_on_member(&quorum->scheduler, member, changed && fresh);
    env_leave(&quorum->env);
}

bool quorum_is_partner(struct quorum *quorum, uint16_t member)
{
    ASSERT(member < quorum->env.options.members_count);
    members_find_sharing(&quorum->env);
    return quorum->env.members[member].shares_partition;
}

void quorum_set_members(struct quorum *quorum, struct now now, uint16_t members_count)
{
    uint16_t before = quorum->env.options.members_count;

    env_set_now(&quorum->env, now);
    ASSERT(members_count >= before);
    ASSERT(members_count <= CONFIGURATION_MEMBERS_MAX);
    if (members_count > before) {
        hints_set_members(&quorum->hints, members_count);
        members_grow(&quorum->env, members_count);
    }
}

void quorum_set_admitted(struct quorum *quorum, struct now now, uint16_t member, uint64_t admitted)
{
    ASSERT(member < quorum->env.options.members_count);
    if (quorum->env.members[member].admitted == admitted) {
        return;
    }
    member_reset(&quorum->env, member, admitted);
    if (quorum->env.serving) {
        env_enter(&quorum->env, now);
        store_epoch_withdraw(&quorum->store_epochs, member);
        env_leave(&quorum->env);
    }
    store_epoch_forget(&quorum->store_epochs, member);
}

void quorum_set_removed(struct quorum *quorum, uint16_t member, bool is_removed, bool is_gone)
{
    ASSERT(member < quorum->env.options.members_count);
    quorum->env.members[member].is_removed = is_removed;
    quorum->env.members[member].is_gone = is_gone;
}

void quorum_set_racks(struct quorum *quorum, const char *const *racks)
{
    placement_set_racks(&quorum->env, racks);
}

uint64_t quorum_newest_epoch(const struct quorum *quorum)
{
    return quorum->env.newest_epoch;
}

void quorum_effective(const struct quorum *quorum, uint8_t *n, uint8_t *r, uint8_t *w)
{
    *n = quorum->env.n;
    *r = quorum->env.r;
    *w = quorum->env.w;
    ASSERT(*r <= *n);
    ASSERT(*w <= *n);
}

void quorum_on_store_epoch(struct quorum *quorum, struct now now, uint16_t member, uint32_t epoch)
{
    env_enter(&quorum->env, now);
    store_epoch_on_hello(&quorum->store_epochs, member, epoch);
    env_leave(&quorum->env);
    ASSERT(store_epoch_of(&quorum->store_epochs, member) >= epoch);
}

uint32_t quorum_store_epoch(const struct quorum *quorum, uint16_t member)
{
    return store_epoch_of(&quorum->store_epochs, member);
}

enum transfer_reason quorum_transfer_reason(const struct quorum *quorum, uint16_t partition)
{
    ASSERT(partition < quorum->env.options.partitions_count);
    return vnode_transfer_reason(&quorum->vnode.vnodes, partition);
}

void quorum_set_initial_replicas(struct quorum *quorum, uint16_t partition,
                                 const struct replica_sets *replicas)
{
    ASSERT(!quorum->env.serving);
    ASSERT(partition < quorum->env.options.partitions_count);
    placement_set_initial(&quorum->env, partition, replicas);
}

void quorum_correct_initial_replicas(struct quorum *quorum, struct now now, uint16_t partition,
                                     const struct replica_sets *replicas)
{
    ASSERT(!quorum->env.serving);
    env_enter(&quorum->env, now);
    handoff_correct_initial_replicas(&quorum->transfers, partition, replicas);
    env_leave(&quorum->env);
}

void quorum_save_initial_replicas(struct quorum *quorum, uint16_t partition)
{
    if (placement_replica_sets(&quorum->env, partition)->epoch == 1) {
        handoff_state_save(&quorum->vnode.vnodes, partition);
    }
}

void quorum_set_replicas(struct quorum *quorum, struct now now, uint16_t partition,
                         const struct replica_sets *replicas)
{
    env_enter(&quorum->env, now);
    handoff_set_replicas(&quorum->transfers, partition, replicas);
    env_leave(&quorum->env);
    ASSERT(quorum->env.replica_sets[partition].epoch >= replicas->epoch);
}

const struct replica_sets *quorum_replica_sets(const struct quorum *quorum, uint16_t partition)
{
    ASSERT(partition < quorum->env.options.partitions_count);
    return placement_replica_sets(&quorum->env, partition);
}

void quorum_set_replication(struct quorum *quorum, uint8_t replicas_max)
{
    placement_set_quorum_sizes(&quorum->env, replicas_max);
}

void quorum_set_handoff_paused(struct quorum *quorum, bool paused)
{
    transfers_set_paused(&quorum->transfers, paused);
}

bool quorum_joined(const struct quorum *quorum, uint16_t partition)
{
    ASSERT(partition < quorum->env.options.partitions_count);
    return handoff_is_joined(&quorum->vnode.vnodes, partition);
}

bool quorum_drained(const struct quorum *quorum, uint16_t partition)
{
    ASSERT(partition < quorum->env.options.partitions_count);
    return handoff_is_released(&quorum->vnode.vnodes, partition);
}

void quorum_set_disk_space(struct quorum *quorum, uint16_t member, enum disk_space disk_space)
{
    ASSERT(member < quorum->env.options.members_count);
    member_set_disk_space(&quorum->env, member, disk_space);
}

void quorum_expect_partitions(struct quorum *quorum, uint32_t count)
{
    estimate_expect(&quorum->transfers, count);
}

uint32_t quorum_transfers_eta_s(const struct quorum *quorum)
{
    return estimate_seconds(&quorum->transfers);
}

void quorum_set_stopping(struct quorum *quorum, uint16_t member, bool stopping)
{
    member_set_stopping(&quorum->env, member, stopping);
}

void quorum_set_withdrawn(struct quorum *quorum, uint16_t member, bool is_withdrawn)
{
    member_set_withdrawn(&quorum->env, member, is_withdrawn);
}

void quorum_observe_member_clock(struct quorum *quorum, struct now now, uint16_t member,
                                 uint64_t sent_ns, uint64_t clock_ns)
{
    env_set_now(&quorum->env, now);
    member_observe_clock(&quorum->env, member, sent_ns, clock_ns);
}

bool quorum_partition_served(const struct quorum *quorum, uint16_t partition)
{
    return vnode_is_served(&quorum->vnode.vnodes, partition);
}

unsigned quorum_partition_local_count(const struct quorum *quorum, uint16_t partition)
{
    const struct replica_list *list = &quorum->env.replicas[partition];

    return replica_count(list->local & (list->old != 0 ? list->old : list->new));
}

bool quorum_partition_reachable(const struct quorum *quorum, uint16_t partition)
{
    ASSERT(partition < quorum->env.options.partitions_count);
    return vnode_has_quorum(&quorum->vnode.vnodes, partition);
}

uint64_t quorum_status_changes(const struct quorum *quorum)
{
    return quorum->env.status_changes;
}

uint32_t quorum_lost_data_count(const struct quorum *quorum)
{
    return quorum->vnode.vnodes.lost_data_count;
}

bool quorum_partition_behind(struct quorum *quorum, uint16_t partition)
{
    ASSERT(partition < quorum->env.options.partitions_count);
    return readiness_is_behind(&quorum->vnode.readiness, partition);
}

bool quorum_partition_damaged(const struct quorum *quorum, uint16_t partition)
{
    ASSERT(partition < quorum->env.options.partitions_count);
    return health_any_has_gap(&quorum->vnode.health, partition) ||
           transfer_is_blocked(&quorum->transfers, partition);
}
