/* tests/sim/scale/sizing.h - measures what one node costs in a cluster of a given size.
 *
 * All nodes run, with default options, and bootstrap together. The run measures an idle voter, and
 * then each feature of load.h. With all of them in use, a host joins, a member dies, and then its
 * rack. The figures cover the core alone: no RocksDB, sockets or system calls.
 *
 * A full mesh of 1,000 nodes has half a million connections. Only the voters, the replicas of the
 * script and the joining host therefore have all theirs, and only they are timed. The other members
 * reach those, a few neighbours and the replicas of their own partitions. All other dials stay
 * unanswered. Gossip datagrams reach every node. A run of 1,000 nodes needs nearly 10 GB of memory
 * with 1,024 partitions, and 2 GB more for each further 1,024. */
#pragma once

#include "base/base.h"

#include <stdio.h>

enum { SIZING_JOINERS = 2 }; /* The members of the host that joins. */

struct sizing_options {
    unsigned nodes, partitions;
    bool full_mesh;       /* Open all connections. */
    uint64_t deadline_ns; /* The run fails at this CLOCK_MONOTONIC time. */
    bool verbose;
    FILE *recording; /* Receives the events of the observed node (recording.h), unless NULL. */
};

/* Print the progress and the figures. Return false, after printing why, if the cluster does not
 * form or grow, a request fails, an idle member appears to be down, or the time is up. */
bool sizing_run(const struct sizing_options *options);
