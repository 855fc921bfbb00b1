/* quorum/record/multikey_op.h - requests that span several keys (SCAN, DBSIZE, MSET), and their
 * results. */
#pragma once

#include "base/bytes.h"
#include "quorum/record/key.h"
#include "quorum/record/op.h"

/* A page of the keys of one database, in the order of slot and hash. */
struct list_query {
    uint8_t database, r;
    uint64_t position;     /* Where to begin: slot << 32 | hash. */
    uint64_t position_end; /* Exclusive; 16384 << 32 for all. */
    struct bytes after;    /* If not empty, skip the keys of `position` up to this stored key. */
    uint32_t count_max;    /* Keys wanted; a few more may come. */
    uint32_t timeout_ms;
    uint32_t enough_ms; /* Then it ends with what there is, if it has come anywhere; 0: when half of
                           its time is over. */
};

struct list_result {
    enum outcome outcome;
    uint8_t needed, got;
    uint16_t slot;
    uint32_t waited_ms;
    const struct bytes *keys; /* Names as the client calls them. */
    uint32_t keys_count;
    uint64_t position_next; /* position_end: the range is done. */
    /* Not empty if the first position has more keys than fit in a page (their hashes collide). The
     * result then has keys of that position only, and the next query passes this as `after`. */
    struct bytes after;
};

struct count_result {
    enum outcome outcome;
    uint64_t keys[QUORUM_DATABASES], expires[QUORUM_DATABASES];
};

/* One timestamp for writes of several keys. */
struct stamp_query {
    const struct bytes *keys; /* As key_encode makes them; borrowed until it is answered. */
    uint32_t count, timeout_ms;
    uint32_t waited_ms; /* As of an operation. */
    bool one_round;     /* The writes are, */
    bool few;           /* and need fewer owners than a read. */
};

struct stamp_result {
    uint64_t timestamp;
    const uint16_t *unmet; /* Partitions of which too few owners answer: not for their keys. */
    uint32_t unmet_count;
    struct op_result why; /* Of the first of them; nothing is lent. */
};
