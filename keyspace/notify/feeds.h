/* keyspace/notify/feeds.h - the replica's side of client-side caching: a feed of changes per
 * member.
 *
 * A feed is a subscription to many keys at once. Its member (feed_consumer.h) adds and removes the
 * hashes of keys and of prefixes, and this replica reports each change of a key that matches. The
 * messages of a feed are numbered and never repeated. A missing number breaks the feed, and its
 * member then tells its clients to drop everything.
 *
 * A key is added after it was read. The replica therefore remembers its latest changes in a table
 * of fixed size, with the hybrid clock of each, and reports one that may have followed the read.
 *
 * Feeds are in memory only, and nothing is allocated or recorded while there is none. The rule
 * numbers are those of model/tracking_model.py. */
#pragma once

#include "base/list.h"
#include "base/timers.h"
#include "quorum/record/message.h"

struct env;
struct locks;
struct vnodes;

enum {
    FEED_PING_MS = 500,
    FEED_IDLE_PING_MS = 10000, /* For a feed that is idle, or that its member renews. */
    FEED_PREFIX_SIZE_MAX = 63, /* A replica compares only this many bytes of a prefix. */
    FEED_PREFIXES_MAX = 16384, /* The distinct prefixes of one feed. */
    FEED_KEY_SIZE = 40,        /* What one key counts toward tracking-table-max-bytes. */
};

struct feeds {
    struct env *env;
    struct vnodes *vnodes;
    const struct locks *locks;
    uint64_t locks_check_ns; /* The locks are not searched again before this time. */
    struct list all;
    struct list watching; /* The feeds that have keys or prefixes. */
    struct timer renewals;
    struct feed **by_member;
    struct recent_change *recent; /* By the hash of the key. NULL without feeds. */
    uint64_t *unsure_hlcs; /* By partition: `recent` lacks changes up to this hybrid clock. */
    size_t keys_count;     /* Of all feeds. */
    /* Queues a message for this node's own feed consumer. */
    void (*send_local)(void *context, const struct message *message);
    void *context;
};

/* Initialize without feeds. The owner then sets `locks`, `send_local` and `context`. */
void feeds_init(struct feeds *feeds, struct vnodes *vnodes);
/* Free all feeds, without sending anything. */
void feeds_release(struct feeds *feeds);
/* Handle MESSAGE_TRACK. If the keys of all feeds exceed tracking-table-max-bytes, the largest feed
 * breaks. */
void feeds_on_message(struct feeds *feeds, uint16_t from, const struct message *message);
/* End the feed of a member whose connection has closed. */
void feeds_on_member_down(struct feeds *feeds, uint16_t member);
/* Report that a record is about to change from `before` to `after`. There must be a feed. */
void feeds_on_change(struct feeds *feeds, struct bytes key, const struct object *before,
                     const struct object *after);
/* Return the time in ns for which a member relies on a feed after an answered ping or a renewal. */
uint64_t feed_lease_ns(const struct env *env);
/* Return the hash by which a feed knows a prefix, or the first `size` bytes of a key's name. */
uint64_t feed_prefix_hash(struct bytes name, size_t size);
