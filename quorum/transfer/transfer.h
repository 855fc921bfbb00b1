/* quorum/transfer/transfer.h - one transfer into a vnode, and its stored record.
 *
 * A partition transfer merges the whole copy of one or more other members into a vnode. The members
 * that it may ask are its *sources*, and the one that it is copying at the moment is the *sender*.
 * docs/internals/anti-entropy.md explains the protocol, and model/partition_model.py specifies it.
 *
 * A vnode has at most one transfer at a time. Each kind of transfer is described by one row
 * (kind.h), in the module that begins it:
 *
 *     KIND_JOIN              handoff.c    this node has become a replica of the partition
 *     KIND_DRAIN             handoff.c    another member has ceased to be a replica
 *     KIND_CLEANUP           cleanup.c    this node has ceased to be one, and deletes its copy
 *     KIND_CATCH_UP          catch_up.c   no dot log still has the writes that the vnode missed
 *     KIND_SUSPECT_CATCH_UP  catch_up.c   a missed write has left no trace at another replica
 *     KIND_PUSH              rebuild.c    the vnode is corrupt, and first sends out its writes
 *     KIND_DROP              rebuild.c    or it has a corrupt file, and first drops its records
 *     KIND_CORRUPTION        rebuild.c    the corrupt vnode is then rebuilt
 *     KIND_DATA_LOSS         data_loss.c  the node may have lost acknowledged writes
 *
 * A join, from start to end. A partition moves from n1, n2 and n3 to n2, n3 and n4:
 *
 *  1. handoff.c   n4 learns of the joint epoch, sees that it is a new replica, and begins a join.
 *  2. transfer.c  The transfer is created and stored, so that it continues after a restart.
 *  3. transfers.c A timer gives each transfer a step, in which it may send its next request.
 *  4. sources.c   The row names the old replicas as sources. One of them, say n1, is chosen.
 *  5. receiver.c  n4 asks n1 for a digest of each slot, and compares them with its own (digest.c).
 *                 It then asks for the keys of the slots that differ, one chunk at a time.
 *  6. send.c      n1 reads each chunk from its disk, checks it, and sends it with its dot set.
 *  7. receiver.c  n4 merges the chunk with its own records, which include the writes that clients
 *                 have made meanwhile, and stores its position. After the last chunk, it adds the
 *                 dots of n1 to its own dot set.
 *  8. sources.c   n1 may have missed an acknowledged write, so one copy is not enough. Steps 4 to
 *                 7 are repeated with n2. Most digests are equal now, and little is copied.
 *  9. finish.c    Once all of this is durable, n4 records that it has joined, and the transfer
 *                 ends. The cluster then starts the next epoch, in which n1 is a leaving member.
 * 10. handoff.c   n1 may hold a write that reached nobody else. n2, n3 and n4 therefore each drain
 *                 it: they run steps 2 to 7 with n1 as the only source, and confirm that to n1.
 * 11. cleanup.c   When all three have confirmed, n1 deletes its copy (vnode/drop.h).
 *
 * If n4 has nothing of the partition, as is usual, a *fill* (fill.h) comes before step 4. It copies
 * one source as sorted files, so that steps 5 to 8 find nothing left to merge.
 *
 * Steps 2 to 9 are the same for the catch-ups and the rebuilds, with other rows. Of the remaining
 * files, cursor.c computes positions among the keys, schedule.c times the steps, estimate.c
 * predicts the remaining time, and store_epoch.c tells the cluster that a member has lost data.
 *
 * A restart loses little: the stored record has the merged sources, the position in the current
 * sender's copy, and the state of the kind. Only KIND_PUSH is not stored (push.h). The vnode counts
 * toward quorums during a join, a drain and KIND_CATCH_UP, and during no other kind.
 *
 * Many functions write to "the open batch". That is the group commit which is being collected
 * (vnode/group_commit.h): all that it contains becomes durable together, or not at all. */
#pragma once

#include "base/base.h"
#include "base/bytes.h"
#include "base/err.h"
#include "quorum/env/throttle.h"
#include "quorum/record/dotset.h"
#include "quorum/record/replicas.h"
#include "quorum/transfer/catch_up.h"
#include "quorum/transfer/data_loss.h"
#include "quorum/transfer/estimate.h"
#include "quorum/transfer/fill.h"
#include "quorum/transfer/fill_send.h"
#include "quorum/transfer/kind.h"
#include "quorum/transfer/push.h"
#include "quorum/transfer/rebuild.h"
#include "quorum/transfer/schedule.h"
#include "quorum/transfer/send.h"
#include "quorum/transfer/sources.h"
#include "quorum/transfer/voter_hooks.h"
#include "quorum/vnode/vnode.h"

struct group_commit;
struct rounds;
struct env;
struct fence;
struct health;
struct orphan_set;
struct quarantine;
struct readiness;
struct receiver;
struct receiver_hooks;
struct store;
struct store_epochs;
struct summary;
struct vnode_layer;
struct vnodes;

/* The transfer into one vnode. */
struct transfer {
    struct transfers *all;
    const struct transfer_kind *kind;
    uint16_t partition;

    struct receiver *receiver;         /* Owned. It stays idle if the kind has its own `step`. */
    struct transfer_progress progress; /* What reads and writes of the vnode see of the transfer. */
    struct transfer_sources sources;   /* Only sources.c changes it. */
    /* For finish.c: the transfer waits for the locks whose serial numbers are below this one. It is
     * 0 until the transfer has enough sources. */
    uint64_t lock_serial;
    uint64_t first_cost; /* For estimate.c: the amount of data that differed at the first source. */
    /* fill.c writes these two. The first is the cost that the fill has yet to copy, and at least 1
     * until it ends. The second is like `lock_serial`, for fill_has_left_locks. */
    uint64_t fill_cost_left, fill_lock_serial;

    /* The state of each kind, which belongs to its module. That of the other kinds is all zeros. */
    struct catch_up_state catch_up;
    struct data_loss_state data_loss;
    struct push_phase push;
    struct rebuild_state rebuild;
    bool has_begun_drop; /* See transfer_drop_records. */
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
    struct voter_hooks votes;

    /* transfers.c sets these two, so that the files which it calls need not refer back to it. */
    const struct receiver_hooks *receiver_hooks;
    const struct transfer_kind *const *kinds; /* By reason: see kinds.h. */

    /* Receiving. */
    struct transfer **by_partition; /* Owned; NULL: the vnode has no transfer. */
    bool has_old_store;             /* A store that was set aside still uses disk space. */
    uint32_t catching_up_count;     /* The vnodes that catch up or are rebuilt. */
    uint32_t moving_count;          /* The vnodes that join, drain or are deleted. */
    uint32_t blocked_count;         /* The transfers for which transfer_is_blocked is true. */
    bool paused;                    /* An operator has paused the joins and drains. */
    uint32_t rebuild_epoch;         /* See save_rebuild_epoch in data_loss.c; 0: unknown. */
    struct fills fills;
    struct transfer_schedule schedule;
    struct transfer_report report;

    /* Sending. */
    struct transfer_sender sender;
    struct fill_sender fill_sender;

    struct throttle_stream comparisons, receives;
    struct timer timer; /* For the sender and `schedule`. */
};

/* Create the transfer of a vnode that has none, and return it. `transfers` owns it. Nothing is
 * written to the disk. */
struct transfer *transfer_new(struct transfers *transfers, uint16_t partition,
                              const struct transfer_kind *kind);
/* Free a transfer. Its stored record stays. */
void transfer_free(struct transfers *transfers, struct transfer *transfer);
/* Begin a transfer into a vnode, in place of any other, store it in the open batch, and return it.
 * A caller that then sets the kind's state must store the transfer again. */
struct transfer *transfer_begin(struct transfers *transfers, uint16_t partition,
                                const struct transfer_kind *kind);

/* Let the vnode's transfer, if it has one, react to a change of the partition's replicas. */
void transfer_on_new_replicas(struct transfers *transfers, uint16_t partition);
/* Free a transfer that has not done its work, and delete its record in the open batch. */
void transfer_cancel(struct transfer *transfer);
/* Let a transfer begin again at its first source, because the copies that it has merged may not
 * suffice for the new replicas. If this node is no longer a replica, cancel the transfer. */
void transfer_restart(struct transfer *transfer);

/* Write the stored record of a transfer to the open batch, which will be synced. */
void transfer_save(struct transfers *transfers, const struct transfer *transfer);
/* Delete the stored record of a vnode's transfer, in the open batch. The transfer must have been
 * freed. */
void transfer_delete_record(struct transfers *transfers, uint16_t partition);
/* Restore a transfer from its stored record. Return ERR_UNSUPPORTED for an unknown format, and
 * ERR_MALFORMED for an invalid or duplicate record. */
MUST_CHECK enum err transfer_recover(struct transfers *transfers, uint16_t partition,
                                     struct bytes value);
/* Read a dot set from a stored record into `dots`. Return ERR_MALFORMED if it is invalid. */
MUST_CHECK enum err transfer_read_dots(struct reader *in, struct dotset *dots);

/* Drop the records of the transfer's vnode, once in this process. Return true when that has ended.
 */
bool transfer_drop_records(struct transfer *transfer);
/* Empty a vnode's dot set and dot log, durably with the open batch. The records stay. */
void transfer_reset_vnode(struct transfers *transfers, uint16_t index);
/* Discard a vnode's dot set, dot log and unreadable records, in one batch. The counter of this
 * node's own dots is kept, so that no dot is issued twice. */
void transfer_discard_vnode(struct transfers *transfers, uint16_t index);
