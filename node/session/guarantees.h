/* node/session/guarantees.h - read your writes, and monotonic reads, whatever R is.
 *
 * Terry et al., Session guarantees for weakly consistent replicated data (PDIS 1994). A client that
 * has asked for it (RF.SESSION) has the newest timestamp remembered that it has written or read of
 * each key, until every owner is known to hold it. A read that brings an older one is made again
 * with one more owner. Of SEEN_KEYS_MAX keys at most: what is left out raises a *floor*, and reads
 * of other keys that bring less than it ask all owners. So does a node that knows only owners of an
 * older epoch than some key was forgotten in: one of these may have missed it. The whole
 * fits a token (node/resp/causal_token.h), with which the client goes on at any other node. Pure.
 *
 * Counts and expiries have the timestamp of the value that they change. So a digest of what was
 * shown is remembered too: a read that shows anything else may lack some, and has to ask so many
 * owners that one of them holds what was seen. Those are most, as long as most hold it: so a read
 * shows no count before that is so. Only what the session itself has written with a low W can be on
 * fewer, and takes all. */
#pragma once

#include "node/resp/causal_token.h"

enum { SEEN_KEYS_MAX = 32, SHOWN_BITS = 16 };

enum {
    /* Linearizable operations see what such operations have done without help: only what was done
     * otherwise, with less than overlapping quorums, is required of them. */
    SEEN_WEAK = 1,
    SEEN_GONE = 2,  /* There was no value: none is as new. */
    SEEN_PLAIN = 4, /* Written at once: a value that is not older cannot show less. */
    SEEN_HELD = 8,  /* By most owners, all of it. */
    SEEN_FLAG_BITS = 4,
};

struct seen_key {
    uint64_t key; /* A hash. */
    uint64_t timestamp;
    uint16_t shown; /* A digest, see seen_shown; 0: not known. */
    uint8_t flags;
};

struct seen {
    struct seen_key keys[SEEN_KEYS_MAX]; /* Longest untouched first. */
    uint32_t count;
    uint64_t floor, floor_weak;
    uint64_t epoch; /* All owners held what was forgotten, as of this one at most. */
    bool unshown;   /* Keys were left out of which more than the timestamp counts; */
    bool unheld;    /* and perhaps only few owners hold that. */
};

/* What an operation has shown. */
struct seen_event {
    struct seen_key what;
    bool settled;   /* All owners are known to hold it, or what replaced it. */
    bool valueless; /* Counts alone: whatever their timestamp, a value can be lacking. */
    bool most, all; /* So many owners were asked that they know what most hold, what any does. */
    uint64_t epoch; /* The newest that the node knows that was asked. */
};

enum seen_verdict {
    SEEN_ENOUGH,
    SEEN_OLDER,   /* Than what was seen of this key: ask one more owner. */
    SEEN_UNKNOWN, /* Ask all. */
    SEEN_UNSURE,  /* As many as know what most hold, and let most hold what they say. */
    SEEN_UNHELD,  /* The same of all. */
};

/* Whom an operation has to ask that goes on from the value it finds, as INCR does, so as not to go
 * on from less than was seen. */
enum seen_asks { SEEN_ASKS_NOBODY, SEEN_ASKS_MOST, SEEN_ASKS_ALL };

uint64_t seen_hash(struct bytes key);
/* What `shown` is of a value. */
uint16_t seen_shown(struct bytes value, int64_t expiry_ms);
/* May a read show this? */
enum seen_verdict seen_judge(const struct seen *seen, const struct seen_event *event);
void seen_note(struct seen *seen, const struct seen_event *event);
/* `clear` (key_encode_clear) has deleted the keys that its database and partition had then. */
void seen_note_clear(struct seen *seen, struct bytes clear, uint32_t partitions_count,
                     uint64_t timestamp);
/* `weak`: it is no linearizable one. */
enum seen_asks seen_asks(const struct seen *seen, uint64_t key, bool weak, uint64_t epoch);
/* The highest timestamp that was seen, 0: none. */
uint64_t seen_newest(const struct seen *seen);

/* `cluster` names the cluster and its secret; its key is not used. */
void seen_encode(const struct seen *seen, struct causal_token_binding cluster, struct arena *arena,
                 struct buf *out);
/* `seen` is untouched on failure. */
MUST_CHECK enum causal_token_result seen_decode(struct causal_token_binding cluster,
                                                struct bytes token, struct arena *arena,
                                                struct seen *seen);
