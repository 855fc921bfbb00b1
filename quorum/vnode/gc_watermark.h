/* quorum/vnode/gc_watermark.h - the highest rank that tombstone GC has removed from a vnode.
 *
 * Rule 3 of model/txn_model.py. A transaction creates a key directly above the watermark. That rank
 * is above every tombstone that other replicas may still hold, and below every plain write that has
 * not arrived yet. The watermark is stored in the meta family, under "w" and the partition. */
#pragma once

#include "base/err.h"
#include "quorum/record/rank.h"

struct vnodes;

/* Return the watermark of a partition, which is at least RANK_BOTTOM. */
struct rank gc_watermark_of(const struct vnodes *vnodes, uint16_t partition);
/* Raise the watermark to at least `rank`, and write it into the open batch. */
void gc_watermark_raise(struct vnodes *vnodes, uint16_t partition, struct rank rank);
/* Raise the watermark over the versions of `key` that tombstone GC has removed from `before`,
 * and notify the observers. */
void gc_watermark_on_collected(struct vnodes *vnodes, struct bytes key, const struct object *before,
                               const struct object *after);
/* Restore a stored watermark. Return ERR_MALFORMED if the partition or the value is invalid. */
MUST_CHECK enum err gc_watermark_recover(struct vnodes *vnodes, uint16_t partition,
                                         struct bytes value);
