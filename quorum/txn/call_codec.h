/* quorum/txn/call_codec.h - the bodies of MESSAGE_TXN_CALL and MESSAGE_TXN_REPLY.
 *
 * A call is: kind u8, flags u8, timeout in ms u32, and then by kind the stamp that was read, the
 * decision's name, a dot or a watch. The value to write travels as the message's version, so that a
 * large value is fetched first. A reply is: outcome u8, flags u8, blocker u16, dot, watch u64,
 * stamp, expiry i64, value. Integers are big-endian. */
#pragma once

#include "quorum/txn/call.h"

struct env;

/* Send `call` to `member` as request `id`. */
void txn_call_send(struct env *env, uint16_t member, uint64_t id, const struct txn_call *call);
/* Return false if `message` is not a valid call. `out` borrows from the message. */
MUST_CHECK bool txn_call_decode(const struct message *message, uint64_t now_ns,
                                struct txn_call *out);
/* Send `reply` to `caller`. */
void txn_reply_send(struct env *env, struct txn_caller caller, const struct txn_reply *reply);
/* Return false if `message` is not a valid reply. `out` borrows from the message. */
MUST_CHECK bool txn_reply_decode(const struct message *message, struct txn_reply *out);
