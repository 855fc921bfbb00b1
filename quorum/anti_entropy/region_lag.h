/* quorum/anti_entropy/region_lag.h - measures how far the other regions are behind this node.
 *
 * A region confirms a write when one of its replicas reports the write's dot. Dots have no times,
 * so each vnode keeps a mark for each replica in another region: a copy of its own dot set, and
 * when that was taken. Once the replica's report covers the mark, the replica has all earlier
 * writes, and a new mark is taken. Reports are seconds apart, so while they confirm each mark in
 * time, the age is the round trip of the connection instead. No work is done per write. Pure. */
#pragma once

#include "base/base.h"

struct lag_marks;
struct vnodes;

struct region_lag {
    const struct vnodes *vnodes;
    struct lag_marks **by_partition; /* NULL for a partition that has not been updated. Owned. */
};

/* The writes of other regions in this node's partitions that a region has yet to confirm. */
struct unconfirmed {
    uint64_t writes;
    uint64_t age_ms; /* Of the oldest that has not arrived there; at most the process's age. */
};

/* Initialize without marks. `vnodes` must outlive the module. */
void region_lag_init(struct region_lag *lag, const struct vnodes *vnodes);
/* Free all marks. */
void region_lag_release(struct region_lag *lag);
/* Discard the marks of a partition that has new replicas. */
void region_lag_on_replicas(struct region_lag *lag, uint16_t partition);
/* Compare the marks of a local partition with the latest reports. Each round calls this. */
void region_lag_update(struct region_lag *lag, uint16_t partition);
/* Return what the region of `member` has yet to confirm: in each partition, what the replica that
 * is least behind lacks. It is nothing for this node's region. The cost is proportional to the
 * number of partitions. */
struct unconfirmed region_lag_of(const struct region_lag *lag, uint16_t member);
