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
static void member_changed(struct keyspace *keyspace, uint16_t member, bool live, bool fresh)
{
    ASSERT(keyspace->env.members[member].live == live);
    if (live) {
        member_reset_latencies(&keyspace->env, member);
        /* The epochs must precede any response or acknowledgement. */
        store_epochs_send(&keyspace->store_epochs, member);
        scrub_on_member_live(&keyspace->scrub, member);
        readiness_on_live(&keyspace->vnode.readiness, member);
        dataset_on_member_live(&keyspace->dataset);
        notifier_on_member_live(&keyspace->notifier, member);
        subscriber_on_member_live(&keyspace->subscriber, member, fresh);
    }
    feed_consumer_on_member(&keyspace->feed_consumer, member);
    anti_entropy_on_member(&keyspace->anti_entropy, member, live && fresh);
    transfer_on_member(&keyspace->transfers, member, live, fresh);
    hint_on_member(&keyspace->hints, member, live, fresh);
}

void keyspace_on_member(struct keyspace *keyspace, struct now now, uint16_t member,
                        enum reach reach, bool fresh)
{
    const struct member *state = &keyspace->env.members[member];
    bool live = reach == REACH_LIVE, was_live = state->live, changed = was_live != live;

    env_set_now(&keyspace->env, now);
    ASSERT(member < keyspace->env.options.members_count);
    if (!changed && state->silent == (reach == REACH_SUSPECT)) {
        return;
    }
    env_enter(&keyspace->env, now);
    member_set_reach(&keyspace->env, member, reach, fresh);
    if (changed) {
        member_changed(keyspace, member, live, fresh);
    } else if (reach == REACH_DOWN) { /* The member was suspect. */
        transfer_send_on_member(&keyspace->transfers, member, false, false);
    }
    if (reach == REACH_DOWN) {
        notifier_on_member_down(&keyspace->notifier, member);
    }
    pending_on_member(&keyspace->env,
                      (struct member_change){member, was_live, changed && live && fresh});
    txn_scheduler_on_member(&keyspace->scheduler, member, changed && fresh);
    env_leave(&keyspace->env);
}

bool keyspace_is_partner(struct keyspace *keyspace, uint16_t member)
{
    ASSERT(member < keyspace->env.options.members_count);
    members_find_sharing(&keyspace->env);
    return keyspace->env.members[member].shares_partition;
}

void keyspace_set_members(struct keyspace *keyspace, struct now now, uint16_t members_count)
{
    uint16_t before = keyspace->env.options.members_count;

    env_set_now(&keyspace->env, now);
    ASSERT(members_count >= before);
    ASSERT(members_count <= CONFIGURATION_MEMBERS_MAX);
    if (members_count > before) {
        hints_set_members(&keyspace->hints, members_count);
        members_grow(&keyspace->env, members_count);
    }
}

void keyspace_set_admitted(struct keyspace *keyspace, struct now now, uint16_t member,
                           uint64_t admitted)
{
    ASSERT(member < keyspace->env.options.members_count);
    if (keyspace->env.members[member].admitted == admitted) {
        return;
    }
    member_reset(&keyspace->env, member, admitted);
    if (keyspace->env.serving) {
        env_enter(&keyspace->env, now);
        store_epoch_withdraw(&keyspace->store_epochs, member);
        env_leave(&keyspace->env);
    }
    store_epoch_forget(&keyspace->store_epochs, member);
}

void keyspace_set_removed(struct keyspace *keyspace, uint16_t member, bool is_removed, bool is_gone)
{
    ASSERT(member < keyspace->env.options.members_count);
    keyspace->env.members[member].is_removed = is_removed;
    keyspace->env.members[member].is_gone = is_gone;
}

void keyspace_set_role(struct keyspace *keyspace, uint16_t member, bool is_router, bool is_leaving)
{
    ASSERT(member < keyspace->env.options.members_count);
    keyspace->env.members[member].is_router = is_router;
    keyspace->env.members[member].is_leaving = is_leaving;
}

struct hint_report keyspace_hint_report(const struct keyspace *keyspace)
{
    return (struct hint_report){.pending_count = keyspace->hints.count,
                                .is_nearly_full = hints_are_nearly_full(&keyspace->hints),
                                .delay = keyspace->hint_query.delay};
}

void keyspace_set_racks(struct keyspace *keyspace, const char *const *racks)
{
    placement_set_racks(&keyspace->env, racks);
}

uint64_t keyspace_newest_epoch(const struct keyspace *keyspace)
{
    return keyspace->env.newest_epoch;
}

void keyspace_effective(const struct keyspace *keyspace, uint8_t *n, uint8_t *r, uint8_t *w)
{
    *n = keyspace->env.n;
    *r = keyspace->env.r;
    *w = keyspace->env.w;
    ASSERT(*r <= *n);
    ASSERT(*w <= *n);
}

void keyspace_on_store_epoch(struct keyspace *keyspace, struct now now, uint16_t member,
                             uint32_t epoch)
{
    env_enter(&keyspace->env, now);
    store_epoch_on_hello(&keyspace->store_epochs, member, epoch);
    env_leave(&keyspace->env);
    ASSERT(store_epoch_of(&keyspace->store_epochs, member) >= epoch);
}

uint32_t keyspace_store_epoch(const struct keyspace *keyspace, uint16_t member)
{
    return store_epoch_of(&keyspace->store_epochs, member);
}

enum transfer_reason keyspace_transfer_reason(const struct keyspace *keyspace, uint16_t partition)
{
    ASSERT(partition < keyspace->env.options.partitions_count);
    return vnode_transfer_reason(&keyspace->vnode.vnodes, partition);
}

void keyspace_set_initial_replicas(struct keyspace *keyspace, uint16_t partition,
                                   const struct replica_sets *replicas)
{
    ASSERT(!keyspace->env.serving);
    ASSERT(partition < keyspace->env.options.partitions_count);
    placement_set_initial(&keyspace->env, partition, replicas);
}

void keyspace_correct_initial_replicas(struct keyspace *keyspace, struct now now,
                                       uint16_t partition, const struct replica_sets *replicas)
{
    ASSERT(!keyspace->env.serving);
    env_enter(&keyspace->env, now);
    handoff_correct_initial_replicas(&keyspace->transfers, partition, replicas);
    env_leave(&keyspace->env);
}

void keyspace_save_initial_replicas(struct keyspace *keyspace, uint16_t partition)
{
    if (placement_replica_sets(&keyspace->env, partition)->epoch == 1) {
        handoff_state_save(&keyspace->vnode.vnodes, partition);
    }
}

void keyspace_set_replicas(struct keyspace *keyspace, struct now now, uint16_t partition,
                           const struct replica_sets *replicas)
{
    env_enter(&keyspace->env, now);
    handoff_set_replicas(&keyspace->transfers, partition, replicas);
    env_leave(&keyspace->env);
    ASSERT(keyspace->env.replica_sets[partition].epoch >= replicas->epoch);
}

const struct replica_sets *keyspace_replica_sets(const struct keyspace *keyspace,
                                                 uint16_t partition)
{
    ASSERT(partition < keyspace->env.options.partitions_count);
    return placement_replica_sets(&keyspace->env, partition);
}

void keyspace_set_replication(struct keyspace *keyspace, uint8_t replicas_max)
{
    placement_set_quorum_sizes(&keyspace->env, replicas_max);
}

void keyspace_set_handoff_paused(struct keyspace *keyspace, bool paused)
{
    transfers_set_paused(&keyspace->transfers, paused);
}

bool keyspace_joined(const struct keyspace *keyspace, uint16_t partition)
{
    ASSERT(partition < keyspace->env.options.partitions_count);
    return handoff_is_joined(&keyspace->vnode.vnodes, partition);
}

bool keyspace_drained(const struct keyspace *keyspace, uint16_t partition)
{
    ASSERT(partition < keyspace->env.options.partitions_count);
    return handoff_is_released(&keyspace->vnode.vnodes, partition);
}

void keyspace_set_disk_space(struct keyspace *keyspace, uint16_t member, enum disk_space disk_space)
{
    ASSERT(member < keyspace->env.options.members_count);
    member_set_disk_space(&keyspace->env, member, disk_space);
}

void keyspace_expect_partitions(struct keyspace *keyspace, uint32_t count)
{
    estimate_expect(&keyspace->transfers, count);
}

uint32_t keyspace_transfers_eta_s(const struct keyspace *keyspace)
{
    return estimate_seconds(&keyspace->transfers);
}

void keyspace_set_stopping(struct keyspace *keyspace, uint16_t member, bool stopping)
{
    member_set_stopping(&keyspace->env, member, stopping);
}

void keyspace_set_withdrawn(struct keyspace *keyspace, uint16_t member, bool is_withdrawn)
{
    member_set_withdrawn(&keyspace->env, member, is_withdrawn);
}

void keyspace_observe_member_clock(struct keyspace *keyspace, struct now now, uint16_t member,
                                   uint64_t sent_ns, uint64_t clock_ns)
{
    env_set_now(&keyspace->env, now);
    member_observe_clock(&keyspace->env, member, sent_ns, clock_ns);
}

bool keyspace_partition_served(const struct keyspace *keyspace, uint16_t partition)
{
    return vnode_is_served(&keyspace->vnode.vnodes, partition);
}

unsigned keyspace_partition_writers(const struct keyspace *keyspace, uint16_t partition,
                                    bool sloppy)
{
    const struct env *env = &keyspace->env;
    const struct replica_sets *sets = &env->replica_sets[partition];
    unsigned count = vnode_ready_count(&keyspace->vnode.vnodes, partition);

    if (!sloppy || count == 0) {
        return count;
    }
    for (unsigned i = 0; i < sets->fallbacks_count; i++) {
        count += member_is_live(env, sets->fallbacks[i]);
    }
    return count;
}

unsigned keyspace_partition_local_count(const struct keyspace *keyspace, uint16_t partition)
{
    const struct replica_list *list = &keyspace->env.replicas[partition];

    return replica_count(list->local & (list->old != 0 ? list->old : list->new));
}

bool keyspace_partition_reachable(const struct keyspace *keyspace, uint16_t partition)
{
    ASSERT(partition < keyspace->env.options.partitions_count);
    return vnode_has_quorum(&keyspace->vnode.vnodes, partition);
}

uint64_t keyspace_status_changes(const struct keyspace *keyspace)
{
    return keyspace->env.status_changes;
}

uint32_t keyspace_lost_data_count(const struct keyspace *keyspace)
{
    return keyspace->vnode.vnodes.lost_data_count;
}

bool keyspace_partition_behind(struct keyspace *keyspace, uint16_t partition)
{
    ASSERT(partition < keyspace->env.options.partitions_count);
    return readiness_is_behind(&keyspace->vnode.readiness, partition);
}

bool keyspace_partition_damaged(const struct keyspace *keyspace, uint16_t partition)
{
    ASSERT(partition < keyspace->env.options.partitions_count);
    return health_any_has_unreadable_range(&keyspace->vnode.health, partition) ||
           transfer_is_blocked(&keyspace->transfers, partition);
}
