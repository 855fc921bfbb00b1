/* quorum/transfer/handoff.h - handoff: moves a partition to its new replicas. */
#pragma once

#include "base/base.h"

struct replica_sets;
struct transfer;
struct transfers;

/* Apply a committed configuration to a partition. An older epoch is ignored; the current epoch can
 * only shrink `leaving` and change the fallbacks. All members in `replicas` must exist. */
void handoff_set_replicas(struct transfers *transfers, uint16_t partition,
                          const struct replica_sets *replicas);
/* Begin the vnode's next handoff step (join, drain or cleanup), unless it has a transfer
 * already. */
void handoff_next(struct transfers *transfers, uint16_t partition);
/* Record that a transfer has completed. In a joint epoch, the vnode may then count as joined. */
void handoff_on_transfer_done(struct transfers *transfers, const struct transfer *transfer);
/* Record that the whole copy of a leaving member is merged, and confirm that to the member. */
void handoff_on_drained(struct transfers *transfers, uint16_t partition, uint16_t leaving_member);
/* Repeat the confirmations to the drained members, which may have missed or forgotten them. */
void handoff_confirm_drained(struct transfers *transfers, uint16_t partition);
/* On a leaving member, record a replica's confirmation. The last one starts the cleanup. */
void handoff_on_confirmation(struct transfers *transfers, uint16_t from, uint16_t partition);
