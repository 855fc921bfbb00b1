/* quorum/vnode/prefetch.h - fetches what the next keys of a batch will need, before their turn.
 *
 * A key needs its record, its locks, and about ten small structs of its partition. A node has too
 * many of these for the CPU's caches, so each costs a cache miss, and a loop over the keys would
 * wait for one miss after another. Prefetching them for a group of keys lets the misses overlap, as
 * in keyspace/prefetch.c. Likewise, the disk reads of a batch are started together. */
#pragma once

#include "base/bytes.h"

struct store;
struct vnode_layer;

enum { PREFETCH_KEYS_MAX = 16 };

/* Prefetch the memory that reading, checking and locking up to PREFETCH_KEYS_MAX keys touches. */
void prefetch_to_read(const struct vnode_layer *layer, const struct bytes *keys, uint32_t count);
/* Prefetch what prefetch_to_read does, and the memory that saving the records touches. */
void prefetch_to_write(const struct vnode_layer *layer, const struct bytes *keys, uint32_t count);
/* Start to read the record of `key` into the cache, without its separate payload and without
 * waiting for it. Return false if it is cached, being read or unreadable, or if the key is a job's.
 */
bool prefetch_record(struct store *store, struct bytes key);
