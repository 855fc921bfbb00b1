/* redis/types/generic/dump.h - DUMP and RESTORE, with Redis's payloads (redis/rdb/payload.h).
 *
 * RESTORE checks the whole payload before it writes anything. Pure. */
#pragma once

#include "redis/types/data.h"

/* Return true if the RESTORE request `argv` is a plain write: it has REPLACE, so it does not depend
 * on the old value, and its payload is no collection. */
bool dump_restore_is_plain(const struct bytes *argv, uint32_t argc);
/* Parse such a request into `*value`, whose expiry may be in the past. `call` needs only the
 * arguments, the reply, and a context with options, time and scratch arena. Return false after
 * replying with an error. */
MUST_CHECK bool dump_parse_plain_restore(struct data_call *call, struct txn_value *value);

/* DUMP key: reply with the serialized value, or null. */
void apply_dump(struct data_call *call);
/* RESTORE key ttl payload [REPLACE] [ABSTTL] [IDLETIME s] [FREQ n]. Errors: an invalid option, an
 * existing key without REPLACE, a damaged or inconsistent payload, and an unknown type. */
void apply_restore(struct data_call *call);
/* Replace `*value`, the body of an RDB object, by the head that RESTORE would store, allocated from
 * context->arena. `context` has no view. Return false if the object is invalid, is a string, or
 * needs pages. */
MUST_CHECK bool dump_build_head(struct data_context *context, struct prng *prng, uint8_t type_byte,
                                struct bytes *value);
