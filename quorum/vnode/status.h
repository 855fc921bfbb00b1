/* quorum/vnode/status.h - whether a vnode, here or on another replica, counts toward a quorum. */
#pragma once

#include "base/bytes.h"
#include "quorum/record/dotset.h"
#include "quorum/record/transfer_reason.h"
#include "quorum/vnode/vnode.h"
#include "quorum/vnode/vnodes.h"

/* Return true while some vnode is being rebuilt because this node lost data. */
bool vnodes_lost_data(const struct vnodes *vnodes);
/* Return why the vnode is catching up, or TRANSFER_NONE. */
enum transfer_reason vnode_transfer_reason(const struct vnodes *vnodes, uint16_t partition);
/* Return true if enough replicas are ready for reads and writes with the default R and W. */
bool vnode_has_quorum(const struct vnodes *vnodes, uint16_t partition);
/* Return true if the replica with this index is live and, as far as known, counts toward quorums.
 */
bool replica_is_ready(const struct vnodes *vnodes, uint16_t partition, unsigned replica);
/* Return true if the replica is ready, and not known to be catching up after log truncation. */
bool replica_is_current(const struct vnodes *vnodes, uint16_t partition, unsigned replica);
/* Return true if the vnode is being rebuilt or deleted, so that its data must not be sent to
 * others. */
bool vnode_is_untrusted(const struct vnodes *vnodes, uint16_t partition);
/* Return true if the running partition transfer has already merged `key` from replicas that had
 * applied `dot`. A late write or repair with that dot must be ignored. */
bool vnode_transfer_covers(const struct vnodes *vnodes, uint16_t partition, struct bytes key,
                           struct dot dot);
/* Return the dots that count as applied for `key`: the vnode's dot set, the dots that its range
 * tombstones delete, and those that vnode_transfer_covers. The result may point to `scratch`, which
 * is always initialized and which the caller releases. */
const struct dotset *vnode_covered_dots(const struct vnodes *vnodes, struct bytes key,
                                        struct dotset *scratch);
/* Publish the progress of the transfer into a vnode; NULL means that it has ended. `sync` must stay
 * valid, with the same reason, until it is replaced. */
void vnode_set_transfer(struct vnodes *vnodes, uint16_t partition,
                        const struct transfer_progress *transfer);

/* Return true if the vnode may have lost data or is being deleted, and counts toward no quorum. */
static inline bool vnode_is_excluded(const struct vnodes *vnodes, uint16_t partition)
{
    const struct transfer_progress *transfer = vnodes->partitions[partition].transfer;

    return transfer != NULL && transfer_excludes_from_quorum(transfer->reason);
}

/* Return true if the vnode counts toward no quorum, or is catching up after log truncation. */
static inline bool vnode_is_catching_up(const struct vnodes *vnodes, uint16_t partition)
{
    return vnode_is_excluded(vnodes, partition) ||
           vnode_transfer_reason(vnodes, partition) == TRANSFER_TRUNCATED;
}
