/* chaos/checkers/lin.h - linearizability checker for one register whose values can expire.
 *
 * Every operation must appear to take effect at one instant between its invocation and its return
 * (Herlihy and Wing 1990). The search is just-in-time linearization (Lowe 2017, Testing for
 * linearizability): a sweep over the returns keeps the configurations that explain the history so
 * far. Values are unique, which allows the exact reductions described in lin.c.
 *
 * LIN_OK and LIN_NOT are always correct. The checker is pure, apart from the caller's arena. */
#pragma once

#include "base/base.h"

struct arena;
struct buf;

#define LIN_NEVER UINT64_MAX /* As `ret`: the outcome is unknown. */
#define LIN_ANY UINT64_MAX   /* As `result`: not known or not to be checked. */

enum lin_kind {
    LIN_SET,    /* Write `value`. */
    LIN_GET,    /* `result` is the value, 0 for nil. */
    LIN_DEL,    /* `result` is the count of removed values, 0 or 1. */
    LIN_GETSET, /* Write `value`; `result` is the previous value, 0 for nil. */
};

/* One operation. A write whose `ret` is LIN_NEVER may take effect once at any time from `invoke`
 * on, or never, and its result is ignored. A GET with LIN_NEVER is ignored. Operations known to
 * have had no effect must be left out. An operation that returns at the instant when another is
 * invoked is concurrent with it.
 *
 * A value with a nonzero `expire_not_after` expires at one instant in [expire_not_before,
 * expire_not_after]. If it is written after that instant, it is never visible but still replaces
 * the previous value. */
struct lin_op {
    enum lin_kind kind;
    uint64_t value; /* SET, GETSET: not 0, not LIN_ANY, written by no other operation. */
    uint64_t result;
    uint64_t invoke, ret; /* invoke <= ret. */
    uint64_t expire_not_before, expire_not_after;
};

enum lin_verdict {
    LIN_OK,  /* A linearization exists. */
    LIN_NOT, /* None exists. */
    /* LIN_OPEN_MAX or LIN_EFFORT_MAX was exceeded. Tests must treat this as a failure. */
    LIN_GAVE_UP,
};

enum { LIN_OPEN_MAX = 64 }; /* Limit on concurrent operations, not counting unread writes. */

/* Limit on configuration comparisons; about a minute. */
static const uint64_t LIN_EFFORT_MAX = 30000000000;

struct lin_report {
    size_t failed;      /* LIN_NOT, LIN_GAVE_UP: index of the operation where the search ended. */
    size_t configs_max; /* Peak number of live configurations. */
};

/* Check `ops`, which may be in any order. The register starts as nil, and an empty history is
 * LIN_OK. The check takes about 300 bytes per operation from `arena`, and always fills `out`. */
MUST_CHECK enum lin_verdict lin_check(const struct lin_op *ops, size_t count, struct arena *arena,
                                      struct lin_report *out);

/* Append a minimal counterexample from a LIN_NOT history to `out`, which must allow 200 bytes per
 * operation. The listed operations contradict each other even if all other writes had unknown
 * outcomes and all other reads were removed. The call takes some hundred times as long as
 * lin_check. */
void lin_explain(const struct lin_op *ops, size_t count, struct buf *out);
