/* redis/command/data/large_read.h - bounds the memory of reads that find large strings.
 *
 * The size of a value is unknown when its read is admitted. The first read therefore omits a
 * string or siblings of large-value-bytes or more. A transaction then loads the range that is
 * needed, within the memory budget. If the consistency of the request allows no transaction, the
 * read is instead repeated when there is room for the whole value (call_await_fetch). So is a read
 * of siblings, which a transaction would load before it has claimed their memory. */
#pragma once

#include "redis/session/env.h"

/* Set call->fetches_omitted for a request that reads with `kind`, which is OP_GET or OP_CAUSAL_GET.
 * Return the size from which its first read omits a string. */
uint32_t large_read_prepare(const struct invocation *in, enum op_kind kind);
/* Do that, and return the operation that reads the key of the request. */
struct op large_read_operation(const struct invocation *in, enum op_kind kind);
/* Repeat that operation with the same callback when there is room for `size` bytes, and omit
 * nothing. The arguments of the call must have been kept. */
void large_read_fetch(struct call *call, enum op_kind kind, uint32_t size);
/* If that operation has omitted a value which no transaction can load, or was postponed, repeat it
 * with the same callback, and return true. The arguments of the call must have been kept. */
bool large_read_fetch_omitted(struct call *call, enum op_kind kind, const struct op_result *result);
/* Like large_read_prepare, for a request such as TTL. Only session guarantees need its value. */
uint32_t large_read_prepare_metadata(const struct invocation *in);
