/* quorum/transfer/data_loss.h - rebuilds all vnodes of a node that may have lost acknowledged
 * writes. */
#pragma once

#include "base/base.h"

struct transfers;

/* Put all vnodes into SYNC_DATA_LOSS until each has merged the copies of enough other replicas. The
 * records stay, the dot sets start empty, and requests in flight end. `epoch` must exceed every
 * earlier store epoch of this node; each source records it before it sends a chunk. The caller must
 * set a new actor (vnodes_set_identity) before the next operation.
 *
 * `is_unsynced` states that only unsynced commits can be missing. If another replica has lost data
 * too, such a vnode waits until all replicas are live, merges what each has left, and then serves.
 * That does not apply to a vnode that was already distrusted for another reason. */
void data_loss_begin(struct transfers *transfers, uint32_t epoch, bool is_unsynced);
/* Return true if vnodes are being rebuilt, and all of them lack only unsynced commits. */
bool data_loss_is_unsynced(const struct transfers *transfers);
/* Accept the loss on an operator's order. Each vnode merges what all other replicas have left, even
 * if they have lost data too, and then serves. Were it to serve first, a write that only another
 * replica kept could later outrank the writes made meanwhile. Replicas that refuse, or stay down
 * for ten seconds, are left out. A vnode without another replica is ready at once. */
void data_loss_accept(struct transfers *transfers);
