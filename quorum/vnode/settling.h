/* quorum/vnode/settling.h - keeps a write with an unknown outcome from undoing later writes.
 *
 * Rules 20 and 21 of model/txn_model.py. A plain write may be stored on one unreachable node for
 * any time. A transaction therefore ranks at most RANK_GAP_MS behind the hybrid clock, which leaves
 * a gap above the version that it read. A plain write in that gap is skipped, and must be neither
 * acknowledged nor read. Every message carries the hybrid clock, so a replica knows that each gap
 * it has seen ends at or below its own horizon: its hybrid clock minus RANK_GAP_MS.
 *
 * Wrong clocks can delay the settling of a write, but never affect serializability. Pure. */
#pragma once

#include "quorum/record/rank.h"

struct env;
struct message;
struct vnodes;

/* Advance the hybrid clock, and return the rank above which a new intent must be. */
struct rank settling_gap_end(struct env *env);
/* Return true if `rank` is that of a plain write below the horizon, which a transaction may have
 * skipped. */
bool settling_is_late(const struct env *env, struct rank rank);
/* Return true if this replica must not acknowledge `write`, a replicated write or a read repair.
 * `object` is the record after the write was applied. */
bool settling_refuses(const struct env *env, const struct message *write,
                      const struct object *object);
/* Return true if `object` has an intent beside a plain write. The intent may have skipped that
 * write, or may still be ordered before it, so the record does not count as holding the write. */
bool settling_is_contested(const struct object *object);
/* Return true if another replica of `partition` may hold writes that are older than a few seconds
 * and unknown here. A delete must then leave a tombstone even if it finds nothing. */
bool settling_needs_tombstone(const struct vnodes *vnodes, uint16_t partition);
