/* quorum/txn/watch.h - remembers the highest rank that a key has had on this replica.
 *
 * Rules 9, 10 and 12. A key can be written, deleted and collected between two reads, so comparing
 * the two reads is not enough. Watches are in memory only. A watch is invalid once this vnode may
 * have missed a version: after a new epoch, a rebuild, a discarded record, or a FLUSHALL. */
#pragma once

#include "base/list.h"
#include "base/map.h"
#include "quorum/record/rank.h"

struct env;
struct vnodes;

enum { TXN_WATCHES_MAX = 1 << 20 };

struct txn_watches {
    struct env *env;
    struct map by_key;
    size_t count;
    uint64_t *generations; /* By partition. An increase invalidates all of its watches. */
};

/* Initialize an empty set of watches, which observes `vnodes` from now on. */
void txn_watches_init(struct txn_watches *watches, struct vnodes *vnodes);
/* Free all watches. */
void txn_watches_release(struct txn_watches *watches);
/* Watch `key`, whose highest rank is `rank`, until `until_ns`, which may be UINT64_MAX. Return the
 * watch's id, never 0. */
uint64_t txn_watch_begin(struct txn_watches *watches, struct bytes key, struct rank rank,
                         uint64_t until_ns);
/* Return true if the watch is valid, and set `highest` to the highest rank since it began. */
bool txn_watch_highest(const struct txn_watches *watches, uint64_t id, struct rank *highest);
/* Return true if the watch is valid, watches `key`, and has seen no higher rank since it began. */
bool txn_watch_is_unchanged(const struct txn_watches *watches, uint64_t id, struct bytes key);
/* End a watch. An unknown id is ignored. */
void txn_watch_end(struct txn_watches *watches, uint64_t id);
