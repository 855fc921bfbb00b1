/* quorum/transfer/data_loss.h - rebuilds all vnodes of a node that may have lost acknowledged
 * writes.
 *
 * For example, n3 starts with an empty disk. A write that n3 and n1 have acknowledged is now only
 * on n1, so a quorum of n2 and n3 would miss it. Each vnode of n3 therefore counts toward no quorum
 * until it has merged the copies of n1 and n2. That is the usual case, and there are three others.
 *
 * Only unsynced commits are lost, as after a power failure with `sync = interval`. The rebuild
 * begins as usual. But if the power has failed everywhere, all replicas are being rebuilt, and
 * refuse each other. The vnode then waits until all replicas are live, merges what each has left,
 * and serves without an operator's help.
 *
 * An operator accepts the loss, with `ringfort recover`, because several replicas have lost synced
 * data and refuse each other. The vnode merges what the others have left in this case too, but
 * leaves out those that stay down.
 *
 * The store is stale: its node has run with another store in between, as when an old disk returns
 * after its replacement was rebuilt (model/stale_store_model.py). Suppose that only the old disk
 * holds a write of `k`, and the other replicas have since deleted `k` and collected the tombstone.
 * That write would bring `k` back. Such a rebuild therefore merges its sources twice. The first
 * pass deletes each record that has a write which no source knows. The second pass fetches the
 * older versions that the deleted writes had outranked.
 *
 * The module owns `rebuild_epoch` and `has_old_store` of struct transfers. */
#pragma once

#include "base/bytes.h"
#include "quorum/record/dotset.h"

struct transfer_kind;
struct transfers;

/* The state of one vnode's rebuild after a data loss. Only data_loss.c uses it. */
struct data_loss_state {
    bool is_unsynced; /* Only unsynced commits can be missing. */
    bool is_accepted; /* An operator has accepted the loss. This implies `merges_all`. */
    /* Too few intact replicas are left, so the vnode merges all others, even if they have lost data
     * too. */
    bool merges_all;
    /* The dot set that the vnode had when it lost unsynced commits. If `merges_all` is set, these
     * dots return to the vnode when the rebuild ends. */
    struct dotset earlier_dots;

    /* The remaining fields are not stored. */
    bool is_second_pass; /* Of the rebuild of a stale store. A restart repeats both passes. */
    /* If `is_accepted`: from this time on, a source that is down is left out. 0: not set yet. */
    uint64_t absent_at_ns;
};

extern const struct transfer_kind KIND_DATA_LOSS;

/* Begin to rebuild all vnodes. The records stay, the dot sets start empty, and requests in flight
 * end. `epoch` must exceed every earlier store epoch of this node; each source records it before it
 * sends a chunk. The caller must set a new actor (vnodes_set_identity) before the next operation.
 *
 * `is_unsynced` states that only unsynced commits can be missing. It does not apply to a vnode that
 * may already lack synced data for another reason. */
void data_loss_begin(struct transfers *transfers, uint32_t epoch, bool is_unsynced);
/* Restore the meta record QUORUM_REBUILD_EPOCH_RECORD. A malformed one is ignored. */
void data_loss_recover(struct transfers *transfers, struct bytes value);
/* Record whether a store that was set aside still uses disk space. While one does, a rebuild waits
 * instead of using `disk-reserve`, unless only unsynced commits are lost. */
void data_loss_set_old_store(struct transfers *transfers, bool exists);
/* Return true if a vnode is being rebuilt after a data loss, and its transfer is not blocked (see
 * transfer_is_blocked). */
bool data_loss_is_running(const struct transfers *transfers);
/* Return true if vnodes are being rebuilt, and all of them lack only unsynced commits. */
bool data_loss_is_unsynced(const struct transfers *transfers);
/* Return true if a vnode that has lost synced data has too few sources, because it and other
 * replicas are being rebuilt and have refused each other's requests. */
bool data_loss_is_deadlocked(const struct transfers *transfers);
/* Accept the loss on an operator's order. Each vnode merges what all other replicas have left, even
 * if they have lost data too, and then serves. If it served first, a write that only another
 * replica has kept could arrive later, and outrank the writes made meanwhile. Replicas that refuse,
 * or stay down for ten seconds, are left out. A vnode without another replica is ready at once. */
void data_loss_accept(struct transfers *transfers);
