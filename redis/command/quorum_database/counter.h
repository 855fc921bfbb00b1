/* redis/command/quorum_database/counter.h - the increment commands in a `quorum` database.
 *
 * Concurrent increments on different nodes are never lost, because the value is a replicated
 * counter. See docs/concepts/consistency.md. */
#pragma once

#include "redis/session/env.h"

/* INCR, DECR, INCRBY, DECRBY and INCRBYFLOAT: add to a counter and reply with the result. A
 * non-numeric argument or value, or an overflow, is an error. */
enum run run_incr(struct invocation *in);
