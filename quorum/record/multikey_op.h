/* quorum/record/multikey_op.h - requests that span several keys (SCAN, DBSIZE), and their
 * results. */
#pragma once

#include "base/bytes.h"
#include "quorum/record/key.h"
#include "quorum/record/op.h"

/* Requests one page of the keys of a database, in the order of slot and hash. */
struct list_query {
    uint8_t database, r;
    bool regional;         /* R counts only the replicas in this node's region. */
    uint64_t position;     /* The start: slot << 32 | hash. */
    uint64_t position_end; /* Exclusive; 16384 << 32 for all keys. */
    struct bytes after;    /* If not empty, skip the keys of `position` up to this stored key. */
    uint32_t count_max;    /* The keys to examine. The page may have a few more keys than this. */
    /* The replicas leave out most keys that do not match the glob pattern, unless that is empty, or
     * whose enum value_type has a bit in `skipped_types`. The caller must filter the rest. */
    struct bytes pattern;
    uint32_t skipped_types;
    bool continues; /* A query for the next page is likely, so the replicas may read ahead. */
    uint32_t timeout_ms;
    uint32_t enough_ms; /* After this time, any progress is returned; 0: half of the timeout. */
    uint64_t watch;     /* The range watch of a transaction (txn/commit/range_watch.h), or 0. */
};

/* One page of keys. Everything is borrowed for the duration of the callback. */
struct list_result {
    enum outcome outcome;
    uint8_t needed, got; /* The replicas that were needed, and that responded. */
    uint16_t slot;
    uint32_t waited_ms;
    const struct bytes *keys; /* The keys as clients know them. */
    const uint8_t *types;     /* The enum value_type of each key. */
    uint32_t keys_count;
    uint64_t skipped_count; /* About how many keys the filter has left out. */
    uint64_t position_next; /* Equal to `position_end` when the range is complete. */
    /* Not empty if the first position has more keys than fit in a page (their hashes collide). The
     * result then has keys of that position only, and the next query passes this as `after`. */
    struct bytes after;
};

/* Requests the number of keys of all databases. */
struct count_query {
    uint32_t timeout_ms;
    /* Each partition needs a regional quorum instead of a global one, and the count does not wait
     * for transactions, which need other regions. */
    bool regional;
    bool takes_global; /* With `regional`: a global quorum suffices too. */
    bool is_shared;    /* The query may wait for, and take the result of, another with this flag. */
    /* By partition: whether to count it. NULL counts all, and is required with `is_shared`. The
     * array is borrowed until the result is delivered. */
    const bool *partitions;
    bool is_durable; /* No write is counted that a crash can still undo. */
    /* If `watch` is not 0, it is the range watch of a transaction, and only `database` is counted,
     * by R replicas of each partition. A partition in which they differ is left out, and its
     * element of `disputed` is set. That array is borrowed like `partitions`. */
    uint64_t watch;
    uint8_t database;
    bool *disputed;
};

/* The result of DBSIZE, per database: all keys, and keys with a TTL. */
struct count_result {
    enum outcome outcome;
    uint64_t keys[QUORUM_DATABASES], expires[QUORUM_DATABASES];
};

/* Takes or releases the range lock of a flush (txn/commit/range_watch.h). */
struct range_lock_query {
    uint64_t id;            /* If not 0, this lock is released, and no other field is used. */
    uint16_t databases;     /* A bit for each. */
    const bool *partitions; /* By partition: the flush covers it. Borrowed for the call. */
    uint32_t timeout_ms;
};

/* The result of such a query, or of the check of a range watch. */
struct range_result {
    enum outcome outcome;
    uint16_t blocking_partition; /* With OUTCOME_BLOCKED. */
    uint64_t id;                 /* Of a lock that has been taken; 0 if none is needed. */
};
