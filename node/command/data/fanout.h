/* node/command/data/fanout.h - calls that are many operations: MGET, MSET, DEL, EXISTS of several
 * keys, FLUSHALL.
 *
 * Every key is an operation of its own, a bounded number of them at a time; the reply is made
 * when the last has ended. There is no transaction: what was done before a failure stays done,
 * and the reply says so. What an MSET writes has one timestamp, which is asked for first; what
 * cannot have that is not written. */
#pragma once

#include "node/command/dispatch.h"

enum {
    MULTI_CONCURRENCY = 64,
    MULTI_CONCURRENCY_MAX = 256,
    MULTI_HOPING_MAX = 4096, /* More that wait for silent members only (quorum/patience.c). */
    MULTI_SLICE = 1024,      /* Parts that complete at once before the call yields to the loop. */
    MULTI_STAMPS_MAX = 4,
    MULTI_TIMEOUTS_MAX = 5 * MULTI_CONCURRENCY /* Then the keys not yet begun are not written. */
};

struct multi_part {
    struct bytes user;  /* The key as the client calls it. */
    struct bytes key;   /* Its stored name. */
    struct bytes value; /* MSET: to be written; MGET: what was found. */
    enum outcome outcome;
    bool found;
};

/* Going through all keys, page after page (node/command/data/scan.c). */
struct walk {
    enum walk_kind {
        WALK_NONE,
        WALK_SCAN,
        WALK_RANDOM,
        WALK_KEYS,
        WALK_COUNT,
        WALK_SLOT,
        WALK_DIGEST
    } kind;
    bool all_keys; /* No pattern. */
    bool no_type;  /* SCAN TYPE of what no key is. */
    bool pumping, listing, over;
    bool over_budget; /* The pattern is too expensive for some page. */
    bool redrawn;     /* WALK_RANDOM has drawn a position inside the slot that it found. */
    struct buf after; /* See list_query. */
    uint32_t bucket, bucket_end; /* WALK_SCAN: the buckets of `position` that this call returns. */
    struct bytes pattern;        /* Owned. */
    uint8_t database;
    uint64_t position, end; /* Of the range being read; */
    uint64_t limit;         /* where the whole walk ends. */
    uint64_t begin;         /* WALK_RANDOM: where it began, until it has passed the end. */
    uint32_t wanted, pages; /* SCAN: keys to look at, pages read. */
    uint64_t seen, matched;
    struct buf found;     /* Matching keys, as bulk strings. */
    uint8_t digest[20];   /* WALK_DIGEST: of all databases so far; */
    bool digest_begun;    /* of `database` there was a key. */
    struct op_result bad; /* Why it ended early, when its outcome is not OUTCOME_DONE. */
};

struct multi {
    struct arena arena; /* Keys and values: the input is gone before they are used. */
    struct multi_part *parts;
    uint32_t parts_count, next, in_flight;
    uint64_t stamp;    /* The timestamp of all that it writes; 0: each has its own. */
    uint32_t stamps;   /* How often it has begun with one. */
    bool stale;        /* Some part was not written because a newer one is needed. */
    uint32_t timeouts; /* Parts that have waited for their owners in vain. */
    enum op_kind kind;
    bool pumping, failed;
    bool try_all;          /* However many have waited in vain. */
    bool keep_values;      /* MGET: reads keep what they found, */
    const char *too_large; /* unless that became more than this limit; else NULL. */
    uint64_t value_bytes;
    struct op_result first_bad;    /* Without anything lent. */
    void (*on_end)(struct call *); /* All parts have ended; answers and finishes the call. */
    struct walk walk;
};

/* Begin a walk through the call's database, and go on until something is in flight or it is over
 * and the call is answered and finished (node/command/data/scan.c). */
struct walk *walk_new(struct invocation *in, enum walk_kind kind);
void walk_pump(struct call *call);
/* Why a walk ended early; nothing lent is kept. */
void walk_fail(struct walk *walk, const struct op_result *result);
/* DEBUG DIGEST (node/command/admin/debug_digest.c): read the values of a page of keys, then go on.
 */
void digest_page(struct call *call, const struct list_result *page);
void digest_reply(struct reply *reply, const uint8_t digest[20]);

/* A call's multi with room for `parts_count` parts, all fields zero. */
struct multi *multi_new(struct call *call, uint32_t parts_count);
void multi_free(struct clients *clients, struct multi *multi);
/* Copy a key into a part. */
void multi_set_key(struct call *call, struct multi_part *part, struct bytes user);
/* Start parts until enough are in flight; calls on_end when nothing is left. */
void multi_pump(struct call *call);
/* The same for writes that share one timestamp, once that is known. */
void multi_pump_stamped(struct call *call);
/* A read of several keys fails as a whole. True: it did, which is answered. */
bool multi_read_failed(struct call *call, struct reply *reply);
