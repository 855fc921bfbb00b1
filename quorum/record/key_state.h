/* quorum/record/key_state.h - identifies the committed contents of a key, without its value.
 *
 * Client-side caching compares the state that a client has read with the states that the replicas
 * report (keyspace/notify/feed_consumer.h). Pure. */
#pragma once

#include "quorum/record/rank.h"

/* The numbers are on the wire. */
enum key_state_kind {
    KEY_STATE_UNKNOWN, /* Differs from every state, even from itself. */
    KEY_STATE_ABSENT,  /* `rank` is that of the tombstone, or zero. */
    KEY_STATE_VALUE,   /* One last-write-wins value, identified by `rank`. */
    KEY_STATE_MERGED,  /* Counters or causal versions, identified by `digest`. */
};

struct key_state {
    enum key_state_kind kind;
    struct rank rank;
    uint64_t digest;
};

/* Return the state of a record. A value that has expired still counts as a value. */
struct key_state key_state_of(const struct object *object);
/* Return true if both states are known to show the same contents to a client. */
bool key_state_equal(const struct key_state *a, const struct key_state *b);
/* Return false if a replica in the state `reported` has only what `read` shows, or something older.
 * Otherwise `read` may be stale. */
bool key_state_supersedes(const struct key_state *reported, const struct key_state *read);
