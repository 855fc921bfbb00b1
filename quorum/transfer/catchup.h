/* quorum/transfer/catchup.h - begins and ends the catch-up of a vnode. */
#pragma once

#include "quorum/record/sync_reason.h"

struct transfers;

/* End the transfer of a vnode, which must have one, and begin the next step of its handoff, if
 * any. */
void catchup_end(struct transfers *transfers, uint16_t partition);
/* Adapt a vnode's transfer to new replicas: restart it if this replica still needs it, and
 * otherwise cancel it. A cleanup continues. */
void catchup_on_replicas(struct transfers *transfers, uint16_t index);
/* Begin the push phase of a rebuild (rebuild.c). The phase is not durable: a restart returns the
 * vnode to its previous state. */
void catchup_begin_push(struct transfers *transfers, uint16_t partition);
/* Cancel the push phase, and return the vnode to its previous state. */
void catchup_cancel_push(struct transfers *transfers, uint16_t partition);
/* Begin to catch up by partition transfer, because anti-entropy cannot supply the missed writes.
 * `reason` is SYNC_TRUNCATED or SYNC_SUSPECT. The transfer ends once the vnode has all dots that
 * the replicas in the bit mask `replicas` reported. */
void catchup_begin(struct transfers *transfers, uint16_t index, enum sync_reason reason,
                   uint32_t replicas);
