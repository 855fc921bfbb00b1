/* quorum/transfer/receive.h - the receiving side of partition transfers. */
#pragma once

#include "base/base.h"

struct store_epochs;
struct transfers;
struct vnode_layer;

/* Initialize the module. All arguments must outlive it. */
void transfers_init(struct transfers *transfers, struct vnode_layer *layer,
                    struct store_epochs *epochs);
/* Free all transfers and send jobs. The durable records stay. */
void transfers_release(struct transfers *transfers);
/* Pause or resume the transfers from old to new replicas. Other transfers continue. */
void transfers_set_paused(struct transfers *transfers, bool paused);
/* Handle a change in a member's liveness. `fresh` means that the connection is new. */
void transfer_on_member(struct transfers *transfers, uint16_t member, bool live, bool fresh);
/* Wake the scans that wait for the open batch to close. */
void transfer_on_batch_closed(struct transfers *transfers);
/* Wake the transfers that wait for a batch to become durable. */
void transfers_on_durable(struct transfers *transfers);
