/* quorum/vnode/settling.h - keeps a write with an unknown outcome from undoing later writes.
 *
 * A plain write may be stored on one unreachable node for any time. A transaction therefore ranks
 * at most RANK_HORIZON_MS behind the hybrid clock. If the version that it read is older, it skips
 * the ranks in between. A plain write with a skipped rank must be neither acknowledged nor read.
 * Every message carries the hybrid clock, so a replica knows that the transactions that it has seen
 * have skipped no rank above its own horizon: its hybrid clock minus RANK_HORIZON_MS.
 *
 * model/txn_model.py specifies the rank of a new version (rule 3), the refusal of late writes
 * (rule 22) and the age at which a tombstone is collected (rule 24).
 *
 * Wrong clocks can delay the settling of a write, but never affect serializability. Pure. */
#pragma once

#include "quorum/record/rank.h"

struct env;
struct locks;
struct message;
struct vnodes;

/* Return this replica's horizon, as a hybrid timestamp. */
uint64_t settling_horizon(const struct env *env);
/* Return the timestamp below which a tombstone may be collected when the hybrid clock shows `hlc`.
 * Every version for which a replica votes from then on outranks such a tombstone. */
uint64_t settling_collectable(uint64_t hlc);
/* Return the rank above which a transaction must write now. */
struct rank settling_horizon_rank(const struct env *env);
/* Return true if this replica must not acknowledge `write`, a replicated write or a read repair.
 * `object` is the record after the write was applied. */
bool settling_refuses(const struct locks *locks, const struct message *write,
                      const struct object *object);
/* Return true if another replica of `partition` may hold writes that are older than a few seconds
 * and unknown here. A delete must then leave a tombstone even if it finds nothing. */
bool settling_needs_tombstone(const struct vnodes *vnodes, uint16_t partition);
