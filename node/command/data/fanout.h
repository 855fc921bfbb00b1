/* node/command/data/fanout.h - calls that are many operations: MGET, MSET, DEL, EXISTS of several
 * keys, FLUSHALL.
 *
 * Every key is an operation of its own, a bounded number of them at a time; the reply is made
 * when the last has ended. There is no transaction: what was done before a failure stays done,
 * and the reply says so. What an MSET writes has one timestamp, which is asked for first; what
 * cannot have that is not written. */
#pragma once

#include "node/session/env.h"

enum {
    MULTI_CONCURRENCY = 64,
    MULTI_CONCURRENCY_MAX = 256,
    MULTI_HOPING_MAX = 4096, /* Extra parts that only wait for unresponsive replicas. */
    MULTI_SLICE = 1024,      /* Parts started before the call yields to the event loop. */
    MULTI_STAMPS_MAX = 4,
    MULTI_TIMEOUTS_MAX = 5 * MULTI_CONCURRENCY /* After this many, no more parts start. */
};

struct multi_part {
    struct bytes user;  /* The key as the client sent it. */
    struct bytes key;   /* The stored key. */
    struct bytes value; /* The value to write (MSET), or the value read (MGET). */
    enum outcome outcome;
    bool found;
};

/* The state of a paged scan of the keyspace. */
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
    bool all_keys; /* No pattern filters the keys. */
    bool no_type;  /* SCAN's TYPE names a type that no key has. */
    bool pumping, listing, over;
    bool over_budget;            /* Matching the pattern exceeded its work limit. */
    bool redrawn;                /* RANDOMKEY has made its second draw, inside one slot. */
    struct buf after;            /* See list_query. */
    uint32_t bucket, bucket_end; /* The buckets of `position` that this SCAN returns. */
    struct bytes pattern;        /* Owned. */
    uint8_t database;
    uint64_t position, end; /* The range being read. */
    uint64_t limit;         /* The position at which the scan ends. */
    uint64_t begin;         /* RANDOMKEY's start position; 0 after wrapping around. */
    uint32_t wanted, pages; /* The number of keys to examine, and of pages requested. */
    uint64_t seen, matched;
    struct buf found;   /* Matching keys, as bulk strings. */
    uint8_t digest[20]; /* DEBUG DIGEST's running checksum. */
    bool digest_begun;  /* The checksum includes the number of `database`. */
    /* WALK_DIGEST: processes each page, and writes the reply. */
    void (*on_page)(struct call *, const struct list_result *page);
    void (*put_reply)(struct reply *, const uint8_t digest[20]);
    struct op_result bad; /* The failure that ended the scan, unless OUTCOME_DONE. */
};

struct multi {
    struct arena arena; /* Copies of the keys and values, which outlive the input buffer. */
    struct multi_part *parts;
    uint32_t parts_count, next, in_flight;
    uint64_t stamp;    /* The timestamp of all writes; 0: each write gets its own. */
    uint32_t stamps;   /* The number of timestamps requested. */
    bool stale;        /* A replica rejected `stamp` as too old. */
    uint32_t timeouts; /* The number of parts that timed out. */
    enum op_kind kind;
    bool pumping, failed;
    bool try_all;                  /* Start every part, regardless of timeouts. */
    bool keep_values;              /* Keep the values read, for the reply. */
    struct op_result first_bad;    /* The first failure. Holds no borrowed pointers. */
    void (*on_end)(struct call *); /* Replies and finishes the call after the last part. */
    struct walk walk;
};

/* A call's multi with room for `parts_count` parts, all fields zero. */
struct multi *multi_new(struct call *call, uint32_t parts_count);
/* Copy a key into a part. */
void multi_set_key(struct call *call, struct multi_part *part, struct bytes user);
/* Start parts until enough are in flight; calls on_end when nothing is left. */
void multi_pump(struct call *call);
/* The same for writes that share one timestamp, once that is known. */
void multi_pump_stamped(struct call *call);
/* A read of several keys fails as a whole. True: it did, which is answered. */
bool multi_read_failed(struct call *call, struct reply *reply);
