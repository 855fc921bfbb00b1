/* tests/lib/checkers/collection_history.h - strict-serializability checker for transactions on
 * collections.
 *
 * A history has two keys, which hold collections of one type or strings. The checker searches for a
 * serial order that agrees with real time and gives every recorded result (Wing and Gong, JPDC
 * 1993, with the cache of Lowe, "Testing for linearizability", 2017). Elements are unique, so such
 * an order also shows that no element was delivered twice or lost.
 *
 * A paged string counts as an array of elements of one size, in which 0 stands for zero bytes.
 *
 * A key with a TTL may appear absent to any transaction. The search is exponential in the number of
 * transactions that are concurrent or have an unknown outcome, so callers must keep that small. */
#pragma once

#include "base/arena.h"
#include "base/bytes.h"
#include "quorum/record/value_type.h"
#include "tests/lib/checkers/serial.h"

enum {
    COLLECTION_KEYS = 2,
    COLLECTION_ELEMENT_MAX = 250, /* Elements are numbered from 1. */
    COLLECTION_TXNS_MAX = 64,
    COLLECTION_OPS_MAX = 3,
};

/* "The elements" are the `count` elements from `first` on. "The other key" is 1 - `key`. */
enum collection_op_kind {
    COLLECTION_ADD,          /* Add the elements, at the end of a list. */
    COLLECTION_PREPEND,      /* Push the elements at the front of a list. */
    COLLECTION_POP,          /* Remove and return the first `count` elements. */
    COLLECTION_BLOCKING_POP, /* Remove and return the first element. */
    COLLECTION_REMOVE,       /* Remove the elements. */
    COLLECTION_TRIM,         /* Remove `count` ranks from `first` on. */
    COLLECTION_MOVE, /* Move the front of a list, or element `first` of a set, to the other key. */
    COLLECTION_OVERWRITE, /* Write the elements into a paged string, at collection_position. */
    COLLECTION_DELETE,
    COLLECTION_SET,    /* Overwrite the key with a string; a paged one consists of the elements. */
    COLLECTION_RENAME, /* To the other key. */
    COLLECTION_COPY,   /* To the other key, which is replaced. */
    COLLECTION_EXPIRE,
    COLLECTION_FLUSH,  /* Delete the key, without a result. */
    COLLECTION_READ,   /* Return all elements. This kind and the following ones write nothing. */
    COLLECTION_RANGE,  /* Return `count` ranks from `first` on. */
    COLLECTION_LOOKUP, /* Return whether a set has element `first`, or its field in a hash. */
};

enum collection_result_kind {
    COLLECTION_RESULT_OK,
    COLLECTION_RESULT_NUMBER,
    COLLECTION_RESULT_ELEMENTS, /* Nil is no element. */
    COLLECTION_RESULT_WRONG_TYPE,
    COLLECTION_RESULT_NO_SUCH_KEY,
};

struct collection_result {
    enum collection_result_kind kind;
    uint32_t number;         /* The integer, or the number of elements. */
    const uint8_t *elements; /* Those of a set or hash are ordered by collection_position. */
};

struct collection_op {
    enum collection_op_kind kind;
    uint8_t key, first, count;
    struct collection_result result; /* Counts only if the transaction is SERIAL_COMMITTED. */
};

struct collection_txn {
    enum serial_status status;
    uint64_t invoke, ret; /* Logical times. `ret` counts only if SERIAL_COMMITTED. */
    uint32_t ops_count;
    struct collection_op ops[COLLECTION_OPS_MAX];
};

/* Both keys are absent at first. */
struct collection_history {
    enum value_type type; /* A list, set, sorted set, hash or paged string. */
    uint32_t count;
    struct collection_txn txns[COLLECTION_TXNS_MAX];
};

enum collection_verdict { COLLECTION_SERIALIZABLE, COLLECTION_ANOMALY, COLLECTION_GAVE_UP };

/* Return an element's score in a sorted set, its field in a hash, its rank for
 * COLLECTION_OVERWRITE, and otherwise the element. An element replaces one with the same position,
 * except in a list. */
unsigned collection_position(enum value_type type, uint8_t element);
/* Check a history. Unless it is serializable, append a line about the failure to `out`, followed by
 * one line for each transaction. */
MUST_CHECK enum collection_verdict
collection_history_check(const struct collection_history *history, struct buf *out);
