/* quorum/txn/record.h - a key's state as a transaction sees it. */
#pragma once

#include "base/bytes.h"
#include "quorum/record/dotset.h"
#include "quorum/record/value_type.h"

struct arena;
struct object;

enum { TXN_STAMP_SIZE = 40 };

/* The identity of a key's value. Every committed write changes it. The stamp of an absent key
 * holds the rank of its last delete, or zero if that is unknown, and the time of the read. */
struct txn_stamp {
    uint64_t timestamp; /* The rank of the value: timestamp, origin and touches. */
    struct dot origin;
    uint64_t touches;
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
    bool large;        /* `value` is an encoded struct blob_ref. */
    bool has_siblings; /* Causal writes have left several values; `value` is the newest. */
    /* An absent key: an unreachable replica may hold a value, which a delete must outrank. */
    bool needs_tombstone;
    struct bytes value; /* Convergent counters are returned as their sum. */
    /* Unix ms; 0: never. If the key is not live: that of an expired value that is still stored. */
    int64_t expiry_ms;
    struct txn_stamp stamp;
    /* An absent key: the tombstone was collected at this Unix ms at the latest (absence.h). */
    int64_t collected_ms;
};

/* Return what `object`, the record of `key`, shows at `wall_ms`. Intents are ignored. The value is
 * borrowed from the object or allocated from `arena`. */
struct txn_record txn_record_of(struct bytes key, const struct object *object, int64_t wall_ms,
                                struct arena *arena);
/* Return true if both records are absent, or if both are live and have the same stamp. */
bool txn_record_same(const struct txn_record *a, const struct txn_record *b);
/* Return true if `record`, which is absent, shows a later delete than `stamp`, an absent key's. */
bool txn_record_has_later_delete(const struct txn_record *record, const struct txn_stamp *stamp);
/* Return true if the key of `record` has certainly not been written since it had `stamp`. */
bool txn_record_is_unchanged(const struct txn_record *record, const struct txn_stamp *stamp);
/* Return the stamp of a key that is absent at `wall_ms`, with the rank of `stamp`. */
struct txn_stamp txn_stamp_absent(const struct txn_stamp *stamp, int64_t wall_ms);
/* Return true if both stamps are equal. */
bool txn_stamp_equal(const struct txn_stamp *a, const struct txn_stamp *b);
/* Append the TXN_STAMP_SIZE bytes of a stamp. */
void txn_stamp_encode(const struct txn_stamp *stamp, struct buf *out);
/* Read a stamp. `in->failed` is set if the input is too short. */
struct txn_stamp txn_stamp_decode(struct reader *in);
