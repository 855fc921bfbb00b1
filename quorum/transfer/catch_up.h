/* quorum/transfer/catch_up.h - obtains missed writes that anti-entropy cannot supply.
 *
 * A replica normally pulls the writes that it has missed from the dot log of another replica
 * (anti_entropy/pull.h). If no live replica can supply them in that way, the vnode merges a whole
 * copy instead. It knows from the reports of the other replicas which dots it lacks, and the
 * transfer ends once it has them. There are two kinds:
 *
 * KIND_CATCH_UP: the logs no longer reach back far enough, for example because n3 was down for a
 * week. n3 has lost nothing that it has acknowledged, so it keeps counting toward quorums
 * (model/catch_up_model.py).
 *
 * KIND_SUSPECT_CATCH_UP: the log of another replica lists a write, but that replica's record shows
 * no trace of it. A disk may have lost the write silently, so the vnode counts toward no quorum
 * until the transfer ends. */
#pragma once

#include "base/base.h"
#include "quorum/record/dotset.h"

struct transfer_kind;
struct transfers;

/* The state of a catch-up. Only catch_up.c changes it, and it is stored. */
struct catch_up_state {
    struct dotset wanted_dots; /* The transfer ends when the vnode has all of these. */
};

extern const struct transfer_kind KIND_CATCH_UP, KIND_SUSPECT_CATCH_UP;

/* Begin a catch-up of one of the two kinds above, in place of any other transfer of the vnode. It
 * will obtain all dots that the replicas in the mask `replicas` have reported. */
void catch_up_begin(struct transfers *transfers, uint16_t partition,
                    const struct transfer_kind *kind, uint32_t replicas);
/* Begin a catch-up again that was interrupted. `wanted_dots` is borrowed. */
void catch_up_resume(struct transfers *transfers, uint16_t partition,
                     const struct transfer_kind *kind, const struct dotset *wanted_dots);
