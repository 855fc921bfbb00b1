/* quorum/transfer/handoff.h - moves a partition to its new replicas while it serves requests.
 *
 * A move takes two epochs, and has three steps. model/move_model.py is the specification, and
 * transfer.h follows one move through the files. (Hinted handoff is another mechanism: see
 * hints/hints.h.)
 *
 *   epoch   who                step
 *   joint   each new replica   joins: it merges the copies of enough old replicas
 *   next    every replica      drains: it merges the copy of each leaving member, which is a
 *                              former replica that may hold a write that reached nobody else
 *   next    a leaving member   cleans up (cleanup.h), once all replicas have drained it
 *
 * A vnode that joins or drains answers reads and acknowledges writes, although it may lack data.
 * For a join, that is safe because every request of a joint epoch also needs a quorum of the old
 * replicas. A drain begins after the joins, so every quorum already has all acknowledged writes. In
 * both cases, a version may arrive twice, and the second merge changes nothing.
 *
 * A new epoch is written to the batch that is open when the node learns of it. It is therefore
 * durable before any response is sent under it. */
#pragma once

#include "quorum/record/replicas.h"

struct transfer;
struct transfer_kind;
struct transfers;

extern const struct transfer_kind KIND_JOIN, KIND_DRAIN;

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
/* If the configuration shows that this node has joined the partition, but the store is older than
 * that join, rebuild the vnode as after a data loss, and return true. The vnode must just have
 * become a replica, or have dropped its records. A cleanup is replaced, so its drop must have
 * ended: it would otherwise delete what the rebuild stores. */
bool handoff_rebuild_lost_join(struct transfers *transfers, uint16_t partition);
/* Repeat the confirmations to the drained members, which may have missed or forgotten them. */
void handoff_confirm_drained(struct transfers *transfers, uint16_t partition);
/* On a leaving member, record a replica's confirmation. The last one starts the cleanup. */
void handoff_on_confirmation(struct transfers *transfers, uint16_t from, uint16_t partition);
/* Return true if the partition of a transfer is in a joint epoch. A transfer that merges enough old
 * replicas then completes the vnode's join, whatever its own reason is. */
bool handoff_is_in_joint_epoch(const struct transfer *transfer);
