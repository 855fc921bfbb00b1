/* node/command/data/counter.h - the increment commands.
 *
 * Concurrent increments on different nodes are never lost, because the value is a replicated
 * counter. See docs/concepts/consistency.md. */
#pragma once

#include "node/session/env.h"

/* The variants of run_incr. */
enum { COUNT_INCR, COUNT_DECR, COUNT_INCRBY, COUNT_DECRBY, COUNT_INCRBYFLOAT };

/* INCR, DECR, INCRBY, DECRBY and INCRBYFLOAT: add to a counter and reply with the result. A
 * non-numeric argument or value, or an overflow, is an error. */
enum run run_incr(struct invocation *in);
