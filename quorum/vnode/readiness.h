/* quorum/vnode/readiness.h - decides whether a vnode has caught up with the other replicas.
 *
 * A vnode that may have missed writes is "behind": after a start, a pause of the process, a period
 * without a majority of its replicas, and a partition transfer. The vnode stays behind until its
 * dot set has covered a report of every replica that counts in quorums. Later reports do not make
 * it fall behind again, because writes in flight always keep the replicas slightly apart.
 *
 * The result only feeds the node's readiness signal (readiness_is_behind). No request depends
 * on it. Pure. */
#pragma once

#include "base/base.h"

struct env;
struct vnodes;

/* The state of one vnode. All zero: caught up. */
struct vnode_readiness {
    bool behind;
    uint32_t covered;       /* Bit i: the local dot set has covered a report of replica i. */
    uint64_t not_before_ns; /* Reports may be out of date until this time. */
};

/* The readiness of all vnodes. */
struct readiness {
    struct env *env;
    struct vnodes *vnodes;

    struct vnode_readiness *by_partition;
};

/* Initialize all vnodes as caught up. */
void readiness_init(struct readiness *readiness, struct vnodes *vnodes);
/* Free the state of all vnodes. */
void readiness_release(struct readiness *readiness);
/* Return true if this node is a replica of the partition and has not caught up. */
bool readiness_is_behind(struct readiness *readiness, uint16_t partition);
/* Mark the vnode as behind, unless this node is no replica of the partition or the only one. With
 * `wait`, the comparison starts after the next exchange of clocks in both directions. */
void readiness_reset(struct readiness *readiness, uint16_t partition, bool wait);
/* Compare the vnode with the latest reports. Does nothing if the vnode has caught up. */
void readiness_update(struct readiness *readiness, uint16_t index);
/* Handle a member that has just become live. */
void readiness_on_live(struct readiness *readiness, uint16_t member);
/* Handle a pause of this process that lasted `slept_ns`. */
void readiness_on_sleep(struct readiness *readiness, uint64_t slept_ns);
