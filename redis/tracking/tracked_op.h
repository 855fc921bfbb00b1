/* redis/tracking/tracked_op.h - reports the reads and writes of plain operations to tracking.h.
 *
 * The result of an operation does not name its key, so the key is kept while the operation is in
 * flight. redis/command/result.h does the same job for transactions. Pure. */
#pragma once

#include "redis/session/env.h"

/* Prepare an operation before it starts, so that a read returns the state of its key. Return the
 * state for tracked_op_end, or NULL if tracking does not apply. An operation that is abandoned
 * frees the state with mem_free. */
struct tracked_op *tracked_op_begin(const struct call *call, struct op *op);
/* Report an operation that has ended, and free `tracked`, which may be NULL. This must precede the
 * reply, so that a write's invalidations reach the clients of this node before that reply does. */
void tracked_op_end(struct call *call, struct tracked_op *tracked, const struct op_result *result);
