/* tests/lib/checkers/serial.h - strict-serializability checker for transactions on lists.
 *
 * Every element is unique, so a read of a list reveals the order of all earlier appends to it. The
 * checker derives the write-write, write-read, read-write, real-time and pipeline dependencies
 * between the transactions, and searches them for a cycle (Kingsbury and Alvaro, "Elle: inferring
 * isolation anomalies from experimental observations", VLDB 2020). A history may also replace a
 * list by a single element. The lists before and after a replacement are ordered by real time only.
 *
 * A reported anomaly is always real. An anomaly that no read or length reveals is not found. */
#pragma once

#include "base/arena.h"
#include "base/bytes.h"

enum serial_status {
    SERIAL_UNKNOWN, /* The transaction may commit at any time after its invocation, or never. */
    SERIAL_COMMITTED,
    SERIAL_ABORTED,
};

enum serial_kind { SERIAL_READ, SERIAL_APPEND, SERIAL_REPLACE };

/* One operation. Results count only if the transaction is SERIAL_COMMITTED. */
struct serial_op {
    enum serial_kind kind;
    uint32_t key;
    uint32_t element;     /* APPEND, REPLACE: from serial_new_element. */
    uint32_t length;      /* The length of the list after the operation. */
    const uint32_t *list; /* READ: `length` elements, allocated from the history's arena. */
};

enum { SERIAL_OPS_MAX = 8 };

struct serial_txn {
    enum serial_status status;
    uint64_t invoke, ret; /* Unique logical times. `ret` counts only if SERIAL_COMMITTED. */
    uint64_t connection;  /* If not 0, the committed transactions that share it keep their order. */
    uint32_t ops_count;
    struct serial_op ops[SERIAL_OPS_MAX];
};

struct serial_history {
    struct serial_txn *txns;
    uint32_t count, capacity;
    uint32_t elements_count;
    struct arena arena;
};

enum serial_verdict {
    SERIAL_OK,
    SERIAL_UNWRITTEN,    /* A list holds an element that no transaction wrote to that key. */
    SERIAL_ABORTED_READ, /* A list holds an element of an aborted transaction. */
    SERIAL_DUPLICATE,    /* An element was applied twice. */
    SERIAL_FORK,         /* Two elements follow the same list, so one append was lost. */
    SERIAL_INTERNAL,     /* A transaction contradicts its own operations. */
    SERIAL_CYCLE,        /* No serial order agrees with the results and with real time. */
};

/* Initialise an empty history. */
void serial_init(struct serial_history *history);

/* Free the transactions and their lists. */
void serial_release(struct serial_history *history);

/* Return a nonzero element that the history has not used. */
uint32_t serial_new_element(struct serial_history *history);

/* Append a copy of `txn` and return its index in history->txns. */
uint32_t serial_add(struct serial_history *history, const struct serial_txn *txn);

/* Check the history. For an anomaly, append one line that describes it to `out`, followed by one
 * line for each transaction involved. `out` must allow 200 bytes per transaction. */
MUST_CHECK enum serial_verdict serial_check(const struct serial_history *history, struct buf *out);
