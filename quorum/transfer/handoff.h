/* quorum/transfer/handoff.h - moves a partition to its new replicas while it serves requests.
 *
 * model/move_model.py is the specification. (Hinted handoff is another mechanism: hints/hints.h.)
 *
 *   joint epoch  a new replica     TRANSFER_JOINING: merges the copies of enough old replicas
 *   next epoch   every replica     TRANSFER_DRAINING: merges the copy of each leaving member
 *                a leaving member  keeps its copy until all replicas confirm, then
 *                                  TRANSFER_DROPPING: the cleanup
 *
 * Joining and draining vnodes answer reads and acknowledge writes. That is safe because the old
 * replicas still form quorums in a joint epoch, and because merging is idempotent. An epoch is
 * durable with the batch that is open when it is applied, and so before any response given under
 * it. */
#pragma once

#include "quorum/record/replicas.h"

struct transfer;
struct transfers;

/* Apply a committed configuration to a partition. An older epoch is ignored; the current epoch can
 * only shrink `leaving` and change the fallbacks. All members in `replicas` must exist. */
void handoff_set_replicas(struct transfers *transfers, uint16_t partition,
                          const struct replica_sets *replicas);
/* See keyspace_correct_initial_replicas. */
void handoff_correct_initial_replicas(struct transfers *transfers, uint16_t partition,
                                      const struct replica_sets *replicas);
/* Begin the vnode's next handoff step (join, drain or cleanup), unless it has a transfer
 * already. */
void handoff_next(struct transfers *transfers, uint16_t partition);
/* Repeat the confirmations to the drained members, which may have missed or forgotten them. */
void handoff_confirm_drained(struct transfers *transfers, uint16_t partition);
/* On a leaving member, record a replica's confirmation. The last one starts the cleanup. */
void handoff_on_confirmation(struct transfers *transfers, uint16_t from, uint16_t partition);
/* Record that the whole copy of a leaving member is merged, and confirm that to the member. */
void handoff_on_drained(struct transfers *transfers, uint16_t partition, uint16_t leaving_member);
/* Record what a completed transfer, other than a cleanup, means for the handoff of its vnode. */
void handoff_on_transfer_done(struct transfers *transfers, const struct transfer *transfer);
/* Rule 13 of model/txn_model.py. Return true if the vnode answers for the voters of earlier
 * attempts once the transfer ends. In all other cases, this node has been a voter itself and has
 * its log. */
bool handoff_succeeds_voters(const struct transfers *transfers, const struct transfer *transfer);
