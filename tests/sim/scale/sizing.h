/* tests/sim/scale/sizing.h - measures what one node costs in a cluster of a given size.
 *
 * All nodes run, with default options, and bootstrap together. The figures are those of the first
 * node, which is also a voter. They cover the core alone: no RocksDB, sockets or system calls.
 *
 * A full mesh of 1,000 nodes has half a million connections. The run therefore opens only those
 * that can affect the first node: those of the voters, those between replicas of a common
 * partition, and those of a node that joins at the end. All other dials stay unanswered. Gossip
 * datagrams reach every node. A run of 1,000 nodes needs about 12 GB of memory with 1,024
 * partitions, and 2 GB more for each further 1,024. */
#pragma once

#include "base/base.h"

struct sizing_options {
    unsigned nodes, partitions;
    bool full_mesh;       /* Open all connections. */
    uint64_t deadline_ns; /* The run fails at this CLOCK_MONOTONIC time. */
    bool verbose;
};

/* Print the progress and the figures. Return false, after printing why, if the cluster does not
 * form or grow, a request fails, an idle member appears to be down, or the time is up. */
bool sizing_run(const struct sizing_options *options);
