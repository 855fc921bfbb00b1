/* quorum/transfer/receive.h - the receiving side of partition transfers: requests chunks, one at a
 * time. */
#pragma once

#include "base/base.h"

struct message;
struct store_epochs;
struct transfer;
struct transfers;
struct vnode_layer;

/* Initialize the module. All arguments must outlive it. */
void transfers_init(struct transfers *transfers, struct vnode_layer *layer,
                    struct store_epochs *epochs);
void transfers_release(struct transfers *transfers);
/* While paused no vnode is copied from the old owners to the new ones; all else goes on. */
void transfers_set_paused(struct transfers *transfers, bool paused);
/* Partitions are sent or joined here, and the loop comes late to its timers: clients wait. */
bool transfers_delay_clients(const struct transfers *transfers);
/* The deadline and the body of this module's task (env/timers.h). */
uint64_t transfer_deadline_ns(const void *context);
void transfer_on_timer(void *context);
void transfer_on_chunk(struct transfers *transfers, uint16_t from, const struct message *chunk);
void transfer_on_refuse(struct transfers *transfers, uint16_t from, const struct message *refuse);
void transfer_on_member(struct transfers *transfers, uint16_t member, bool live, bool fresh);
/* The batch has just been closed. */
void transfer_on_batch_closed(struct transfers *transfers);
/* Nothing is under way: go on. False: there is nothing to do, or nobody to ask. */
bool transfer_step(struct transfers *transfers, struct transfer *transfer);
/* Our own side cannot be read: give the chunk up, and ask for it again after a while. */
void transfer_retry_later(struct transfers *transfers, struct transfer *transfer);
/* Wake the transfers that wait for a batch to become durable. */
void transfers_on_durable(struct transfers *transfers);
