/* quorum/env/deferred.h - messages that wait here for something that is on its way: an epoch
 * (replica/epoch_fence.c) or the pieces of a large value (blob/fetch.c).
 *
 * They are copied, and bounded: the oldest goes first, as if it had been lost on its way. Whoever
 * waits for an answer to it asks others, or gives up. */
#pragma once

#include "base/arena.h"
#include "base/list.h"

struct env;
struct message;

struct deferred_message {
    struct list link;
    struct arena arena;
    const struct message *message;
    uint16_t from;
    size_t size;
};

struct deferred_queue {
    struct list all; /* Oldest first. */
    uint32_t count;
    size_t bytes;
};

void deferred_init(struct deferred_queue *parking);
void deferred_release(struct deferred_queue *parking);
void deferred_add(struct deferred_queue *parking, uint16_t from, const struct message *message);
/* Forget one, as if it had been lost. */
void deferred_drop(struct deferred_queue *parking, struct deferred_message *parked);
/* Hand on all those that a caller has moved from `parking->all` to `ready`, in that order. */
void deferred_dispatch(struct env *env, struct deferred_queue *parking, struct list *ready);
/* Process a message that had to wait, as if it had just arrived from `from`. */
void dispatch_again(struct env *env, uint16_t from, const struct message *message);
