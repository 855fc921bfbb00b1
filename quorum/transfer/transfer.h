/* quorum/transfer/transfer.h - begins, runs and ends the transfers into this node's vnodes.
 *
 * A transfer copies a whole partition from another replica: to catch up when anti-entropy cannot,
 * to rebuild after data loss or corruption, or for a handoff. model/partition_model.py is the
 * specification. This module knows the reasons: it chooses the sources, decides when a transfer has
 * enough, and keeps the durable record. receiver.h copies the keys, and deleter.h deletes them.
 *
 * The module owns every struct transfer, and struct transfers except for `sender` (send.h) and
 * `report` (estimate.h). The sender shares the timer. */
#pragma once

#include "base/base.h"
#include "base/bytes.h"
#include "base/err.h"
#include "quorum/env/throttle.h"
#include "quorum/record/dotset.h"
#include "quorum/record/replicas.h"
#include "quorum/record/transfer_reason.h"
#include "quorum/transfer/estimate.h"
#include "quorum/transfer/schedule.h"
#include "quorum/transfer/send.h"
#include "quorum/vnode/vnode.h"

struct group_commit;
struct rounds;
struct deleter;
struct env;
struct fence;
struct health;
struct orphan_set;
struct quarantine;
struct readiness;
struct receiver;
struct replica_sets;
struct store;
struct store_epochs;
struct summary;
struct txn_voter;
struct vnode_layer;
struct vnodes;

/* The sources of a transfer that cannot read their whole copy. Bit i of a mask is source i. */
struct source_gaps {
    struct dotset dots[QUORUM_REPLICAS_MAX]; /* What each had applied when it was first copied. */
    uint32_t known;                          /* The sources that have an entry in `dots`. */
    uint32_t uncounted; /* In this pass over the sources, their copy did not count. */
    uint32_t unread;    /* They run version 2.1, and have not sent their readable records either. */
    unsigned passes;    /* The passes that have failed, up to a limit. */
    uint64_t retry_ns;  /* The next pass begins no sooner. */
    bool is_blocked;    /* An alert names the partition. The passes continue. */
    bool is_accepted;   /* An operator has accepted the loss of the unreadable records. */
};

/* The transfer into one vnode. transfer_save writes the durable fields. */
struct transfer {
    struct transfers *all;
    struct receiver *receiver; /* Owned. It stays idle during a cleanup and a push phase. */
    struct deleter *deleter;   /* Owned; NULL unless the reason is TRANSFER_DROPPING. */

    uint16_t partition;
    struct transfer_progress progress;    /* Published to the vnode. */
    uint16_t merged[QUORUM_REPLICAS_MAX]; /* The members whose whole copy has been merged. */
    uint8_t merged_count;
    /* For missed writes: the dots to obtain. During the push phase of a rebuild: the dots that the
     * other replicas must obtain. After that phase: the dots to restore when the rebuild ends.
     * After a loss of unsynced commits: the earlier dot set, which `merges_all` restores. */
    struct dotset goal;
    bool is_accepted; /* TRANSFER_DATA_LOSS: an operator has accepted the loss. */
    bool is_unsynced; /* TRANSFER_DATA_LOSS: only unsynced commits can be missing. */
    bool merges_all;  /* Every other replica is a source, even one that has lost data. */

    /* The remaining fields are not durable. These six serve the push phase of a rebuild. */
    uint64_t push_began_ns;
    uint64_t pushed_digests[QUORUM_REPLICAS_MAX]; /* Each replica's dot set at the last push. */
    uint64_t push_at_ns;                          /* When the next push is due. */
    uint64_t all_live_ns;                         /* When all other replicas were last live. */
    bool was_suspect;                             /* The phase has interrupted TRANSFER_SUSPECT. */
    struct dotset interrupted_goal; /* That of the catch-up which the phase has interrupted. */

    uint64_t absent_at_ns;    /* If is_accepted: from then on, a source that is down is left out. */
    uint64_t lock_serial;     /* When it had enough sources: 1 + the serial of the newest lock. */
    uint64_t sender_down_ns;  /* When the sender became unavailable; 0: it is available. */
    uint32_t refused;         /* Bit i: source i has refused recently. */
    uint32_t rebuilding;      /* Bit i: replica i has refused, because it has lost data too. */
    uint32_t waiting;         /* Bit i: this vnode has refused replica i for the same reason. */
    uint32_t repeats;         /* Bit i: replica i is corrupt, and must be merged once more. */
    struct source_gaps *gaps; /* Owned; NULL: no source has had a gap. */
    bool is_second_pass;      /* Of the rebuild of a stale store. A restart repeats both passes. */
    uint64_t first_cost; /* What the first comparison has found to differ. estimate.c sets it. */
};

/* All partition transfers of this node, in both directions. */
struct transfers {
    struct vnode_layer *layer;
    struct env *env;
    struct group_commit *commit;
    struct vnodes *vnodes;
    struct summary *summary;
    struct quarantine *quarantine;
    struct orphan_set *orphans;
    struct health *health;
    struct store *store;
    struct readiness *readiness;
    struct fence *fence;
    struct rounds *rounds;
    struct store_epochs *epochs;
    struct txn_voter *voter;

    /* Receiving. */
    struct transfer **by_partition; /* Owned; NULL: the vnode has no transfer. */
    uint32_t catching_up_count;     /* The vnodes that catch up or are rebuilt. */
    uint32_t moving_count;          /* The vnodes that join, drain or are deleted. */
    uint32_t blocked_count;         /* See transfer_is_blocked. */
    bool paused;                    /* No transfer for a change of replicas begins a new chunk. */
    uint32_t rebuild_epoch;         /* QUORUM_REBUILD_EPOCH_RECORD; 0: unknown. */
    struct transfer_schedule schedule;
    struct transfer_report report;

    struct transfer_sender sender;

    struct throttle_stream comparisons, receives, deletes;
    struct timer timer; /* For the sender and `schedule`. */
};

/* Initialize the module. All arguments must outlive it. */
void transfers_init(struct transfers *transfers, struct vnode_layer *layer,
                    struct store_epochs *epochs, struct txn_voter *voter);
/* Free all transfers and send jobs. The durable records stay. */
void transfers_release(struct transfers *transfers);
/* Pause or resume the transfers from old to new replicas. Other transfers continue. */
void transfers_set_paused(struct transfers *transfers, bool paused);
/* Handle a change in a member's liveness. `fresh` means that the connection is new. */
void transfer_on_member(struct transfers *transfers, uint16_t member, bool live, bool fresh);
/* Wake the transfers that wait for a batch to become durable. */
void transfers_on_durable(struct transfers *transfers);

/* Restore a transfer from its durable record. Return ERR_UNSUPPORTED for an unknown format, and
 * ERR_MALFORMED for an invalid or duplicate record. */
MUST_CHECK enum err transfer_recover(struct transfers *transfers, uint16_t partition,
                                     struct bytes value);
/* Discard a vnode's dot set, dot log and unreadable records, in one batch. The counter of this
 * node's own dots is kept, so that no dot is issued twice. */
void transfer_discard_vnode(struct transfers *transfers, uint16_t index);

/* Sources with corrupt files. */

/* Return true if the partition's transfer cannot end without a possible loss of acknowledged
 * writes, because a source cannot read records that no other source is known to have. */
bool transfer_is_blocked(const struct transfers *transfers, uint16_t partition);
/* Return true if that holds for any partition. */
bool transfers_have_blocked(const struct transfers *transfers);
/* On an operator's order, let a blocked transfer end without those records. Return false, and do
 * nothing, unless the transfer is blocked. The order is not stored. */
bool transfer_accept_loss(struct transfers *transfers, uint16_t partition);

/* Catch-up of a vnode that has missed writes. */

/* Begin to catch up by partition transfer, because anti-entropy cannot supply the missed writes.
 * `reason` is TRANSFER_TRUNCATED or TRANSFER_SUSPECT. The transfer ends once the vnode has all dots
 * that the replicas in the bit mask `replicas` reported. */
void catchup_begin(struct transfers *transfers, uint16_t index, enum transfer_reason reason,
                   uint32_t replicas);

/* Handoff: moving a partition to its new replicas. */

/* Apply a committed configuration to a partition. An older epoch is ignored; the current epoch can
 * only shrink `leaving` and change the fallbacks. All members in `replicas` must exist. */
void handoff_set_replicas(struct transfers *transfers, uint16_t partition,
                          const struct replica_sets *replicas);
/* See quorum_correct_initial_replicas. */
void handoff_correct_initial_replicas(struct transfers *transfers, uint16_t partition,
                                      const struct replica_sets *replicas);
/* Begin the vnode's next handoff step (join, drain or cleanup), unless it has a transfer
 * already. */
void handoff_next(struct transfers *transfers, uint16_t partition);
/* Repeat the confirmations to the drained members, which may have missed or forgotten them. */
void handoff_confirm_drained(struct transfers *transfers, uint16_t partition);
/* On a leaving member, record a replica's confirmation. The last one starts the cleanup. */
void handoff_on_confirmation(struct transfers *transfers, uint16_t from, uint16_t partition);

/* Rebuilding a corrupt vnode from the other replicas. */

/* Begin to rebuild a vnode. The other replicas must have agreed not to rebuild theirs meanwhile
 * (scrub/compare.h). */
void rebuild_begin(struct transfers *transfers, uint16_t partition);

/* Rebuilding all vnodes of a node that may have lost acknowledged writes. */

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
/* Record whether this vnode has refused the latest request of a replica because it is being
 * rebuilt itself. `replica` is an index into the partition's replica list. */
void transfer_note_waiting(struct transfers *transfers, uint16_t partition, unsigned replica,
                           bool is_waiting);
/* Accept the loss on an operator's order. Each vnode merges what all other replicas have left, even
 * if they have lost data too, and then serves. Were it to serve first, a write that only another
 * replica kept could later outrank the writes made meanwhile. Replicas that refuse, or stay down
 * for ten seconds, are left out. A vnode without another replica is ready at once. */
void data_loss_accept(struct transfers *transfers);
