/* quorum/env/deferred.h - messages that wait for a newer epoch (replica/epoch_fence.c).
 *
 * The queue owns copies of the messages and is bounded. On overflow the oldest message is dropped,
 * which its sender handles like a loss in the network. */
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
    size_t size; /* The estimated memory use in bytes. */
};

struct deferred_queue {
    struct list all; /* Oldest first. */
    uint32_t count;
    size_t bytes;
};

/* Initialize an empty queue. */
void deferred_init(struct deferred_queue *queue);
/* Drop all messages. */
void deferred_release(struct deferred_queue *queue);
/* Append a copy of `message`, after dropping old messages as the limits require. */
void deferred_add(struct deferred_queue *queue, uint16_t from, const struct message *message);
/* Remove and free one message without processing it. */
void deferred_drop(struct deferred_queue *queue, struct deferred_message *deferred);
/* Process and free, in order, the messages that the caller has moved from `queue->all` to
 * `ready`. */
void deferred_dispatch(struct env *env, struct deferred_queue *queue, struct list *ready);
/* Process a message that had to wait, as if it had just arrived from `from`. */
void dispatch_again(struct env *env, uint16_t from, const struct message *message);
