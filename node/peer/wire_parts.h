/* node/peer/wire_parts.h - the msgpack encoding of dots, versions, operations and results.
 *
 * Each wire_get function validates its input and sets `in->failed` if it is malformed, which fails
 * the whole message. Arrays are allocated from `arena`; bytes point into the frame. Pure. */
#pragma once

#include "base/pack.h"
#include "quorum/record/message.h"

/* Read the header of a flat array of groups of `width` items. Return the number of groups. */
uint32_t wire_get_groups(struct unpack *in, uint32_t width);

/* Append a flat array of (actor, counter) pairs. */
void wire_put_dots(struct buf *out, const struct dot *dots, uint32_t count);
/* Read one actor and counter. The counter must be in the valid range. */
struct dot wire_get_dot(struct unpack *in);
/* Read an array of dots, and set `count`. */
const struct dot *wire_get_dots(struct unpack *in, struct arena *arena, uint32_t *count);

/* Append an array of versions. Each is an array of 9 items, or 12 for a TTL update. */
void wire_put_versions(struct buf *out, const struct version *versions, uint32_t count);
/* Read an array of versions, and set `count`. Unknown kinds and flags are malformed. */
const struct version *wire_get_versions(struct unpack *in, struct arena *arena, uint32_t *count);

/* Append a forwarded operation, without its key and stamp. */
void wire_put_op(struct buf *out, const struct op *op);
/* Read a forwarded operation. The key and stamp in `op` are not changed. */
void wire_get_op(struct unpack *in, struct arena *arena, struct op *op);

/* Append the result of a forwarded operation. */
void wire_put_result(struct buf *out, const struct op_result *result);
/* Read the result of a forwarded operation into a zeroed `result`. */
void wire_get_result(struct unpack *in, struct arena *arena, struct op_result *result);
