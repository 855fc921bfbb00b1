/* redis/session/outcome.h - turns the result of an operation or transaction into a reply.
 *
 * The prefix of an error tells a client what it may do. After -TRYAGAIN, -BUSY or -MISCONF nothing
 * was applied and a retry is safe. After -UNCERTAIN the write may or may not take effect. Pure. */
#pragma once

#include "redis/session/env.h"

#define ERROR_CLIENT_LEFT                                                                          \
    "TRYAGAIN the client has closed its side of the connection, and the command has waited too "   \
    "long since; nothing was applied"

/* Return true if the operation succeeded. Otherwise write the error to `reply` and return false.
 * `is_write` tells whether the operation may have changed data. The `value` of OUTCOME_BLOCKED
 * is its error, if the result has passed through operation_complete. */
bool outcome_check(struct reply *reply, const struct op_result *result, bool is_write);
/* Write the error of a transaction that has failed to `reply`. */
void outcome_reply_txn_error(struct reply *reply, struct clients *clients,
                             const struct txn_result *result);
/* Check a result like outcome_check, and also fail with WRONGTYPE if it has found a collection. */
bool outcome_check_string(struct reply *reply, const struct op_result *result, bool is_write);
/* Return the error for a key that is blocked by a transaction that lacks a quorum of `partition`.
 * The text is in clients->arena. */
struct bytes outcome_blocked_error(struct clients *clients, uint16_t partition);
/* Record the result of a write in the call's session, for WAIT and RF.FALLBACKS. */
void outcome_record_write(struct call *call, const struct op_result *result);
/* A call->on_op for a write of one key: reply with +OK or the error, and finish the call. */
void outcome_on_written(struct call *call, uint32_t part, const struct op_result *result);
/* A call->on_op for a write of one key: reply with result->removed or the error, and finish the
 * call.
 */
void outcome_on_removed(struct call *call, uint32_t part, const struct op_result *result);
