/* node/types/dump.h - DUMP and RESTORE, in Redis's serialization format (node/resp/rdb.h). Pure. */
#pragma once

#include "node/types/data.h"

/* Return true if the RESTORE request `argv` has REPLACE, and so does not depend on the old value.
 */
bool dump_restore_replaces(const struct bytes *argv, uint32_t argc);
/* Parse a RESTORE request into `*value`, whose expiry may be in the past. Only the arguments and
 * the reply of `call` are used. `is_busy` tells that the key exists and must not be replaced.
 * `text` is uninitialized; it may hold the value, and the caller releases it in any case. Return
 * false after replying with an error. */
bool dump_parse_restore(const struct data_call *call, const struct options *options, int64_t now_ms,
                        bool is_busy, struct buf *text, struct txn_value *value);

/* DUMP key: reply with the serialized value, or null. */
void apply_dump(struct data_call *call);
/* RESTORE key ttl payload [REPLACE] [ABSTTL] [IDLETIME s] [FREQ n]. An existing key without
 * REPLACE, a damaged payload and a type other than string are errors. */
void apply_restore(struct data_call *call);
