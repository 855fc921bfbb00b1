/* chaos/checkers/history.h - the client history of one register, and its linearizability check.
 *
 * An operation starts with an unknown outcome. A successful reply makes it done, and a reply that
 * guarantees no effect makes it refused. A write that stays unknown may apply at any time or never.
 * Logical times (stamps) are unique and order the operations. Times in nanoseconds are needed only
 * for values with a TTL. */
#pragma once

#include "base/arena.h"
#include "chaos/checkers/lin.h"

enum history_status { HISTORY_UNKNOWN, HISTORY_DONE, HISTORY_REFUSED };

struct history_op {
    enum lin_kind kind;
    enum history_status status;
    uint64_t value;       /* SET, GETSET: unique and not 0. */
    uint64_t result;      /* As in struct lin_op. */
    uint64_t invoke, ret; /* Logical times. `ret` is LIN_NEVER while the outcome is unknown. */
    uint64_t invoke_ns, ret_ns;
    uint64_t abandoned_ns; /* When the client got -UNCERTAIN or left; 0: it has done neither. */
    bool is_conditional; /* DEL: the command promises nothing about a key that it does not find. */
    uint64_t expiry_ms;  /* SET, GETSET: the TTL, or 0 for none. */
    uint32_t client;     /* Used only in printed histories. */
};

struct history {
    struct history_op *ops;
    size_t count, capacity;
};

/* Bounds on the accuracy of expiry. */
struct history_clocks {
    /* Excuse: A read that finds no value is not checked while the clocks may disagree on its
     * expiry. If they differ by more than `max-clock-drift-ms`, a `DEL` of such a value may do
     * nothing. */
    uint64_t spread_ms; /* Largest difference between two nodes' wall clocks. */
    /* With a larger spread, a DEL of a possibly expired value may do nothing. */
    uint64_t drift_max_ms;
    /* Skew excuses a nil only if an unknown write that nobody read began its TTL within this time.
     */
    uint64_t unknown_ms;
};

/* Initialise an empty history. */
void history_init(struct history *history);

/* Free the operations and leave the history empty. */
void history_release(struct history *history);
/* Append a copy of `op` with an unknown outcome, and return its index. */
size_t history_add(struct history *history, const struct history_op *op);

/* Record the successful reply to operation `index`, at logical time `stamp`. */
void history_done(struct history *history, size_t index, uint64_t stamp, uint64_t now_ns,
                  uint64_t result);

/* Record that operation `index` had no effect. */
void history_refused(struct history *history, size_t index);
/* Check linearizability with lin_check, allocating from `arena`. On failure, `out->failed` is an
 * index into history->ops. A nil is not checked while nodes may disagree on expiry. */
MUST_CHECK enum lin_verdict history_check(const struct history *history,
                                          const struct history_clocks *clocks, struct arena *arena,
                                          struct lin_report *out);
/* Return the index of a read which shows that a write with an unknown outcome has overwritten an
 * acknowledged write that began more than `settling_ns` after the first was abandoned. Return
 * `history->count` if there is none. */
size_t history_find_unsettled(const struct history *history, uint64_t settling_ns);
/* Append the operations around index `failed` to `out`, one per line. */
void history_print(const struct history *history, size_t failed, struct buf *out);
