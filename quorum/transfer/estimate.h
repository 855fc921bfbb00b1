/* quorum/transfer/estimate.h - estimates the remaining time of this node's incoming transfers, and
 * logs their progress.
 *
 * Each transfer learns the cost of its differing slots from its first comparison (digest.h). The
 * estimate divides the remaining cost by the rate of the last 5 to 10 seconds, so it holds for
 * partitions of any size and follows changes in the load. */
#pragma once

#include <stdint.h>

struct transfers;

/* The cost that had been merged at some time. */
struct rate_sample {
    uint64_t at_ns, cost;
};

/* The progress of all incoming transfers. Only estimate.c writes this struct. */
struct transfer_report {
    uint64_t began_ns; /* 0: no vnode is catching up. */
    uint64_t logged_ns;
    uint64_t bytes_before, keys_before; /* The statistics at `began_ns`. */
    uint64_t cost;                      /* Of all keys merged so far. */
    uint64_t progress_ns;               /* When a transfer last advanced. */
    struct rate_sample older, newer;    /* The rate is measured from `older`. */
    uint64_t updated_ns;                /* When `eta_s` was computed. */
    uint32_t eta_s;
};

/* Record that a transfer has advanced. `cost` is that of the merged keys, and may be 0. */
void estimate_on_progress(struct transfers *transfers, uint64_t cost);
/* Recompute the estimate if it is due, and log when catch-ups begin, continue and end. */
void estimate_update(struct transfers *transfers);
/* Return the seconds until all incoming transfers have ended, rounded up: 0 if there is none, or
 * ETA_UNKNOWN if they are not advancing. */
uint32_t estimate_seconds(const struct transfers *transfers);
