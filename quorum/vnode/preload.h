/* quorum/vnode/preload.h - reads the records of an anti-entropy message into the cache in batches.
 *
 * The handler of such a message needs hundreds of records in one step. Messages are served in the
 * order of their arrival, and share a limit on disk reads, so that clients do not queue behind
 * them. */
#pragma once

#include "base/list.h"

#include <stddef.h>
#include <stdint.h>

struct load_waiter;
struct message_key;
struct store;

/* The messages that wait for records. */
struct preloads {
    struct list all; /* Oldest first. */
    size_t bytes;    /* Their estimated memory use. */
    unsigned reads;  /* The disk reads in flight. */
};

/* Initialize without messages. */
void preloads_init(struct preloads *preloads);
/* Free all memory. Waiters are dropped without a callback. */
void preloads_release(struct preloads *preloads);
/* Read the first of `count` keys, which is not cached, and call `waiter` as store_load does. Before
 * that, read the following keys, up to about `bytes_max` bytes of records and as far as the cache
 * and the limit on waiting messages allow. The keys and the waiter's message are copied. */
void preload_keys(struct store *store, const struct message_key *keys, uint32_t count,
                  size_t bytes_max, const struct load_waiter *waiter);
