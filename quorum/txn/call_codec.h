/* quorum/txn/call_codec.h - converts between a call and MESSAGE_TXN_CALL. */
#pragma once

#include "quorum/txn/call.h"

struct env;

/* Send `call` to `member` as request `id`. */
void txn_call_send(struct env *env, uint16_t member, uint64_t id, const struct txn_call *call);
/* Return false if the kind of call does not suit its key. `out` borrows from the message. */
MUST_CHECK bool txn_call_decode(const struct message *message, uint64_t now_ns,
                                struct txn_call *out);
