/* quorum/replica/actor_fence.h - refuses unknown dots of old actors while actor GC
 * (scrub/actor_gc.c) is in progress. */
#pragma once

#include "base/base.h"

struct fence;
struct message;
struct object;

/* Take in nothing more of them, until this is called again. 0: take in all. */
void actor_fence_set(struct fence *fence, unsigned generation);
/* Something of them has come since. */
bool actor_fence_was_hit(const struct fence *fence);
/* Nothing of the object is what this member has promised not to take in. Else the promise is to be
 * taken back as soon as may be. */
bool actor_fence_admits(struct fence *fence, uint16_t index, const struct object *object);
/* The same of all that the message brings. Else it is refused. */
bool actor_fence_passes(struct fence *fence, uint16_t from, const struct message *message);
