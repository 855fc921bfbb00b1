/* redis/command/data/key_scan.h - commands that list or count keys, one page at a time, in slot and
 * hash order.
 *
 * Standalone mode covers the whole cluster. Cluster mode covers the slots advertised at this node,
 * so a client that asks every node sees every key. A SCAN cursor is the position of the next page,
 * slot << 32 | hash. Nodes keep no state between calls, so any node can continue in standalone
 * mode.
 *
 * A pattern that begins with a whole hash tag, or that has no wildcard, is looked for in one slot.
 *
 * Clients can make any number of keys collide on one position. SCAN splits a position that is too
 * large for one reply into buckets by a keyed hash, and the cursor's upper bits name the next
 * bucket.
 *
 * In a nested call (redis/command/nested.h), each page shows the writes of the transaction, and a
 * flush is a scan that deletes the keys. The replicas watch the range until the commit
 * (txn/commit/range_watch.h).
 *
 * A command fails if a page has no quorum, if its pattern costs too much to match, or if its reply
 * exceeds client-output-max-bytes. */
#pragma once

#include "redis/session/env.h"

/* The state of a paged scan of the keyspace. */
struct key_scan {
    enum key_scan_kind {
        KEY_SCAN_PAGE,   /* SCAN */
        KEY_SCAN_RANDOM, /* RANDOMKEY */
        KEY_SCAN_ALL,    /* KEYS */
        KEY_SCAN_COUNT,  /* DBSIZE, CLUSTER COUNTKEYSINSLOT */
        KEY_SCAN_SLOT,   /* CLUSTER GETKEYSINSLOT */
        KEY_SCAN_FLUSH,  /* FLUSHDB and FLUSHALL in a transaction */
        KEY_SCAN_DIGEST  /* DEBUG DIGEST */
    } kind;
    bool all_keys;          /* No pattern filters the keys. */
    unsigned skipped_types; /* SCAN TYPE: a bit for each enum value_type that is left out. */
    bool pumping;           /* key_scan_pump is running. */
    bool listing;           /* A page request is in flight. */
    bool paused;            /* `on_page` is still processing a page. */
    bool finished;
    bool has_cursor;                     /* SCAN continues an earlier call. */
    bool redrawn;                        /* RANDOMKEY has made its second draw, inside one slot. */
    struct buf after;                    /* The last key read, if a page ended inside `position`. */
    uint32_t bucket, bucket_end;         /* The buckets of `position` that this SCAN returns. */
    struct bytes pattern;                /* Owned. */
    uint64_t matches_begin, matches_end; /* The positions at which keys can match the pattern. */
    uint8_t database, database_last;
    bool *disputed;          /* DBSIZE in a transaction: by partition, whether to scan it. Owned. */
    struct list_query query; /* The latest one. */
    struct arena arena;      /* For one page of a nested call. */
    uint64_t position, end;  /* The range being read. */
    uint64_t limit;          /* The position at which the scan ends. */
    uint64_t begin;          /* RANDOMKEY's start position; 0 after wrapping around. */
    uint32_t wanted, pages;  /* The number of keys to examine, and of pages requested. */
    uint64_t seen, matched;  /* The number of keys examined, and of keys in `found`. */
    struct buf found;        /* Matching keys, as bulk strings. */
    /* For KEY_SCAN_DIGEST: functions that process each page and write the reply. */
    void (*on_page)(struct call *, const struct list_result *page);
    void (*put_reply)(struct call *, struct reply *);
    struct op_result failure; /* The failure that ended the scan, unless OUTCOME_DONE. */
    const char *error;        /* If not NULL: the error that has ended the scan. */
};

/* Initialize a zeroed scan of the call's whole database. It must become the call's state, or the
 * first member of that state. */
void key_scan_init(struct key_scan *scan, const struct call *call, enum key_scan_kind kind);
/* Release the contents of the call's scan. */
void key_scan_release(struct call *call);
/* Record the failure that ends a scan. No pointer into `result` is kept. */
void key_scan_fail(struct key_scan *scan, const struct op_result *result);
/* Request pages until one is in flight or the scan ends. At the end, reply and finish the call,
 * which may free it. */
void key_scan_pump(struct call *call);
/* Delete the keys of the databases `first` to `last` in the transaction of a nested call, and reply
 * with OK. A database that has keys but no transactions is an error. */
enum run key_scan_flush(struct invocation *in, uint8_t first, uint8_t last);
/* KEYS pattern: list all matching keys. */
enum run run_keys(struct invocation *in);
/* SCAN cursor [MATCH pattern] [COUNT count] [TYPE type]: reply with the next cursor and a page of
 * keys. A non-numeric cursor is an error. */
enum run run_scan(struct invocation *in);
/* RANDOMKEY: pick one of the keys that follow a random position, or reply with null. Choosing among
 * several reduces the bias toward keys after long runs of empty slots. */
enum run run_randomkey(struct invocation *in);
/* DBSIZE: count the keys. Standalone mode adds up the nodes' counters and gives -TRYAGAIN if too
 * few respond; cluster mode scans. */
enum run run_dbsize(struct invocation *in);
/* CLUSTER GETKEYSINSLOT slot count: list up to `count` keys, at most 64,000. A slot advertised at
 * another node appears empty, because tools assume that a node with keys serves the slot.
 * Standalone mode and invalid numbers are errors. */
enum run run_cluster_getkeysinslot(struct invocation *in);
/* CLUSTER COUNTKEYSINSLOT slot: count the keys of a slot, or reply with 0 if it is advertised at
 * another node. Standalone mode and an invalid slot are errors. */
enum run run_cluster_countkeysinslot(struct invocation *in);
