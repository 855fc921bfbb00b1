/* quorum/vnode/layer.h - constructs all modules of this folder.
 *
 * The layers above receive a struct vnode_layer when they are initialized, and keep pointers to the
 * modules that they use. */
#pragma once

#include "quorum/record/op.h"
#include "quorum/vnode/checkpoint.h"
#include "quorum/vnode/drop.h"
#include "quorum/vnode/due_index.h"
#include "quorum/vnode/group_commit.h"
#include "quorum/vnode/health.h"
#include "quorum/vnode/locks.h"
#include "quorum/vnode/orphan_set.h"
#include "quorum/vnode/quarantine.h"
#include "quorum/vnode/readiness.h"
#include "quorum/vnode/store.h"
#include "quorum/vnode/summary.h"
#include "quorum/vnode/sweep_schedule.h"
#include "quorum/vnode/vnodes.h"

struct env;

/* The modules point to each other, so the struct must not move after vnode_layer_init. */
struct vnode_layer {
    struct env *env;
    struct group_commit commit;
    struct due_index due;
    struct vnodes vnodes;
    struct readiness readiness;
    struct sweep_schedule schedule;
    struct summary summary;
    struct quarantine quarantine;
    struct orphan_set orphans;
    struct health health;
    struct store store;
    struct locks locks;
    struct checkpoint checkpoint;
    struct drops drops;

    /* Eviction keeps the table of uses, and sets this hook for reading it
     * (keyspace/eviction/access.h). */
    const struct access_table *access;
    struct key_access (*access_of)(const struct access_table *, struct bytes, int64_t);
};

/* Initialize all modules, empty. `env` must outlive the layer. */
void vnode_layer_init(struct vnode_layer *layer, struct env *env);
/* Free all modules. Waiters are dropped without a callback. */
void vnode_layer_release(struct vnode_layer *layer);
