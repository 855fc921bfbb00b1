/* quorum/transfer/rebuild.h - rebuilds a corrupt vnode from the other replicas. */
#pragma once

#include "base/base.h"

struct transfer;
struct transfers;

/* Begin to rebuild a vnode. The other replicas must have agreed not to rebuild theirs meanwhile
 * (scrub/rebuild_turn.h). */
void rebuild_begin(struct transfers *transfers, uint16_t partition);
/* Discard the unreadable records of a vnode that is being rebuilt, and restart its transfer. */
void rebuild_restart(struct transfers *transfers, uint16_t partition);
/* Advance the push phase. If the phase ends, `transfer` is freed. */
void rebuild_push_step(struct transfers *transfers, struct transfer *transfer);
