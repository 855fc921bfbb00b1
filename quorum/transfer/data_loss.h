/* quorum/transfer/data_loss.h - rebuilds all vnodes of a node that may have lost acknowledged
 * writes.
 *
 * For example, n3 starts with an empty disk. A write that n3 and n1 have acknowledged is now only
 * on n1, so a quorum of n2 and n3 would miss it. Each vnode of n3 therefore counts toward no quorum
 * until it has merged the copies of n1 and n2. The module owns `rebuild_epoch` of struct transfers.
 */
#pragma once

#include "base/bytes.h"

struct transfer;
struct transfers;

/* Put all vnodes into TRANSFER_DATA_LOSS until each has merged the copies of enough other replicas.
 * The records stay, the dot sets start empty, and requests in flight end. `epoch` must exceed every
 * earlier store epoch of this node; each source records it before it sends a chunk. The caller must
 * set a new actor (vnodes_set_identity) before the next operation.
 *
 * `is_unsynced` states that only unsynced commits can be missing. If another replica has lost data
 * too, such a vnode waits until all replicas are live, merges what each has left, and then serves.
 * That does not apply to a vnode that was already distrusted for another reason. */
void data_loss_begin(struct transfers *transfers, uint32_t epoch, bool is_unsynced);
/* Restore the meta record QUORUM_REBUILD_EPOCH_RECORD. A malformed one is ignored. */
void data_loss_recover(struct transfers *transfers, struct bytes value);
/* Return true if a vnode is in TRANSFER_DATA_LOSS, and is not blocked. */
bool data_loss_is_running(const struct transfers *transfers);
/* Return true if vnodes are being rebuilt, and all of them lack only unsynced commits. */
bool data_loss_is_unsynced(const struct transfers *transfers);
/* Return true if a vnode that has lost synced data has too few sources, because it and other
 * replicas are being rebuilt and have refused each other's requests. */
bool data_loss_is_deadlocked(const struct transfers *transfers);
/* Accept the loss on an operator's order. Each vnode merges what all other replicas have left, even
 * if they have lost data too, and then serves. Were it to serve first, a write that only another
 * replica kept could later outrank the writes made meanwhile. Replicas that refuse, or stay down
 * for ten seconds, are left out. A vnode without another replica is ready at once. */
void data_loss_accept(struct transfers *transfers);

/* A store is stale if its node has had a store epoch without it, as when an old disk returns after
 * its replacement was rebuilt (model/stale_store_model.py). The other replicas may since have
 * deleted a key and collected the tombstone, unaware of a write that only this store holds. That
 * write would bring the key back.
 *
 * The rebuild of a stale store therefore has two passes. The first deletes the records with such
 * writes, but only once its last source answers: if a source is lost, they may be the last copies
 * of acknowledged writes. With W = 1 they always may. The second pass fetches the versions that the
 * deleted ones had outranked. Return true during the first pass. */
bool data_loss_is_stale(const struct transfers *transfers, const struct transfer *transfer);
/* Replace the partition's transfer with one for TRANSFER_DATA_LOSS, which inherits the dots to
 * restore, and return it. The caller completes and saves the new transfer. */
struct transfer *data_loss_begin_again(struct transfers *transfers, uint16_t partition);
