/* quorum/vnode/watermark.h - the GC watermark: the highest timestamp that may have been removed
 * from a vnode.
 *
 * A write whose timestamp was chosen in advance (coordinator/write_at.c) must check it. */
#pragma once

#include "base/bytes.h"

struct object;
struct version;
struct vnodes;

/* Raise the watermark if the change from `before` to `now` removed the version that hid the
 * most. */
void watermark_on_change(struct vnodes *vnodes, struct bytes key, const struct object *before,
                         const struct object *now);
/* Raise the watermark to the hybrid clock, because it is unknown what the vnode has removed: it is
 * a new replica, or has lost a record. */
void watermark_raise(struct vnodes *vnodes, uint16_t partition);
/* Return true if `version` has a timestamp of at least `stamp` and hides older versions. Siblings
 * and counters hide nothing. */
bool version_hides(const struct version *version, uint64_t stamp);
/* Return the highest timestamp of the versions that hide others, or 0. */
uint64_t object_top_timestamp(const struct object *object);
