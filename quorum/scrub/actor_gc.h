/* quorum/scrub/actor_gc.h - actor GC: decides whether all replicas have every dot of the old
 * actors. */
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
/* As far as this node knows, every owner has all that there is of actors of earlier generations.
 * While it may not be so, contents are compared. See quorum/scrub/actor_gc.c. */
bool actor_gc_is_ready(struct actor_gc *actor_gc, unsigned generation);
