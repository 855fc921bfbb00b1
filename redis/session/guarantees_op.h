/* redis/session/guarantees_op.h - applies session guarantees (guarantees.h) to a call's operations.
 *
 * On a connection with RF.SESSION, each result is recorded, a stale read is repeated with more
 * replicas, and a read-modify-write asks enough replicas from the start. Pure. */
#pragma once

#include "redis/session/env.h"

/* Prepare an operation before it starts, raising its R if necessary. Return the state for
 * guarantees_op_accept, which the caller frees with mem_free, or NULL if no guarantees apply. */
struct guarded_op *guarantees_op_begin(const struct call *call, struct op *op);
/* Record a result and return true. If the result is a read that is older than what the session has
 * seen, return false and set `*retry` to the read to start instead; `*retry` borrows from
 * `guarded`.
 */
bool guarantees_op_accept(const struct guarded_op *guarded, const struct call *call,
                          const struct op_result *result, struct op *retry);
