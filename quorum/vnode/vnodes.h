/* quorum/vnode/vnodes.h - the vnodes of this node: their dot sets, dot logs and checkpoints. */
#pragma once

#include "base/bytes.h"
#include "base/err.h"
#include "quorum/record/dotset.h"
#include "quorum/vnode/dotlog.h"
#include "quorum/vnode/handoff_state.h"
#include "quorum/vnode/observer.h"
#include "quorum/vnode/vnode.h"

struct group_commit;
struct env;

/* The vnodes of all partitions, including those of which this node is not a replica. */
struct vnodes {
    struct env *env;
    struct group_commit *commit;

    struct vnode *partitions;        /* By partition. */
    struct handoff_state *handoffs;  /* By partition: handoff_state.h. */
    struct segments segments;        /* The dot log segments on the disk. */
    uint64_t checkpointed;           /* The sequence of the last checkpoint. */
    uint32_t round;                  /* The number of anti-entropy rounds since the start. */
    uint32_t range_tombstones_count; /* In all partitions. */
    uint32_t lost_data_count;        /* The vnodes whose sync reason is TRANSFER_DATA_LOSS. */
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
/* Append a dot that was just applied to the vnode's log and to the open batch. */
void vnode_log(struct vnodes *vnodes, uint16_t partition, struct dot dot, struct bytes key);
/* Write the dot set into the open batch, without the dots whose log entries are not durable yet. */
void vnode_checkpoint(struct vnodes *vnodes, uint16_t index);
/* Add `dot`, a write of `key`, to the dot set and the log. Return false if it was already there. */
bool vnode_add_dot(struct vnodes *vnodes, uint16_t index, struct dot dot, struct bytes key);
/* Empty the dot set and the log, discard all reports, and checkpoint that in the open batch. */
void vnode_reset(struct vnodes *vnodes, uint16_t index);
/* Begin an anti-entropy round. Log entries that are not durable yet survive its log truncation. */
void vnodes_begin_round(struct vnodes *vnodes);
