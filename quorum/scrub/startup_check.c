/* quorum/scrub/startup_check.c - has anything vanished from the disk since the last process ended?
 *
 * A record that a disk has lost without a word looks like one that was deleted, and the clock still
 * claims what it held. While a process runs it knows the sum of each slot's contents
 * (scrub/compare.c); one that starts makes these sums from what it finds, and would miss nothing.
 * So each commit carries the sum of them all. Where the first pass over the disk comes to another
 * one, something is gone, and nobody knows what: every partition is *doubted* until it has been
 * compared with the other owners', which happens at once. What is the odd one out then is healed.
 *
 * Meanwhile nobody takes it from this node that something does not exist: a read asks one owner
 * more, or where there is none believes one that has applied all that this one has
 * (record/merge.c); full sync asks another. What is held here is shown as ever. One other owner
 * that has applied the same will do to tell whether anything is missing. Where none is there, that
 * ends after a while: one lost record must not keep for ever from serving those that are left. And
 * where all others are there and wait for what this one holds it counts as damaged soon, tells
 * them, and joins them.
 *
 * After a power failure the sum proves nothing: RocksDB replays a log although the end of the one
 * before it was not synced and is lost. None of that was acknowledged by this node, and no clock
 * claims it (quorum/vnode/dotlog.h), so the others send it. Many may fail at once, and some not
 * come back: so nothing is doubted then, but all is compared at once. */
#include "quorum/scrub/startup_check.h"

#include "base/mutant.h"
#include "quorum/env/env.h"
#include "quorum/env/members.h"
#include "quorum/env/placement.h"
#include "quorum/scrub/compare.h"
#include "quorum/vnode/health.h"
#include "quorum/vnode/status.h"
#include "quorum/vnode/summary.h"
#include "quorum/vnode/vnodes.h"

enum {
    UNVERIFIED_MS = 600000,
    WAIT_MS = 10000, /* Before a copy is given up that could not be compared. */
};

void startup_check_on_power_failure(struct scrub *scrub)
{
    scrub->unsynced = true;
    if (!MUTANT(power_loss_as_corruption)) {
        summary_forget_total(scrub->summary);
    }
}

static void compare_all(struct scrub *scrub)
{
    scrub->at_ns = MAX(scrub->env->now.ns, (uint64_t)1);
    scrub->expedited_count = scrub->env->options.partitions_count;
}

/* Has each partition been compared with all its other owners since the start? */
static bool all_are_compared(const struct scrub *scrub)
{
    const struct env *env = scrub->env;

    for (uint32_t p = 0; p < env->options.partitions_count; p++) {
        if (scrub->comparisons[p].compared_ns == 0 && env->replicas[p].self >= 0 &&
            placement_has_other_copy(env, (uint16_t)p)) {
            return false;
        }
    }
    return true;
}

void startup_check_on_member(struct scrub *scrub)
{
    if (!scrub->unsynced || !summary_is_complete(scrub->summary)) {
        return;
    }
    if (all_are_compared(scrub)) {
        scrub->unsynced = false;
        return;
    }
    compare_all(scrub);
}

void startup_check_run(void *context)
{
    struct scrub *scrub = context;
    struct env *env = scrub->env;
    bool same = summary_verify_total(scrub->summary, scrub->unsynced);

    if (!same || scrub->unsynced) {
        compare_all(scrub);
    }
    if (same || !health_checksums_reliable(scrub->health) || MUTANT(startup_checksum_ignored)) {
        health_update_total(scrub->health);
        return;
    }
    for (uint32_t p = 0; p < env->options.partitions_count; p++) {
        bool replica = replica_index(env, (uint16_t)p, env->options.self) >= 0;
        if (replica && placement_has_other_copy(env, (uint16_t)p)) {
            health_set_unverified(scrub->health, (uint16_t)p);
        }
    }
    env->stats.startup_check_failures++;
    env_log(env, 3, "the store is not what was written: something has vanished from it; %s",
            scrub->health->unverified_count > 0 ? "all is compared with the other owners"
                                                : "there is no other copy");
    scrub->unverified_until_ns = env->now.ns + (uint64_t)UNVERIFIED_MS * 1000000;
    health_update_total(scrub->health);
}

uint32_t startup_check_comparable_replicas(const struct scrub *scrub, uint16_t partition)
{
    const struct replica_list *replicas = &scrub->env->replicas[partition];
    uint32_t present = 0;

    for (unsigned i = 0; i < replicas->count; i++) {
        present |= (uint32_t)replica_is_ready(scrub->vnodes, partition, i) << i;
    }
    return replicas->old != 0 ? present & replicas->old : present;
}

/* Others are there, and had the same clocks when they last told. */
static bool has_equal_replicas(const struct scrub *scrub, uint16_t index)
{
    const struct vnode *partition = &scrub->vnodes->partitions[index];
    const struct replica_list *replicas = &scrub->env->replicas[index];

    if (replicas->self < 0) {
        return false; /* Who has left compares with nobody. */
    }
    uint32_t others = startup_check_comparable_replicas(scrub, index) & ~(1U << replicas->self);
    for (unsigned i = 0; i < replicas->count; i++) {
        if ((others >> i & 1) != 0 && (!partition->report_valid[i] ||
                                       !dotset_equal(&partition->reports[i], &partition->clock))) {
            return false;
        }
    }
    return others != 0;
}

uint32_t startup_check_next(const struct scrub *scrub)
{
    uint32_t partitions = scrub->env->options.partitions_count;

    for (uint32_t i = 0; i < partitions; i++) {
        uint32_t p = (scrub->next + i) % partitions;
        if (health_is_unverified(scrub->health, (uint16_t)p) &&
            !scrub->health->partitions[p].corrupt && has_equal_replicas(scrub, (uint16_t)p)) {
            return p;
        }
    }
    return UINT32_MAX;
}

/* All other owners are there and wait for a full state, which nobody sends them: not this one, as
 * something may be missing here, and not they each other. So nothing can be compared either. */
static bool others_are_syncing(const struct scrub *scrub, uint16_t index)
{
    const struct env *env = scrub->env;
    const struct vnode *partition = &scrub->vnodes->partitions[index];
    unsigned count;
    const uint16_t *replicas = replicas_of(env, index, &count);

    for (unsigned i = 0; i < count; i++) {
        if (replicas[i] != env->options.self &&
            (!member_is_live(env, replicas[i]) || (partition->peers_syncing >> i & 1) == 0)) {
            return false;
        }
    }
    return count > 1 && partition->peers_rebuilding == 0;
}

void startup_check_on_timer(struct scrub *scrub)
{
    struct env *env = scrub->env;
    uint64_t began_ns = scrub->unverified_until_ns - (uint64_t)UNVERIFIED_MS * 1000000;

    for (uint32_t p = 0; p < env->options.partitions_count && scrub->health->unverified_count > 0;
         p++) {
        if (health_is_unverified(scrub->health, (uint16_t)p) &&
            others_are_syncing(scrub, (uint16_t)p) &&
            env->now.ns - began_ns > (uint64_t)WAIT_MS * 1000000) {
            health_mark_corrupt(scrub->health, (uint16_t)p,
                                "something may have vanished from it, and the others wait for it");
        }
    }
    if (scrub->health->unverified_count == 0 || env->now.ns < scrub->unverified_until_ns) {
        return;
    }
    uint32_t before = scrub->health->unverified_count;
    for (uint32_t p = 0; p < env->options.partitions_count; p++) {
        if (!scrub->health->partitions[p]
                 .corrupt) { /* Of the others it is known, until they are healed. */
            health_set_verified(scrub->health, (uint16_t)p);
        }
    }
    scrub->unverified_until_ns = UINT64_MAX;
    if (scrub->health->unverified_count < before) {
        env_log(env, 2, "%u partitions could not be compared with another owner yet",
                before - scrub->health->unverified_count);
    }
}
