/* quorum/replica/epoch_fence.h - refuses messages of older epochs, and defers those of newer ones.
 *
 * Every message about data carries its partition's epoch. A request of an older epoch is refused,
 * because its sender counts replicas that no longer count. A request of a newer epoch waits until
 * this node has that configuration. Periodic messages are dropped in both cases. The table of
 * messages gives each type its enum epoch_rule. */
#pragma once

#include "quorum/env/deferred.h"

struct env;
struct message;
struct vnode_layer;
struct vnodes;

/* The two fences that every incoming message must pass. */
struct fence {
    struct env *env;
    struct vnodes *vnodes;

    struct deferred_queue deferred; /* Messages of epochs that this node does not know yet. */
    unsigned promised; /* Dots of actors older than this generation are refused; 0: none are. */
    bool hit;          /* Such a dot has arrived since the promise. */
};

/* Initialize the fence without deferred messages or a promise. */
void fence_init(struct fence *fence, struct vnode_layer *layer);
/* Drop the deferred messages. */
void fence_release(struct fence *fence);
/* Check a message whose epoch differs from its partition's. Return true if it may be handled now;
 * otherwise it has been refused, deferred or dropped. */
bool fence_passes(struct fence *fence, uint16_t from, const struct message *message);
/* Process the deferred messages that the partition's current epoch admits. */
void fence_open(struct fence *fence, uint16_t partition);
