/* quorum/transfer/estimate.h - estimates the remaining time of this node's incoming transfers, and
 * logs their progress.
 *
 * Work is measured as *cost*, which is about the number of bytes to copy. Each transfer learns the
 * cost of its differing slots from its first comparison (digest.h). A partition that has not been
 * compared, or has not begun to move, counts as an average one. A second source is expected to
 * differ by as much as the second sources of other partitions did.
 *
 * The estimate divides the remaining cost by the recent rate, so it holds for partitions of any
 * size and follows changes in the load. If the end is far away, the rate is measured over a longer
 * time, which evens out the oscillation of the throttle. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct transfer;
struct transfers;

/* The cost that had been merged at some time. */
struct rate_sample {
    uint64_t at_ns, cost;
};

/* What has been measured since this node last had nothing to receive. */
struct transfer_measures {
    uint64_t cost;                   /* Of all keys merged so far. */
    uint64_t progress_ns;            /* When a transfer last advanced. 0: there is none. */
    struct rate_sample older, newer; /* The rate is measured from `older`. */
    uint64_t first_cost;             /* What the first comparisons have found to differ, ... */
    uint32_t first_count;            /* ... and their number. */
    uint64_t later_cost;             /* What differed from further sources, ... */
    uint64_t later_base;             /* ... and from the first sources of the same partitions. */
};

/* The progress of all incoming transfers. Only estimate.c writes this struct. */
struct transfer_report {
    uint64_t began_ns; /* 0: no vnode is catching up. */
    uint64_t logged_ns;
    uint64_t bytes_before, keys_before; /* The statistics when the measures began. */
    struct transfer_measures measures;
    uint32_t expected_count; /* The partitions that will move here, and have not begun to. */
    uint64_t updated_ns;     /* When `eta_s` was computed. */
    uint32_t eta_s;
};

/* Record that `count` partitions will move to this node besides those that are moving. */
void estimate_expect(struct transfers *transfers, uint32_t count);
/* Record that one of those partitions has begun to move. */
void estimate_on_join(struct transfers *transfers);
/* Record that a comparison has found slots of this `cost` to differ. The transfer must still hold
 * the result of the previous comparison. */
void estimate_on_comparison(struct transfers *transfers, struct transfer *transfer, uint64_t cost);
/* Record that a transfer has advanced. `cost` is that of the merged keys, and may be 0. */
void estimate_on_progress(struct transfers *transfers, uint64_t cost);
/* Return true if estimate_update must be called although there may be no transfer. */
bool estimate_is_active(const struct transfers *transfers);
/* Recompute the estimate if it is due, and log the progress. */
void estimate_update(struct transfers *transfers);
/* Return the seconds until all incoming transfers have ended, including the expected ones, rounded
 * up: 0 if there is none, or ETA_UNKNOWN if they are not advancing. */
uint32_t estimate_seconds(const struct transfers *transfers);
