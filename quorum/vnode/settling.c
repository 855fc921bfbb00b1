/* quorum/vnode/settling.c - keeps a write with an unknown outcome from undoing later writes. */
#include "quorum/vnode/settling.h"

#include "base/mutant.h"
#include "base/time_units.h"
#include "quorum/env/env.h"
#include "quorum/env/hlc.h"
#include "quorum/record/key.h"
#include "quorum/record/message.h"
#include "quorum/vnode/handoff_state.h"
#include "quorum/vnode/locks.h"
#include "quorum/vnode/vnodes.h"

/* A member that has been reachable for this many anti-entropy rounds has reported every change of
 * its dot sets, and a round here has compared them with ours. */
enum { STEADY_ROUNDS = 3 };

static uint64_t horizon_of(uint64_t hlc)
{
    const uint64_t distance = (uint64_t)RANK_HORIZON_MS << 16;

    return hlc > distance ? hlc - distance : 0;
}

uint64_t settling_horizon(const struct env *env)
{
    return horizon_of(env->hlc);
}

uint64_t settling_collectable(uint64_t hlc)
{
    return MUTANT(txn_young_tombstone_collected) ? UINT64_MAX : horizon_of(horizon_of(hlc));
}

struct rank settling_horizon_rank(const struct env *env)
{
    struct rank end = {settling_horizon(env), RANK_BOTTOM.origin, 0};

    return MUTANT(no_horizon) ? RANK_BOTTOM : rank_max(end, RANK_BOTTOM);
}

/* Return true for the rank of a plain write that a transaction may have skipped. */
static bool is_late(const struct env *env, struct rank rank)
{
    return rank_is_plain(rank) && rank.timestamp < settling_horizon(env);
}

/* For example, SET k A reaches only n1, which is then cut off. A transaction on n2 and n3 reads the
 * earlier value of k, and writes B, which outranks A. When n1 returns and sends A to n2, A is
 * behind the horizon of n2, and n2 holds B. The transaction has skipped A, so n2 must not
 * acknowledge it. If k had not been touched meanwhile, n2 would hold A after applying it, and would
 * acknowledge it. */
bool settling_refuses(const struct locks *locks, const struct message *write,
                      const struct object *object)
{
    const struct env *env = locks->env;
    struct object sent = {0};

    /* The versions are only read. */
    sent.versions = (struct version *)message_versions(write, &sent.versions_count);
    if (key_is_range_tombstone(write->key)) {
        /* A transaction may have skipped the rank of the flush in any of its keys. */
        return write->type == MESSAGE_WRITE && is_late(env, rank_of(sent.versions)) &&
               !MUTANT(txn_late_flush);
    }
    const struct version *top = object_top(&sent);
    if (top == NULL || !is_late(env, rank_of(top)) ||
        (write->type == MESSAGE_WRITE ? MUTANT(txn_late_set) : MUTANT(txn_late_repair))) {
        return false;
    }
    if (locks_have(locks, write->key, LOCK_WRITE) && !MUTANT(txn_late_ignores_lock)) {
        return true;
    }
    bool is_held = write->type == MESSAGE_REPAIR && write->repair.may_be_absent;
    for (uint32_t i = 0; i < object->versions_count; i++) {
        const struct version *version = &object->versions[i];
        int order = rank_compare(rank_of(version), rank_of(top));
        bool are_siblings = (version->flags & top->flags & VERSION_CAUSAL) != 0;
        if (order > 0 && version->kind <= VERSION_VALUE && !are_siblings) {
            return true;
        }
        is_held = is_held || order == 0;
    }
    /* A value may have been skipped by a transaction whose tombstone is collected. A tombstone
     * may have been collected itself, and agrees with an empty record in any case. */
    return !is_held && top->kind == VERSION_VALUE && !MUTANT(txn_late_ignores_gc);
}

/* Return true if this vnode has all but the most recent writes of another replica. */
static bool has_writes_of(const struct vnodes *vnodes, uint16_t partition, unsigned replica)
{
    const struct env *env = vnodes->env;
    const struct vnode *vnode = &vnodes->partitions[partition];
    const struct member *member = &env->members[env->replicas[partition].members[replica]];
    unsigned rounds = STEADY_ROUNDS + (member->is_remote ? VNODE_REMOTE_REPORT_ROUNDS : 0);
    uint64_t steady_ns = rounds * env->config->anti_entropy_interval_ms * NS_PER_MS;

    if (!replica_is_ready(vnodes, partition, replica) || !vnode->report_valid[replica]) {
        return false;
    }
    bool is_steady = env->now.ns - member->live_since_ns >= steady_ns;
    if (is_steady && !vnode->lags) {
        return true; /* Writes that are merely in flight do not count. */
    }
    return (is_steady || vnode->report_ns[replica] >= member->live_since_ns) &&
           dotset_covers(&vnode->vector, &vnode->reports[replica]);
}

bool settling_needs_tombstone(const struct vnodes *vnodes, uint16_t partition)
{
    const struct replica_list *replicas = &vnodes->env->replicas[partition];
    bool needs = handoff_keeps_tombstones(vnodes, partition);

    ASSERT(replicas->self >= 0);
    for (unsigned i = 0; i < replicas->count && !needs; i++) {
        needs = (int)i != replicas->self && !has_writes_of(vnodes, partition, i);
    }
    return needs && !MUTANT(absent_delete_leaves_nothing);
}
