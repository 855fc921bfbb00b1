/* txn/commit/watched_ranges.h - the range watches and range locks that a replica holds.
 *
 * range_watch.h describes both, and the rule numbers are those of model/range_watch_model.py. */
#pragma once

#include "base/bytes.h"
#include "base/list.h"

struct entries;
struct message;
struct vnode_layer;

/* The owner renews its range this often. A replica drops it after four such intervals. */
enum { RANGE_RENEW_MS = 500 };

struct watched_ranges {
    struct vnode_layer *layer;
    const struct entries *entries;
    struct list all;
    uint32_t count;
    uint16_t locked; /* A bit for each database that a flush has locked. */
};

/* Initialize an empty set, which observes the records from now on. The arguments must outlive it.
 */
void watched_ranges_init(struct watched_ranges *ranges, struct vnode_layer *layer,
                         const struct entries *entries);
/* Free all memory. */
void watched_ranges_release(struct watched_ranges *ranges);
/* Handle a MESSAGE_TXN_RANGE of `from`, which may be this node. */
void watched_ranges_on_message(struct watched_ranges *ranges, uint16_t from,
                               const struct message *message);
