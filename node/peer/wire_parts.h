/* node/peer/wire_parts.h - what several fields of a data message are made of: dots, versions,
 * operations and their results, as msgpack.
 *
 * wire_get_* checks the shape of all that it reads; a wrong one sets `in->failed`, which fails the
 * whole message. Arrays are from `arena`, bytes from the frame. */
#pragma once

#include "base/pack.h"
#include "quorum/record/message.h"

/* The number of groups of `width` items in the array that begins here. */
uint32_t wire_get_groups(struct unpack *in, uint32_t width);

void wire_put_dots(struct buf *out, const struct dot *dots, uint32_t count);
struct dot wire_get_dot(struct unpack *in);
const struct dot *wire_get_dots(struct unpack *in, struct arena *arena, uint32_t *count);

void wire_put_versions(struct buf *out, const struct version *versions, uint32_t count);
const struct version *wire_get_versions(struct unpack *in, struct arena *arena, uint32_t *count);

void wire_put_op(struct buf *out, const struct op *op);
void wire_get_op(struct unpack *in, struct arena *arena, struct op *op);

void wire_put_result(struct buf *out, const struct op_result *result);
void wire_get_result(struct unpack *in, struct arena *arena, struct op_result *result);
