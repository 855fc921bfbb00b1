/* quorum/scrub/startup_check.c - the startup integrity check: finds out whether records were lost
 * while the node was down.
 *
 * A silently lost record looks like a deleted one, because its dots remain in the dot set. A
 * running node detects the loss with its slot checksums, but a starting node computes those from
 * what it finds. So each commit stores the sum of all slot checksums. If the first pass computes a
 * different sum, every partition is unverified until it has been compared with another replica. A
 * partition that differs is rebuilt.
 *
 * An unverified vnode serves the values that it has, but is not trusted when it lacks a key: a read
 * asks one more replica (record/merge.c), and a transfer uses another source. If no replica is
 * available, the vnode is trusted again after UNVERIFIED_MS, so that one lost record does not block
 * the others forever. If all other replicas are waiting to copy from this vnode, it is rebuilt,
 * which pushes its writes to them.
 *
 * After a power failure the sum proves nothing, because RocksDB replays a log even if the unsynced
 * end of the previous one is lost. Those writes were not acknowledged and are in no dot set
 * (vnode/dotlog.h), so anti-entropy restores them. Many nodes may lose power together, and some may
 * not return. So nothing is marked unverified then, but all partitions are compared immediately. */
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
    WAIT_MS = 10000, /* How long the other replicas wait before an unverified vnode is rebuilt. */
};

void startup_check_on_power_failure(struct scrub *scrub)
{
    ASSERT(!scrub->env->serving);
    scrub->unsynced = true;
    if (!MUTANT(power_loss_as_corruption)) {
        summary_forget_total(scrub->summary);
    }
}

static void compare_all(struct scrub *scrub)
{
    timer_set(scrub->env->background, &scrub->timer, MAX(scrub->env->now.ns, (uint64_t)1));
    scrub->expedited_count = scrub->env->options.partitions_count;
}

/* Return true if each partition has been compared with all its other replicas since the start. */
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
    env_log(env, 3, "startup checksum mismatch: records are missing; %s",
            scrub->health->unverified_count > 0 ? "comparing all partitions with the other replicas"
                                                : "there is no other copy");
    scrub->unverified_until_ns = env->now.ns + (uint64_t)UNVERIFIED_MS * 1000000;
    health_update_total(scrub->health);
}

uint32_t startup_check_comparable_replicas(const struct scrub *scrub, uint16_t partition)
{
    const struct replica_list *replicas = &scrub->env->replicas[partition];
    uint32_t present = 0;

    for (unsigned i = 0; i < replicas->count; i++) {
        present |= (uint32_t)replica_is_current(scrub->vnodes, partition, i) << i;
    }
    return replicas->old != 0 ? present & replicas->old : present;
}

/* Return true if other replicas are available, and all of them last reported this vnode's dot
 * set. */
static bool has_equal_replicas(const struct scrub *scrub, uint16_t index)
{
    const struct vnode *partition = &scrub->vnodes->partitions[index];
    const struct replica_list *replicas = &scrub->env->replicas[index];

    ASSERT(health_is_unverified(scrub->health, index));
    if (replicas->self < 0) {
        return false; /* This node is no longer a replica. */
    }
    uint32_t others = startup_check_comparable_replicas(scrub, index) & ~(1U << replicas->self);
    for (unsigned i = 0; i < replicas->count; i++) {
        if ((others >> i & 1) != 0 && (!partition->report_valid[i] ||
                                       !dotset_equal(&partition->reports[i], &partition->vector))) {
            return false;
        }
    }
    return others != 0;
}

uint32_t startup_check_next(const struct scrub *scrub)
{
    uint32_t partitions = scrub->env->options.partitions_count;

    ASSERT(scrub->health->unverified_count > 0);
    for (uint32_t i = 0; i < partitions; i++) {
        uint32_t p = (scrub->next + i) % partitions;
        if (health_is_unverified(scrub->health, (uint16_t)p) &&
            !scrub->health->partitions[p].corrupt && has_equal_replicas(scrub, (uint16_t)p)) {
            return p;
        }
    }
    return UINT32_MAX;
}

/* Return true if all other replicas are live and waiting for a transfer. An unverified vnode does
 * not send, and excluded replicas cannot be compared, so neither side would make progress. */
static bool others_are_excluded(const struct scrub *scrub, uint16_t index)
{
    const struct env *env = scrub->env;
    const struct vnode *partition = &scrub->vnodes->partitions[index];
    uint32_t waiting = partition->peers_excluded | partition->peers_behind;
    unsigned count;
    const uint16_t *replicas = replicas_of(env, index, &count);

    for (unsigned i = 0; i < count; i++) {
        if (replicas[i] != env->options.self &&
            (!member_is_live(env, replicas[i]) || (waiting >> i & 1) == 0)) {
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
            others_are_excluded(scrub, (uint16_t)p) &&
            env->now.ns - began_ns > (uint64_t)WAIT_MS * 1000000) {
            health_mark_corrupt(
                scrub->health, (uint16_t)p,
                "records may be missing, and the other replicas are waiting to copy it");
        }
    }
    if (scrub->health->unverified_count == 0 || env->now.ns < scrub->unverified_until_ns) {
        return;
    }
    uint32_t before = scrub->health->unverified_count;
    for (uint32_t p = 0; p < env->options.partitions_count; p++) {
        /* A corrupt vnode stays unverified until it is rebuilt. */
        if (!scrub->health->partitions[p].corrupt) {
            health_set_verified(scrub->health, (uint16_t)p);
        }
    }
    scrub->unverified_until_ns = UINT64_MAX;
    if (scrub->health->unverified_count < before) {
        env_log(env, 2,
                "%u partitions could not be compared with another replica, and are trusted again "
                "without verification",
                before - scrub->health->unverified_count);
    }
}
