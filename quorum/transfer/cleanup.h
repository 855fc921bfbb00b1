/* quorum/transfer/cleanup.h - deletes a partition of which this node is no longer a replica. */
#pragma once

#include "base/base.h"

struct transfer;
struct transfers;

/* Begin to delete a partition. The replicas must hold all writes that were applied here, or have
 * stopped waiting for them. */
void cleanup_begin(struct transfers *transfers, uint16_t index);
/* Delete the next keys, as far as the throttle allows. Always return true: the cleanup ends in the
 * callback of its last scan. */
bool cleanup_step(struct transfers *transfers, struct transfer *transfer);
