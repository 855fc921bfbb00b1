/* quorum/replica/epoch_fence.h - refuses messages of older epochs, and defers those of newer ones.
 */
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
    bool regrets;      /* Such a dot has arrived since the promise. */
};

void fence_init(struct fence *fence, struct vnode_layer *layer);
void fence_release(struct fence *fence);
/* The message may be handled now. Only to be asked where its epoch is not that of its partition. */
bool fence_passes(struct fence *fence, uint16_t from, const struct message *message);
/* Handle what has waited for the partition's epoch. */
void fence_open(struct fence *fence, uint16_t partition);
