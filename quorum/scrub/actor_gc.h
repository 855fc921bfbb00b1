/* quorum/scrub/actor_gc.h - actor GC: decides whether all replicas have every dot of the old
 * actors.
 *
 * ring/membership/generation.h describes actor GC, and model/actor_gc_model.py shows why each
 * condition is needed. A member sets its actor fence once these hold for all its partitions:
 *
 * - All replicas have reported the same dots of the old generations, since the new one began.
 * - A comparison since then has found the same data on all replicas. Values with a TTL are exempt,
 *   because they may have expired on some replicas.
 * - This node stores no orphan and no hint.
 *
 * Reported dots are durable, and a fenced member accepts no further old dots. So once all members
 * are fenced, all replicas have the same old dots and no others exist. If an old dot arrives before
 * that, the next configuration lifts the fences. */
#pragma once

#include "base/base.h"

struct env;
struct health;
struct hints;
struct orphan_set;
struct scrub;
struct vnode_layer;
struct vnodes;

/* The state of the check that precedes actor GC. */
struct actor_gc {
    struct env *env;
    struct vnodes *vnodes;
    struct orphan_set *orphans;
    struct health *health;
    struct hints *hints;
    struct scrub *scrub;

    uint32_t next; /* The partition at which the next check begins. */
};

/* Initialize the module. There is nothing to release. */
void actor_gc_init(struct actor_gc *actor_gc, struct vnode_layer *layer, struct hints *hints,
                   struct scrub *scrub);
/* Return true if the conditions above hold for `generation`. If only comparisons are missing,
 * schedule them. */
bool actor_gc_is_ready(struct actor_gc *actor_gc, unsigned generation);
