/* quorum/vnode/status.c - whether a vnode, here or on another replica, counts toward a quorum. */
#include "quorum/vnode/status.h"

#include "base/mutant.h"
#include "quorum/env/env.h"
#include "quorum/env/members.h"
#include "quorum/env/placement.h"
#include "quorum/vnode/range_tombstone.h"

enum sync_reason vnode_sync_reason(const struct vnodes *vnodes, uint16_t partition)
{
    const struct sync_progress *sync = vnodes->partitions[partition].sync;

    return sync != NULL ? sync->reason : SYNC_NONE;
}

bool replica_is_ready(const struct vnodes *vnodes, uint16_t partition, unsigned replica)
{
    const struct env *env = vnodes->env;
    unsigned count;
    uint16_t member = replicas_of(env, partition, &count)[replica];

    ASSERT(replica < count);
    if (member == env->options.self) {
        return !vnode_is_syncing(vnodes, partition);
    }
    return member_is_live(env, member) &&
           (vnodes->partitions[partition].peers_syncing >> replica & 1) == 0;
}

bool replica_is_current(const struct vnodes *vnodes, uint16_t partition, unsigned replica)
{
    bool is_behind = (int)replica == vnodes->env->replicas[partition].self
                         ? vnode_is_catching_up(vnodes, partition)
                         : (vnodes->partitions[partition].peers_behind >> replica & 1) != 0;

    return replica_is_ready(vnodes, partition, replica) && !is_behind;
}

bool vnode_is_untrusted(const struct vnodes *vnodes, uint16_t partition)
{
    enum sync_reason reason = vnode_sync_reason(vnodes, partition);

    return reason == SYNC_DATA_LOSS || reason == SYNC_DROPPING ||
           (reason == SYNC_CORRUPT && !vnodes->partitions[partition].sync->sending_writes);
}

static bool has_merged(const struct sync_progress *sync, struct bytes key)
{
    return sync != NULL && sync->cursor.size > 0 &&
           bytes_compare(key, buf_bytes(&sync->cursor)) <= 0;
}

bool vnode_transfer_covers(const struct vnodes *vnodes, uint16_t partition, struct bytes key,
                           struct dot dot)
{
    const struct sync_progress *sync = vnodes->partitions[partition].sync;

    return has_merged(sync, key) && dotset_has(&sync->clock, dot) &&
           !MUTANT(transfer_applies_late_write);
}

/* Rule 4 of model/catch_up_model.py. */
const struct dotset *vnode_covered_dots(const struct vnodes *vnodes, struct bytes key,
                                        struct dotset *scratch)
{
    const struct dotset *dots = range_tombstone_dots(vnodes, key, scratch);
    const struct sync_progress *sync = vnodes->partitions[partition_of_key(vnodes->env, key)].sync;

    if (!has_merged(sync, key) || MUTANT(repair_ignores_cursor)) {
        return dots;
    }
    if (dots != scratch) {
        dotset_copy(scratch, dots);
    }
    dotset_join(scratch, &sync->clock);
    return scratch;
}

bool vnodes_lost_data(const struct vnodes *vnodes)
{
    return vnodes->lost_data_count > 0;
}

bool vnode_has_quorum(const struct vnodes *vnodes, uint16_t partition)
{
    const struct replica_sets *sets = &vnodes->env->replica_sets[partition];
    const struct replica_list *list = &vnodes->env->replicas[partition];
    unsigned live = 0, live_old = 0;

    ASSERT(sets->new.count > 0);
    for (unsigned i = 0; i < list->count; i++) {
        bool ready = replica_is_ready(vnodes, partition, i);
        live += ready && (list->new >> i & 1) != 0;
        live_old += ready && (list->old >> i & 1) != 0;
    }
    return live >= MAX(sets->new.r, sets->new.w) && live_old >= MAX(sets->old.r, sets->old.w);
}

void vnode_set_sync(struct vnodes *vnodes, uint16_t partition, const struct sync_progress *sync)
{
    ASSERT(sync == NULL || sync->reason != SYNC_NONE);
    ASSERT(vnodes->lost_data_count > 0 || vnode_sync_reason(vnodes, partition) != SYNC_DATA_LOSS);
    vnodes->lost_data_count -= vnode_sync_reason(vnodes, partition) == SYNC_DATA_LOSS;
    vnodes->partitions[partition].sync = sync;
    vnodes->lost_data_count += vnode_sync_reason(vnodes, partition) == SYNC_DATA_LOSS;
    ASSERT(vnodes->lost_data_count <= vnodes->env->options.partitions_count);
}
