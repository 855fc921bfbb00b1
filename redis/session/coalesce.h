/* redis/session/coalesce.h - request coalescing: one operation for several commands on the same
 * key.
 *
 * A session's commands on one key run in order, and each write costs a round trip and a disk sync.
 * The commands that wait behind it are all concurrent from the client's point of view, so they may
 * take effect at one instant without violating linearizability. Of several SETs only the last is
 * written, one read serves several GETs, and one increment adds the sum of several INCRs. Each
 * command gets the reply that it would have got alone.
 *
 *     SET k 1   |  SET k 2, SET k 3, SET k 4  |  INCR k, INCR k
 *     at once   |  second operation           |  third operation
 *
 * key_order.c chooses the commands. Pure. */
#pragma once

#include "redis/session/env.h"

/* Open a group for at most `capacity` operations of one kind, key and session. Until
 * coalesce_start, operation_submit adds to the group instead of starting operations. No other group
 * may be open. */
void coalesce_open(struct clients *clients, enum coalesce_kind kind, uint32_t capacity);
/* Add the operation of in-flight entry `token` to the open group. op->value must stay valid until
 * coalesce_start. */
void coalesce_add(struct clients *clients, uint64_t token, const struct op *op);
/* Close the open group and start its operation. The group frees itself after the last result. */
void coalesce_start(struct clients *clients);
/* Derive each member's result from the result of the group's operation, and complete the members.
 * If some increments could not be summed, start the next operation for those. */
void coalesce_on_result(struct clients *clients, struct coalesce_group *group,
                        const struct op_result *result);
/* Free a group whose operation will never end. `group` may be NULL. */
void coalesce_free(struct coalesce_group *group);
