/* quorum/vnode/readiness.c - decides whether a vnode has caught up. */
#include "quorum/vnode/readiness.h"

#include "base/time_units.h"
#include "quorum/env/env.h"
#include "quorum/env/members.h"
#include "quorum/env/placement.h"
#include "quorum/record/tally.h"
#include "quorum/vnode/vnodes.h"

enum {
    REPORT_MARGIN_MS = 500, /* A report is synced to disk and delivered within this time. */
    LONG_PAUSE_MS = 1000,   /* Peers may stop sending writes to a node that pauses this long. */
};

static void on_replicas(void *context, uint16_t partition)
{
    struct readiness *readiness = context;

    readiness->by_partition[partition].covered = 0;
}

void readiness_init(struct readiness *readiness, struct vnodes *vnodes)
{
    *readiness = (struct readiness){.env = vnodes->env, .vnodes = vnodes};
    readiness->by_partition =
        mem_alloc_zero(readiness->env->options.partitions_count, sizeof(struct vnode_readiness));
    vnodes_observe(readiness->vnodes,
                   (struct vnode_observer){.context = readiness, .on_replicas = on_replicas});
}

void readiness_release(struct readiness *readiness)
{
    mem_free(readiness->by_partition);
}

void readiness_reset(struct readiness *readiness, uint16_t partition, bool wait)
{
    struct env *env = readiness->env;
    const struct replica_list *list = &env->replicas[partition];
    uint64_t wait_ms = wait ? env->config->anti_entropy_interval_ms + REPORT_MARGIN_MS : 0;

    ASSERT(partition < env->options.partitions_count);
    env->status_changes++;
    readiness->by_partition[partition] = (struct vnode_readiness){
        .behind = list->self >= 0 && list->count > 1,
        .not_before_ns = env->now.ns + wait_ms * NS_PER_MS,
    };
}

void readiness_update(struct readiness *readiness, uint16_t index)
{
    struct env *env = readiness->env;
    const struct vnode *partition = &readiness->vnodes->partitions[index];
    struct vnode_readiness *state = &readiness->by_partition[index];
    const struct replica_list *list = &env->replicas[index];
    bool covers_all = true;

    ASSERT(index < env->options.partitions_count);
    ASSERT(list->count <= VNODE_REPLICAS_MAX);
    if (!state->behind || env->now.ns < state->not_before_ns) {
        return;
    }
    if (list->self < 0 || replica_is_joining(env, index, (unsigned)list->self)) {
        state->behind = false; /* The old replicas serve until the handoff has finished. */
        return;
    }
    for (unsigned i = 0; i < list->count; i++) {
        /* A report waits for a sync, so a member whose disk hangs sends none. */
        if ((int)i == list->self || !replica_is_ready(readiness->vnodes, index, i) ||
            env->members[list->members[i]].is_withdrawn) {
            continue;
        }
        if (partition->report_valid[i] &&
            dotset_covers(&partition->vector, &partition->reports[i])) {
            mask_add(&state->covered, i);
        }
        covers_all = covers_all && mask_has(state->covered, i);
    }
    state->behind = !covers_all || !vnode_is_served(readiness->vnodes, index);
}

void readiness_on_live(struct readiness *readiness, uint16_t member)
{
    struct env *env = readiness->env;

    ASSERT(member < env->options.members_count);
    for (uint32_t p = 0; p < env->options.partitions_count; p++) {
        const struct replica_list *list = &env->replicas[p];
        int returned = replica_index(env, (uint16_t)p, member);
        uint32_t live_before = 0;
        for (int i = 0; i < list->count; i++) {
            if (i == list->self || (i != returned && member_is_live(env, list->members[i]))) {
                mask_add(&live_before, (unsigned)i);
            }
        }
        if (returned >= 0 && !tally_is_majority(list->count, live_before)) {
            readiness_reset(readiness, (uint16_t)p,
                            readiness->vnodes->partitions[p].report_valid[returned]);
        }
    }
}

void readiness_on_sleep(struct readiness *readiness, uint64_t slept_ns)
{
    if (slept_ns < LONG_PAUSE_MS * NS_PER_MS) {
        return;
    }
    for (uint32_t p = 0; p < readiness->env->options.partitions_count; p++) {
        readiness_reset(readiness, (uint16_t)p, true /* wait */);
    }
}

bool readiness_is_behind(struct readiness *readiness, uint16_t partition)
{
    /* Cleanup after a handoff is not catching up, even if the partition is already coming back. */
    bool cleans_up = vnode_is_in_cleanup(readiness->vnodes, partition);

    readiness_update(readiness, partition);
    return readiness->env->replicas[partition].self >= 0 && !cleans_up &&
           (vnode_is_catching_up(readiness->vnodes, partition) ||
            readiness->by_partition[partition].behind);
}
