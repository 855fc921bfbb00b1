/* quorum/transfer/transfers.h - advances and ends all transfers into this node's vnodes.
 *
 * Each step of the timer lets the idle transfers send their next request, within limits on how many
 * copy, compare or delete at once, and within the share of background work. transfer.h lists the
 * modules that begin transfers. This module owns struct transfers, except for `sender` (send.h),
 * `report` (estimate.h) and `rebuild_epoch` (data_loss.h). The sender shares the timer. */
#pragma once

#include "quorum/transfer/transfer.h"

/* Initialize the module. All arguments must outlive it. */
void transfers_init(struct transfers *transfers, struct vnode_layer *layer,
                    struct store_epochs *epochs, struct voter_hooks votes);
/* Free all transfers and send jobs. The durable records stay. */
void transfers_release(struct transfers *transfers);
/* Pause or resume the transfers from old to new replicas. Other transfers continue. */
void transfers_set_paused(struct transfers *transfers, bool paused);
/* Handle a change in a member's liveness. `fresh` means that the connection is new. */
void transfer_on_member(struct transfers *transfers, uint16_t member, bool live, bool fresh);
/* Wake the transfers that wait for a batch to become durable. */
void transfers_on_durable(struct transfers *transfers);
