/* quorum/transfer/receive.h - the receiving side of partition transfers. */
#pragma once

#include "base/base.h"

struct message;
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
/* Return when transfer_on_timer must run next. `context` is the struct transfers. */
uint64_t transfer_deadline_ns(const void *context);
/* Update the throttle, serve chunk requests, and advance a few transfers. */
void transfer_on_timer(void *context);
/* Copy a received chunk, and merge it when its turn comes. An unexpected or invalid chunk is
 * ignored. */
void transfer_on_chunk(struct transfers *transfers, uint16_t from, const struct message *chunk);
/* Handle the refusal of a chunk request. The source is skipped for a while. */
void transfer_on_refuse(struct transfers *transfers, uint16_t from, const struct message *refuse);
/* Handle a change in a member's liveness. `fresh` means that the connection is new. */
void transfer_on_member(struct transfers *transfers, uint16_t member, bool live, bool fresh);
/* Wake the scans that wait for the open batch to close. */
void transfer_on_batch_closed(struct transfers *transfers);
/* Wake the transfers that wait for a batch to become durable. */
void transfers_on_durable(struct transfers *transfers);
