/* quorum/record/txn_step.h - what a transaction reads and writes of one key.
 *
 * txn/commit/ has the functions. The rule numbers are those of model/txn_model.py. */
#pragma once

#include "base/bytes.h"
#include "quorum/record/outcome.h"
#include "quorum/record/rank.h"

/* The numbers are on the wire and in the voters' logs. */
enum txn_verdict { TXN_UNDECIDED, TXN_ABORT, TXN_COMMIT };

enum {
    TXN_KEY_COST = 256, /* The work for one key is about that for so many bytes. */
    /* A transaction of a higher cost is *large*: it is paced, and may travel in parts. */
    TXN_BULK_SIZE = 256 * 1024,
    TXN_PART_ITEMS_MAX = 4096,
};

/* Return the cost of work on so many keys, whose names and values have `size` bytes. */
static inline uint64_t txn_cost(uint64_t keys_count, uint64_t size)
{
    return keys_count * TXN_KEY_COST + size;
}

static inline bool txn_is_bulk(uint64_t cost)
{
    return cost > TXN_BULK_SIZE;
}

/* Return the dot at byte `offset` of a list in which each dot has 16 bytes. */
static inline struct dot txn_dot_at(struct bytes dots, size_t offset)
{
    return (struct dot){be64_at(dots.data + offset), be64_at(dots.data + offset + 8)};
}

/* The identity of a key's value. Every committed write changes it. The stamp of an absent key
 * holds the rank of its last delete, or zero if that is unknown, and the time of the read. */
struct txn_stamp {
    uint64_t timestamp; /* The rank of the value: timestamp, origin and revision. */
    struct dot origin;
    uint64_t revision;
    /* A hash of the dots of counters and siblings, or 0 if there are none. For an absent key: the
     * top bit, and the time in Unix ms. */
    uint64_t others;
};

struct txn_record {
    struct bytes key; /* As key_encode makes it. */
    /* False if the key is absent, deleted or expired. A caller that treats a live record as
     * expired by its own clock must clear this field before it commits. */
    bool live;
    uint8_t type;      /* enum value_type. */
    bool has_siblings; /* Causal writes have left several values; `value` is the newest. */
    bool is_causal;    /* A causal write has set `value`. */
    /* An absent key: an unreachable replica may hold a value, which a delete must outrank. */
    bool needs_tombstone;
    /* If not 0, the value is stored separately and has this size, and `value` is empty. */
    uint32_t omitted_size;
    struct bytes value; /* Convergent counters are returned as their sum. */
    /* Unix ms; 0: never. If the key is not live: that of an expired value that is still stored. */
    int64_t expiry_ms;
    struct txn_stamp stamp;
    /* An absent key: the latest Unix ms at which its tombstone was collected
     * (txn/commit/absence.h). */
    int64_t collected_ms;
    struct rank rank; /* A new version must rank above this one: rank_to_exceed. */
    struct dot dot;   /* Of a causal value, or for an absent key of the version with this rank. */
    struct rank first_rank; /* That of a plain value before any change of its TTL, or zero. */
    struct bytes siblings;  /* The dots of the causal values, which a new version must name. */
    uint64_t latest_hlc;    /* The hybrid clock before the key was read through a quorum, or 0. */
};

/* Some bytes of a value. */
struct txn_range {
    uint32_t offset, size;
};

/* The new state of a key. */
struct txn_write {
    bool live; /* False deletes the key. */
    uint8_t type;
    bool keeps_value; /* Only the expiry time of the separate value that was read changes. */
    bool
        only_expiry; /* The string is the one that was read. If that is causal, `value` is empty. */
    struct bytes value;
    int64_t expiry_ms;
};
