/* keyspace/eviction/access.h - when keys were last used, and how often, in a table of fixed size.
 *
 * A read writes nothing to disk, so the table is in memory only. It is set-associative, and a full
 * set drops the entry that the policy values least. For a key without an entry, the time of its
 * last write stands in. A write that is later than the entry counts too, unless RESTORE has set the
 * idle time.
 *
 * The client's node records each use. If the database has an LRU or LFU policy, that node passes
 * the uses to all replicas of their keys, in batches of MESSAGE_TOUCH. A lost batch is not
 * repeated. Without such a policy the table is small, and knows only the uses through this node.
 *
 * The frequency is the logarithmic counter of Redis (Morris, Counting large numbers of events in
 * small registers, CACM 1978), which falls by one for each `lfu-decay-time` without a use. Pure. */
#pragma once

#include "base/timers.h"
#include "quorum/record/op.h"

struct env;
struct message;
struct vnode_layer;

/* The struct must not move after access_init. */
struct access_table {
    struct env *env;
    struct access_set *sets;
    size_t sets_count; /* A power of two. */

    struct buf touches;  /* The ids, as uint64_t, that have yet to be sent. */
    struct buf restored; /* The unsent items of the field `restored` of MESSAGE_TOUCH. */
    struct timer timer;  /* Sends them. */
    uint64_t sent_ns;
};

/* Initialize an empty table, and set the hook of `layer`, which must outlive it. */
void access_init(struct access_table *table, struct vnode_layer *layer);
/* Free all memory. */
void access_release(struct access_table *table);
/* Record that a client of this node uses a key now. The kind is not KEY_USE_NONE. */
void access_touch(struct access_table *table, struct key_use use);
/* Send the recorded uses at once, so that they arrive before the next message. */
void access_flush(struct access_table *table);
/* Handle a MESSAGE_TOUCH. */
void access_on_message(struct access_table *table, uint16_t from, const struct message *message);
/* Return what is known of the use of the encoded key, which was last written at `written_ms`. */
struct key_access access_of(const struct access_table *table, struct bytes key, int64_t written_ms);
