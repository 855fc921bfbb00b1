/* quorum/transfer/cleanup.h - deletes a partition of which this node is no longer a replica. */
#pragma once

#include "base/base.h"

struct transfer;
struct transfers;

/* Begin to delete a partition. The replicas must hold all writes that were applied here, or have
 * stopped waiting for them. */
void cleanup_begin(struct transfers *transfers, uint16_t index);
/* Return true unless a scan is in flight or has just failed. */
bool cleanup_is_due(const struct transfers *transfers, const struct transfer *transfer);
/* Scan the next keys and then delete them. No batch may be open. The cleanup ends in the callback
 * of its last scan. */
void cleanup_scan(struct transfers *transfers, struct transfer *transfer);
