/* quorum/vnode/vnodes.h - the vnodes of this node: their dot sets, dot logs and checkpoints. */
#pragma once

#include "base/bytes.h"
#include "base/err.h"
#include "quorum/env/conditions.h"
#include "quorum/record/dotset.h"
#include "quorum/record/transfer_reason.h"
#include "quorum/vnode/dotlog.h"
#include "quorum/vnode/handoff_state.h"
#include "quorum/vnode/holds.h"
#include "quorum/vnode/journal.h"
#include "quorum/vnode/log_archive.h"
#include "quorum/vnode/vnode.h"

struct env;
struct group_commit;
struct object;
struct version;
struct vnodes;

#define PINS_RECORD_PREFIX "pins"

/* -- Events for the layers above.
 *
 * Observers are called synchronously, in the order in which they were added. */

enum { VNODE_OBSERVERS_MAX = 24 };

/* Any callback may be NULL. All arguments are borrowed. */
struct vnode_observer {
    void *context;
    /* A record is about to be saved. The cache does not have the new value yet. A string in
     * `before` may lack its payload (replica/digest_write.h). */
    void (*on_change)(void *context, struct bytes key, const struct object *before,
                      const struct object *after);
    /* The scrub has read an intact record. It may have changed since. */
    void (*on_scrubbed)(void *context, struct bytes key, const struct object *object);
    /* A quarantined record is rewritten from the cache, or deleted if `cached` is NULL. */
    void (*on_discard)(void *context, struct bytes key, const struct object *cached);
    /* `version` has left a record at the Unix time `wall_ms`, by tombstone GC or by a flush. The
     * event of a flush repeats whenever the record is read, until the sweep has rewritten it. */
    void (*on_collected)(void *context, struct bytes key, const struct version *version,
                         int64_t wall_ms);
    /* The partition has a new epoch, with new replicas. */
    void (*on_replicas)(void *context, uint16_t partition);
    /* The vnode has discarded its dot set, and begins to wait for hints: hint_wait.h. */
    void (*on_hint_wait)(void *context, uint16_t partition);
    /* An anti-entropy round begins. */
    void (*on_round)(void *context);
    /* The replica with this index has lost data: its earlier reports are void. */
    void (*on_replica_reset)(void *context, uint16_t partition, unsigned replica);
    /* The replica with this index has ceased to count toward quorums. */
    void (*on_replica_excluded)(void *context, uint16_t partition, unsigned replica);
    /* A partition transfer into this vnode has ended. */
    void (*on_caught_up)(void *context, uint16_t partition);
    /* Another replica is catching up, or this vnode has cancelled its rebuild. The event may
     * repeat. */
    void (*on_status)(void *context, uint16_t partition);
    /* A transfer that did more than supply missed writes has ended. */
    void (*on_rebuilt)(void *context, uint16_t partition);
    /* The rebuild of a vnode has begun, advanced or ended, or the cleanup of a returning replica
     * has ended. Other replicas should learn it soon. */
    void (*on_rebuild)(void *context);
    /* The stored records of the partition may be corrupt and should be read again. */
    void (*on_suspect)(void *context, uint16_t partition);
    /* A range of records could not be read. */
    void (*on_scan_failed)(void *context, enum err err);
    /* A partition that waits for a comparison or a rebuild may be able to proceed. */
    void (*on_recheck)(void *context);
};

/* Add an observer, for as long as `vnodes` exists. */
void vnodes_observe(struct vnodes *vnodes, struct vnode_observer observer);
/* Each of these calls the callback of the same name in every observer that has one. */
void vnodes_notify_change(const struct vnodes *vnodes, struct bytes key,
                          const struct object *before, const struct object *after);
void vnodes_notify_scrubbed(const struct vnodes *vnodes, struct bytes key,
                            const struct object *object);
void vnodes_notify_discard(const struct vnodes *vnodes, struct bytes key,
                           const struct object *cached);
void vnodes_notify_collected(const struct vnodes *vnodes, struct bytes key,
                             const struct version *version, int64_t wall_ms);
void vnodes_notify_replicas(const struct vnodes *vnodes, uint16_t partition);
void vnodes_notify_replica_reset(const struct vnodes *vnodes, uint16_t partition, unsigned replica);
void vnodes_notify_replica_excluded(const struct vnodes *vnodes, uint16_t partition,
                                    unsigned replica);
void vnodes_notify_caught_up(const struct vnodes *vnodes, uint16_t partition);
void vnodes_notify_status(const struct vnodes *vnodes, uint16_t partition);
void vnodes_notify_rebuilt(const struct vnodes *vnodes, uint16_t partition);
void vnodes_notify_rebuild(const struct vnodes *vnodes);
void vnodes_notify_suspect(const struct vnodes *vnodes, uint16_t partition);
void vnodes_notify_scan_failed(const struct vnodes *vnodes, enum err err);
void vnodes_notify_recheck(const struct vnodes *vnodes);

/* -- The vnodes. */

/* The vnodes of all partitions, including those of which this node is not a replica. */
struct vnodes {
    struct env *env;
    struct group_commit *commit;

    struct vnode *partitions;       /* By partition. */
    struct handoff_state *handoffs; /* By partition: handoff_state.h. */
    struct journal journal;
    struct segments segments;        /* The dot log segments on the disk. */
    struct log_archive archive;      /* The older entries of the dot logs. */
    struct holds holds;              /* The cursors of backups and consumers. */
    uint64_t checkpointed;           /* The sequence of the last checkpoint. */
    uint32_t round;                  /* The number of anti-entropy rounds since the start. */
    uint32_t range_tombstones_count; /* In all partitions. */
    uint32_t lost_data_count;        /* The vnodes for which vnode_has_lost_data is true. */
    struct vnode_observer observers[VNODE_OBSERVERS_MAX];
    unsigned observers_count;
};

/* Initialize an empty vnode for every partition. */
void vnodes_init(struct vnodes *vnodes, struct group_commit *commit);
/* Free all vnodes. */
void vnodes_release(struct vnodes *vnodes);
/* Restore a dot set from its checkpoint, before any log segment. Return ERR_MALFORMED for an
 * unknown partition or an invalid value. */
MUST_CHECK enum err vnode_recover_checkpoint(struct vnodes *vnodes, uint16_t partition,
                                             struct bytes value);
/* Restore a vnode's pinned dots from the meta record whose name is PINS_RECORD_PREFIX followed by
 * `number`. Return ERR_MALFORMED for an unknown partition or an invalid value. */
MUST_CHECK enum err vnode_recover_pins(struct vnodes *vnodes, struct bytes number,
                                       struct bytes value);
/* Write a vnode's pinned dots into the open batch, if they have changed. */
void vnode_save_pins(struct vnodes *vnodes, uint16_t index);
/* Add the entries of a stored log segment to the dot sets and logs. Segments must come in ascending
 * order. Return ERR_MALFORMED for an invalid key or value. */
MUST_CHECK enum err vnodes_recover_segment(struct vnodes *vnodes, struct bytes key,
                                           struct bytes value);
/* Set the actor that issues dots, and advance the hybrid clock to `hlc`. The actor must be durable
 * before the first write. */
void vnodes_set_identity(struct vnodes *vnodes, uint64_t actor, uint64_t hlc);
/* Return the highest number of actors in any dot set. */
unsigned vnodes_actors_max(const struct vnodes *vnodes);
/* Return the highest generation before which any dot set is closed. */
unsigned vnodes_closed_generation(const struct vnodes *vnodes);
/* Finish actor GC for one partition: close its dot set before `generation`, and checkpoint it. All
 * members must have promised to refuse older dots, and the partition's next replicas must not be
 * set yet. A vnode in a partition transfer is skipped. */
void vnode_close_generation(struct vnodes *vnodes, uint16_t index, unsigned generation);
/* Delete unreferenced log segments in the open batch. Stop after one pass or `steps` segments. */
void vnodes_delete_segments(struct vnodes *vnodes, size_t steps);
/* Apply vnode_claim_orphans to one key and log the claimed dots. Either the vnode is ready, or
 * `theirs` is the dot set of the last replica that a rebuild merges. Return true if a dot was
 * claimed; `object` may then have lost residual dots. */
bool vnode_resolve_orphans(struct vnodes *vnodes, uint16_t index, const struct dotset *theirs,
                           struct bytes key, struct object *object);
/* Append a dot that was just applied to the vnode's log and to the open batch. Of the dots that its
 * write has replaced, the entry names those that the vnode has not applied. */
void vnode_log(struct vnodes *vnodes, uint16_t partition, struct dot dot, struct bytes key,
               const struct dot *replaced, uint32_t replaced_count);
/* Write the dot set into the open batch. */
void vnode_checkpoint(struct vnodes *vnodes, uint16_t index);
/* Add `dot` to the dot set, and call vnode_log. Return false if it was already there. */
bool vnode_add_dot(struct vnodes *vnodes, uint16_t index, struct dot dot, struct bytes key,
                   const struct dot *replaced, uint32_t replaced_count);
/* Empty the dot set and the log, discard all reports, and checkpoint that in the open batch. The
 * vnode then waits for hints (hint_wait.h). */
void vnode_reset(struct vnodes *vnodes, uint16_t index);
/* Begin an anti-entropy round, and tell the observers. */
void vnodes_begin_round(struct vnodes *vnodes);

/* -- Whether a vnode, here or on another replica, counts toward a quorum. */

/* Return true while some vnode is being rebuilt because this node lost data. */
bool vnodes_lost_data(const struct vnodes *vnodes);
/* Return why the vnode is catching up, or TRANSFER_NONE. */
enum transfer_reason vnode_transfer_reason(const struct vnodes *vnodes, uint16_t partition);
/* Return true while the vnode is being rebuilt because this node may have lost data. */
bool vnode_has_lost_data(const struct vnodes *vnodes, uint16_t partition);
/* Return true while the vnode is being rebuilt after corruption, including the push phase. */
bool vnode_is_in_corruption_rebuild(const struct vnodes *vnodes, uint16_t partition);
/* Return true while the keys of the vnode are being deleted, after a handoff. */
bool vnode_is_in_cleanup(const struct vnodes *vnodes, uint16_t partition);
/* Return true if enough replicas are ready for reads and writes with the default R and W. */
bool vnode_has_quorum(const struct vnodes *vnodes, uint16_t partition);
/* Return true if all replicas are ready, the old and the new ones. */
bool vnode_has_all_replicas(const struct vnodes *vnodes, uint16_t partition);
/* Return true if enough replicas are ready for the regional requests of this node's clients. */
bool vnode_has_regional_quorum(const struct vnodes *vnodes, uint16_t partition);
/* Return true if some database has the quorum of its scope, global or regional. */
bool vnode_is_served(const struct vnodes *vnodes, uint16_t partition);
/* Return the number of a partition's live replicas that count in quorums. */
unsigned vnode_ready_count(const struct vnodes *vnodes, uint16_t partition);
/* Return true if no replica has a disk that is fuller than `fullest`, or if the ready replicas form
 * a quorum without those that have. */
bool vnode_has_space(const struct vnodes *vnodes, uint16_t partition, enum disk_space fullest);
/* Return true if the replica with this index is live and, as far as known, counts toward quorums.
 */
bool replica_is_ready(const struct vnodes *vnodes, uint16_t partition, unsigned replica);
/* Return true if the replica is ready, and not known to be catching up after log truncation. */
bool replica_is_current(const struct vnodes *vnodes, uint16_t partition, unsigned replica);
/* Return true if this node runs the background transactions that delete pages and expired fields
 * in `partition`: it is the first replica that is ready and has disk space for deletes. Nodes can
 * disagree for a moment, which only repeats or delays work. */
bool vnode_runs_deletes(const struct vnodes *vnodes, uint16_t partition);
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
/* Publish the progress of the transfer into a vnode; NULL means that it has ended. `transfer` must
 * stay valid and keep its reason and effects until it is replaced. */
void vnode_set_transfer(struct vnodes *vnodes, uint16_t partition,
                        const struct transfer_progress *transfer);

/* Return true while the vnode has a fill (transfer/fill.h). */
static inline bool vnode_is_filling(const struct vnodes *vnodes, uint16_t partition)
{
    return vnodes->partitions[partition].is_filling;
}

/* Return true if the vnode's transfer has begun with a fill, and relies on pulls since. */
static inline bool vnode_follows_fill(const struct vnodes *vnodes, uint16_t partition)
{
    const struct transfer_progress *transfer = vnodes->partitions[partition].transfer;

    return transfer != NULL && transfer->position->follows_fill;
}

/* Return true if the vnode counts toward no quorum, because it may have lost data or is being
 * deleted. During a fill, only a joining vnode counts. */
static inline bool vnode_is_excluded(const struct vnodes *vnodes, uint16_t partition)
{
    const struct transfer_progress *transfer = vnodes->partitions[partition].transfer;

    return (transfer != NULL && !transfer->effects.counts_toward_quorum) ||
           (vnode_is_filling(vnodes, partition) && !handoff_is_joining(vnodes, partition));
}

/* Return true if the vnode counts toward quorums, but is catching up after log truncation. */
static inline bool vnode_is_behind(const struct vnodes *vnodes, uint16_t partition)
{
    const struct transfer_progress *transfer = vnodes->partitions[partition].transfer;

    return transfer != NULL && transfer->effects.is_behind;
}

/* Return true if the vnode must store no write, like a replica that is down. */
static inline bool vnode_refuses_requests(const struct vnodes *vnodes, uint16_t partition)
{
    const struct transfer_progress *transfer = vnodes->partitions[partition].transfer;

    return (transfer != NULL && transfer->effects.refuses_requests) ||
           vnode_is_filling(vnodes, partition);
}

/* Return true if the vnode counts toward no quorum, or is catching up after log truncation. */
static inline bool vnode_is_catching_up(const struct vnodes *vnodes, uint16_t partition)
{
    return vnode_is_excluded(vnodes, partition) || vnode_is_behind(vnodes, partition);
}
