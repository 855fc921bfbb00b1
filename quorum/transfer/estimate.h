/* quorum/transfer/estimate.h - estimates the remaining time of this node's incoming transfers, and
 * logs their progress.
 *
 * Each transfer learns the cost of its differing slots from its first comparison (digest.h). The
 * estimate divides the remaining cost by the rate of the last 5 to 10 seconds, so it holds for
 * partitions of any size and follows changes in the load. */
#pragma once

#include <stdint.h>

struct transfers;

/* Record that a transfer has advanced. `cost` is that of the merged keys, and may be 0. */
void estimate_on_progress(struct transfers *transfers, uint64_t cost);
/* Recompute the estimate if it is due, and log when catch-ups begin, continue and end. */
void estimate_update(struct transfers *transfers);
/* Return the seconds until all incoming transfers have ended, rounded up: 0 if there is none, or
 * ETA_UNKNOWN if they are not advancing. */
uint32_t estimate_seconds(const struct transfers *transfers);
