/* quorum/vnode/vnodes.h - the vnodes of this node: their dot sets, dot logs and checkpoints. */
#pragma once

#include "base/bytes.h"
#include "base/err.h"
#include "quorum/record/dotset.h"
#include "quorum/vnode/dotlog.h"
#include "quorum/vnode/handoff_state.h"
#include "quorum/vnode/observer.h"
#include "quorum/vnode/vnode.h"

struct commit;
struct env;

/* The vnodes of all partitions, including those of which this node is not a replica. */
struct vnodes {
    struct env *env;
    struct commit *commit;

    struct vnode *partitions;        /* By partition. */
    struct handoff_state *handoffs;  /* By partition: handoff_state.h. */
    struct segments segments;        /* The dot log segments on the disk. */
    uint64_t checkpointed;           /* The sequence of the last checkpoint. */
    uint32_t round;                  /* The number of anti-entropy rounds since the start. */
    uint32_t range_tombstones_count; /* In all partitions. */
    uint32_t lost_data_count;        /* The vnodes whose sync reason is SYNC_DATA_LOSS. */
    struct vnode_observer observers[VNODE_OBSERVERS_MAX];
    unsigned observers_count;
};

void vnodes_init(struct vnodes *vnodes, struct commit *commit);
void vnodes_release(struct vnodes *vnodes);
/* Recovery, before anything else: checkpoints of clocks (meta family), then segments of the log. */
MUST_CHECK enum err vnode_recover_checkpoint(struct vnodes *vnodes, uint16_t partition,
                                             struct bytes value);
MUST_CHECK enum err vnodes_recover_segment(struct vnodes *vnodes, struct bytes key,
                                           struct bytes value);
/* Who issues dots from now on, and a hybrid timestamp at or above all that went before. The actor
 * must be durable before the first operation. */
void vnodes_set_identity(struct vnodes *vnodes, uint64_t actor, uint64_t hlc);
/* Actors in the clock of the partition that has most. */
unsigned vnodes_actors_max(const struct vnodes *vnodes);
/* The latest generation before which a clock here is closed. */
unsigned vnodes_closed_generation(const struct vnodes *vnodes);
/* All members have promised, and this one may still say so: every dot of earlier generations counts
 * as known in this partition. Before its next owners are set. */
void vnode_close_generation(struct vnodes *vnodes, uint16_t index, unsigned generation);
/* Delete the segments none of whose entries is needed: one pass over all of them, or `steps`. */
void vnodes_delete_segments(struct vnodes *vnodes, size_t steps);
/* Put into clock and log what the key holds of our own earlier actors and neither our clock nor
 * `theirs` (NULL: nobody else's) has. The vnode is READY, or `theirs` is that of the last owner
 * that an amnesiac has to join. Return true when there was such a version; the caller saves the
 * object, unless it only tells what is stored. */
bool vnode_resolve_orphans(struct vnodes *vnodes, uint16_t index, const struct dotset *theirs,
                           struct bytes key, struct object *object);
/* Log a dot that was just applied. */
void vnode_log(struct vnodes *vnodes, uint16_t partition, struct dot dot, struct bytes key);
/* Write the dot set into the open batch, without the dots whose log entries are not durable yet. */
void vnode_checkpoint(struct vnodes *vnodes, uint16_t index);
/* Add `dot`, a write of `key`, to the dot set and the log. Return false if it was already there. */
bool vnode_add_dot(struct vnodes *vnodes, uint16_t index, struct dot dot, struct bytes key);
/* Empty the dot set and the log, discard all reports, and checkpoint that in the open batch. */
void vnode_reset(struct vnodes *vnodes, uint16_t index);
/* Begin an anti-entropy round. Log entries that are not durable yet survive its log truncation. */
void vnodes_begin_round(struct vnodes *vnodes);
