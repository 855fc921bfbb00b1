/* quorum/transfer/cursor.h - positions in the keys of a partition, and the ranges after them.
 *
 * A cursor is an encoded key, the end of a slot, or empty for the start of the partition. */
#pragma once

#include "base/bytes.h"
#include "quorum/env/range_scan.h"

struct env;

/* Return a cursor after all keys of `slot` and before those of the next one, in the step's
 * arena. */
struct bytes transfer_slot_cursor(struct env *env, uint32_t slot);
/* Return the first slot of a partition that can have keys after `cursor`. */
uint32_t transfer_next_slot(const struct env *env, uint16_t partition, struct bytes cursor);
/* Return true if `cursor`, which may come from a peer, is empty or lies in the partition. */
bool transfer_cursor_is_valid(const struct env *env, uint16_t partition, struct bytes cursor);
/* Return the keys of a partition after `cursor` and before slot `slot_end`, without limits. The
 * bounds are in the step's arena. */
struct scan_range transfer_range(struct env *env, uint16_t partition, struct bytes cursor,
                                 uint32_t slot_end);
/* Limit a scan to one chunk, to one step of the throttle, to `units_max` keys or kilobytes, and to
 * `bytes_max` bytes. */
void transfer_limit_range(const struct env *env, struct scan_range *range, uint32_t units_max,
                          uint32_t bytes_max);
