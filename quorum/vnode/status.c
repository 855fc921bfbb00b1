/* quorum/vnode/status.c - whether a vnode, here or on another replica, counts toward a quorum. */
#include "quorum/vnode/status.h"

#include "base/mutant.h"
#include "quorum/env/env.h"
#include "quorum/env/members.h"
#include "quorum/env/placement.h"
#include "quorum/vnode/range_tombstone.h"

enum transfer_reason vnode_transfer_reason(const struct vnodes *vnodes, uint16_t partition)
{
    const struct transfer_progress *transfer = vnodes->partitions[partition].transfer;

    return transfer != NULL ? transfer->reason : TRANSFER_NONE;
}

bool replica_is_ready(const struct vnodes *vnodes, uint16_t partition, unsigned replica)
{
    const struct env *env = vnodes->env;
    unsigned count;
    uint16_t member = replicas_of(env, partition, &count)[replica];

    ASSERT(replica < count);
    if (member == env->options.self) {
        return !vnode_is_excluded(vnodes, partition);
    }
    return member_is_live(env, member) &&
           (vnodes->partitions[partition].peers_excluded >> replica & 1) == 0;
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
    enum transfer_reason reason = vnode_transfer_reason(vnodes, partition);

    return reason == TRANSFER_DATA_LOSS || reason == TRANSFER_DROPPING ||
           (reason == TRANSFER_CORRUPT && !vnodes->partitions[partition].transfer->sending_writes);
}

static bool has_merged(const struct transfer_progress *transfer, struct bytes key)
{
    return transfer != NULL && transfer->cursor.size > 0 &&
           bytes_compare(key, buf_bytes(&transfer->cursor)) <= 0;
}

bool vnode_transfer_covers(const struct vnodes *vnodes, uint16_t partition, struct bytes key,
                           struct dot dot)
{
    const struct transfer_progress *transfer = vnodes->partitions[partition].transfer;

    return has_merged(transfer, key) && dotset_has(&transfer->vector, dot) &&
           !MUTANT(transfer_applies_late_write);
}

/* For the keys that a transfer has merged, its dots count as applied (model/catch_up_model.py). */
const struct dotset *vnode_covered_dots(const struct vnodes *vnodes, struct bytes key,
                                        struct dotset *scratch)
{
    const struct dotset *dots = range_tombstone_dots(vnodes, key, scratch);
    const struct transfer_progress *transfer =
        vnodes->partitions[partition_of_key(vnodes->env, key)].transfer;

    if (!has_merged(transfer, key) || MUTANT(repair_ignores_cursor)) {
        return dots;
    }
    if (dots != scratch) {
        dotset_copy(scratch, dots);
    }
    dotset_join(scratch, &transfer->vector);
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

void vnode_set_transfer(struct vnodes *vnodes, uint16_t partition,
                        const struct transfer_progress *transfer)
{
    ASSERT(transfer == NULL || transfer->reason != TRANSFER_NONE);
    ASSERT(vnodes->lost_data_count > 0 ||
           vnode_transfer_reason(vnodes, partition) != TRANSFER_DATA_LOSS);
    vnodes->lost_data_count -= vnode_transfer_reason(vnodes, partition) == TRANSFER_DATA_LOSS;
    vnodes->partitions[partition].transfer = transfer;
    vnodes->lost_data_count += vnode_transfer_reason(vnodes, partition) == TRANSFER_DATA_LOSS;
    ASSERT(vnodes->lost_data_count <= vnodes->env->options.partitions_count);
}
