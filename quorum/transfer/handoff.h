/* quorum/transfer/handoff.h - handoff: moves a partition to its new replicas. */
#pragma once

#include "base/base.h"

struct replica_sets;
struct transfer;
struct transfers;

/* Obey a chosen configuration. An older epoch than the one obeyed changes nothing; the same epoch
 * changes only `leaving`, which shrinks, and the fallbacks. After a start the quorum remembers the
 * last epoch it obeyed: call it again with what is known, in any order. The members exist. */
void handoff_set_replicas(struct transfers *transfers, uint16_t partition,
                          const struct replica_sets *replicas);
/* Begin what this vnode has to do next for the change of its owners, if nothing is under way. */
void handoff_next(struct transfers *transfers, uint16_t partition);
/* All that `transfer` was begun for is joined. */
void handoff_on_transfer_done(struct transfers *transfers, const struct transfer *transfer);
/* This leaver's full state is here. */
void handoff_on_drained(struct transfers *transfers, uint16_t partition, uint16_t leaving_member);
/* Tell it so, from time to time: it may have been away. */
void handoff_confirm_drained(struct transfers *transfers, uint16_t partition);
/* An owner says that. */
void handoff_on_confirmation(struct transfers *transfers, uint16_t from, uint16_t partition);
