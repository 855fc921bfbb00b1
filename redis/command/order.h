/* redis/command/order.h - decides how a pipelined command is ordered among those in flight.
 *
 * The transactions of a session form one stream. The scheduler applies a stream in order and
 * commits many of its transactions together, so they start without waiting for each other. Plain
 * reads and writes are ordered only by key (redis/session/key_order.h). Where the two kinds meet:
 *
 * - A transaction or a PUBLISH waits for all earlier plain writes. A client that sees a job in a
 *   queue therefore also sees the keys that were written before it in the same pipeline.
 * - A transaction waits for the earlier plain reads of any key that it may use.
 * - A plain command that would have to wait for the stream joins it as a transaction if it can.
 *
 * Pure. */
#pragma once

#include "redis/session/key_order.h"

struct invocation;

/* Return the order of a checked request, and clear in->exclusive if it can be part of the stream.
 */
enum call_order order_classify(struct invocation *in);
/* Return true if a request of this order must wait for earlier calls. The caller must then block
 * the session with BLOCK_ORDER. */
bool order_must_wait(const struct invocation *in, enum call_order order);
