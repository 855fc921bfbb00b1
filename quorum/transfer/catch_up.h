/* quorum/transfer/catch_up.h - begins the catch-up of a vnode, and returns a vnode to service.
 *
 * In TRANSFER_TRUNCATED the vnode has lost nothing that it acknowledged, and keeps counting toward
 * quorums (model/catch_up_model.py). In the other states it counts toward none.
 *
 *   state               entered when                              ends when
 *   TRANSFER_TRUNCATED  no live replica's log has a missed write  the missing dots have arrived
 *   TRANSFER_SUSPECT    a replica shows no trace of such a write  the missing dots have arrived
 *   TRANSFER_DATA_LOSS  the node may have lost data               enough replicas are merged
 *   TRANSFER_CORRUPT    a record is corrupt or missing            enough replicas are merged */
#pragma once

#include "base/base.h"
#include "quorum/record/transfer_reason.h"

struct transfers;

/* Begin to catch up by partition transfer, because anti-entropy cannot supply the missed writes.
 * `reason` is TRANSFER_TRUNCATED or TRANSFER_SUSPECT. The transfer ends once the vnode has all dots
 * that the replicas in the bit mask `replicas` reported. */
void catchup_begin(struct transfers *transfers, uint16_t index, enum transfer_reason reason,
                   uint32_t replicas);
/* End and free the transfer of a vnode, which must have one, whatever its reason. Then begin the
 * next step of the vnode's handoff, if any. */
void catchup_end(struct transfers *transfers, uint16_t partition);
