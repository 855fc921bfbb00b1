/* quorum/transfer/cleanup.h - deletes a partition of which this node is no longer a replica. */
#pragma once

#include "base/base.h"

struct transfer;
struct transfers;

/* All that was applied here is held by the owners, or given up: delete it. */
void cleanup_begin(struct transfers *transfers, uint16_t index);
/* Delete the next keys. Return true while there is something to do. */
bool cleanup_step(struct transfers *transfers, struct transfer *transfer);
