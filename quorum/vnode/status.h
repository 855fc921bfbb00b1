/* quorum/vnode/status.h - whether a vnode, here or on another replica, counts toward a quorum. */
#pragma once

#include "base/bytes.h"
#include "quorum/record/dotset.h"
#include "quorum/record/sync_reason.h"
#include "quorum/vnode/vnode.h"
#include "quorum/vnode/vnodes.h"

/* Return true while some vnode is being rebuilt because this node lost data. */
bool vnodes_lost_data(const struct vnodes *vnodes);
/* Return why the vnode is catching up, or SYNC_NONE. */
enum sync_reason vnode_sync_reason(const struct vnodes *vnodes, uint16_t partition);
/* True when enough owners of the partition are live for default reads and writes. */
bool vnode_has_quorum(const struct vnodes *vnodes, uint16_t partition);
/* Owner `owner` of the partition counts: it is live, and not SYNCING as far as we know. */
bool replica_is_ready(const struct vnodes *vnodes, uint16_t partition, unsigned owner);
/* What this vnode holds is not to be believed: it joins others and answers nobody. */
bool vnode_is_untrusted(const struct vnodes *vnodes, uint16_t partition);
/* A delta's or repair's dot is part of what full sync has judged here already. */
bool vnode_transfer_covers(const struct vnodes *vnodes, uint16_t partition, struct bytes key,
                           struct dot dot);
/* Publish the progress of the transfer into a vnode; NULL means that it has ended. `sync` must stay
 * valid, with the same reason, until it is replaced. */
void vnode_set_sync(struct vnodes *vnodes, uint16_t partition, const struct sync_progress *sync);

/* This vnode is SYNCING, and counts in no quorum. */
static inline bool vnode_is_syncing(const struct vnodes *vnodes, uint16_t partition)
{
    const struct sync_progress *sync = vnodes->partitions[partition].sync;

    return sync != NULL && sync_excludes_from_quorum(sync->reason);
}
