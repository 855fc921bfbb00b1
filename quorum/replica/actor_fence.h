/* quorum/replica/actor_fence.h - refuses unknown dots of old actors while actor GC
 * (scrub/actor_gc.c) is in progress. */
#pragma once

#include "base/base.h"

struct fence;
struct message;
struct object;

/* Promise to refuse unknown dots of actors older than `generation`; 0 withdraws the promise. */
void actor_fence_set(struct fence *fence, unsigned generation);
/* Return true if such a dot has arrived since the promise, which should then be withdrawn. */
bool actor_fence_was_hit(const struct fence *fence);
/* Return true if `object` has no dot that the promise excludes from partition `index`. */
bool actor_fence_admits(struct fence *fence, uint16_t index, const struct object *object);
/* Return true if `message` has no dot that the promise excludes. Otherwise refuse it with
 * REFUSE_BUSY, or drop it if it is an anti-entropy response. */
bool actor_fence_passes(struct fence *fence, uint16_t from, const struct message *message);
