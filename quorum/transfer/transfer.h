/* quorum/transfer/transfer.h - one transfer into a vnode, and its durable record.
 *
 * A transfer copies a whole partition from other replicas. model/partition_model.py is the
 * specification. Each reason for a transfer has a module, which begins it:
 *
 *     catch_up.h   anti-entropy cannot supply the writes that a replica has missed
 *     handoff.h    the partition moves to other replicas
 *     rebuild.h    a record of the vnode is corrupt
 *     data_loss.h  the node may have lost acknowledged writes
 *
 * transfers.h then advances all of them in the same way: sources.h chooses a sender, receiver.h
 * copies its keys, and this repeats until sources.h has enough. This module only creates, stores
 * and frees a transfer. */
#pragma once

#include "base/base.h"
#include "base/bytes.h"
#include "base/err.h"
#include "quorum/env/throttle.h"
#include "quorum/record/dotset.h"
#include "quorum/record/replicas.h"
#include "quorum/record/transfer_reason.h"
#include "quorum/transfer/estimate.h"
#include "quorum/transfer/push.h"
#include "quorum/transfer/schedule.h"
#include "quorum/transfer/send.h"
#include "quorum/transfer/sources.h"
#include "quorum/transfer/voter_hooks.h"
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
struct receiver_hooks;
struct store;
struct store_epochs;
struct summary;
struct vnode_layer;
struct vnodes;

/* The keys whose records a corrupt vnode has lost. */
struct lost_keys {
    struct map hashes; /* Of the records that it has discarded. The values have no meaning. */
    bool is_complete;  /* False if any other key may be lost too, as after a silent loss. */
};

/* The transfer into one vnode. transfer_save writes the durable fields. */
struct transfer {
    struct transfers *all;
    struct receiver *receiver; /* Owned. It stays idle during a cleanup and a push phase. */
    struct deleter *deleter;   /* Owned; NULL unless the reason is TRANSFER_DROPPING. */

    uint16_t partition;
    struct transfer_progress progress; /* Published to the vnode. */
    struct transfer_sources sources;   /* Only sources.c changes it. */
    /* For missed writes: the dots to obtain. During the push phase of a rebuild: the dots that the
     * other replicas must obtain. After that phase: the dots to restore when the rebuild ends.
     * After a loss of unsynced commits: the earlier dot set, which `merges_all` restores. */
    struct dotset goal;
    bool is_accepted; /* TRANSFER_DATA_LOSS: an operator has accepted the loss. */
    bool is_unsynced; /* TRANSFER_DATA_LOSS: only unsynced commits can be missing. */
    bool merges_all;  /* Every other replica is a source, even one that has lost data. */
    /* TRANSFER_CORRUPT. Only rebuild.c changes it. It is durable from feature level 2. */
    struct lost_keys lost;

    /* The remaining fields are not durable. */
    struct push_phase push; /* Only push.c changes it. */
    uint64_t lock_serial;   /* When it had enough sources: 1 + the serial of the newest lock. */
    bool is_second_pass;    /* Of the rebuild of a stale store. A restart repeats both passes. */
    uint64_t first_cost;    /* What the first comparison has found to differ. estimate.c sets it. */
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

    /* transfers.h gives these to each transfer. */
    const struct receiver_hooks *receiver_hooks;
    void (*on_cleanup_done)(void *transfers, uint16_t partition);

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

/* Create the transfer of a vnode that has none, and return it. `transfers` owns it. Nothing is
 * written to the disk. */
struct transfer *transfer_new(struct transfers *transfers, uint16_t partition,
                              enum transfer_reason reason);
/* Free a transfer. Its durable record stays. */
void transfer_free(struct transfers *transfers, struct transfer *transfer);
/* Begin a transfer into a vnode, in place of any other, and record it in the open batch. */
void transfer_begin(struct transfers *transfers, uint16_t partition, enum transfer_reason reason);

/* Write the durable record of a transfer to the open batch, which will be synced. */
void transfer_save(struct transfers *transfers, const struct transfer *transfer);
/* Delete the durable record of a vnode's transfer, in the open batch. The transfer must have been
 * freed. */
void transfer_delete_record(struct transfers *transfers, uint16_t partition);
/* Restore a transfer from its durable record. Return ERR_UNSUPPORTED for an unknown format, and
 * ERR_MALFORMED for an invalid or duplicate record. */
MUST_CHECK enum err transfer_recover(struct transfers *transfers, uint16_t partition,
                                     struct bytes value);

/* Empty a vnode's dot set and dot log, durably with the open batch. The records stay. */
void transfer_reset_vnode(struct transfers *transfers, uint16_t index);
/* Discard a vnode's dot set, dot log and unreadable records, in one batch. The counter of this
 * node's own dots is kept, so that no dot is issued twice. */
void transfer_discard_vnode(struct transfers *transfers, uint16_t index);
