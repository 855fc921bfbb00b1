/* quorum/transfer/catchup.h - begins and ends the catch-up of a vnode. */
#pragma once

#include "base/base.h"

struct transfers;

/* End the transfer of a vnode, and begin the next step of its handoff, if there is one. */
void catchup_end(struct transfers *transfers, uint16_t partition);
/* Other owners: begin anew what still has to be done, and forget the rest. */
void catchup_on_replicas(struct transfers *transfers, uint16_t index);
/* A copy that is to be healed: first the others take what only it has. Not durable: after a crash
 * it is READY as it was. */
void catchup_begin_push(struct transfers *transfers, uint16_t partition);
/* It is not healed now, and is again what it was. */
void catchup_cancel_push(struct transfers *transfers, uint16_t partition);
/* Begin to catch up by partition transfer, because no log has the missed writes any more. The
 * transfer ends once the vnode has all dots that the replicas in the bit mask `replicas` reported.
 */
void catchup_begin(struct transfers *transfers, uint16_t index, uint32_t replicas);
