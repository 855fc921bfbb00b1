/* quorum/transfer/transfers.h - advances all transfers into this node's vnodes.
 *
 * A timer gives every transfer a step. In its step, a transfer continues with the response that it
 * has received, or sends its next request, or ends because it has enough (finish.h). Limits on how
 * many transfers compare or copy at once, and the throttle for background work, keep the node
 * responsive for clients.
 *
 * This module also connects the receiver of each transfer (receiver.h) with its sources (sources.h)
 * and its row (kind.h). It owns struct transfers, except for `sender` (send.h), `report`
 * (estimate.h) and `rebuild_epoch` (data_loss.h). The sending side uses the same timer. */
#pragma once

#include "quorum/transfer/transfer.h"

/* Initialize the module. All arguments must outlive it. */
void transfers_init(struct transfers *transfers, struct vnode_layer *layer,
                    struct store_epochs *epochs, struct voter_hooks votes);
/* Free all transfers and send jobs. The durable records stay. */
void transfers_release(struct transfers *transfers);
/* Handle a MESSAGE_CHUNK_REQUEST. It either asks for a part of this node's copy (send.h), or
 * confirms that its sender has drained that copy (handoff.h). */
void transfers_on_chunk_request(struct transfers *transfers, uint16_t from,
                                const struct message *request);
/* Pause or resume the joins and drains. Other transfers continue. */
void transfers_set_paused(struct transfers *transfers, bool paused);
/* Handle a change in a member's liveness. `fresh` means that the connection is new. */
void transfer_on_member(struct transfers *transfers, uint16_t member, bool live, bool fresh);
/* Wake the transfers that wait for a batch to become durable. */
void transfers_on_durable(struct transfers *transfers);
