/* tests/bench/instructions/cluster.h - three production node cores in one process.
 *
 * The nodes have default options, in-memory stores, a lossless network and virtual time, so every
 * run executes the same instructions. Callgrind collects only inside node_step(), which excludes
 * this harness and the stores. */
#pragma once

#include "base/bytes.h"

enum { CLUSTER_CLIENTS = 50 };

struct cluster;

/* Bootstrap a cluster and connect CLUSTER_CLIENTS clients to its first node. Abort on failure. */
struct cluster *cluster_new(void);
/* Free the cluster, its nodes and their stores. */
void cluster_free(struct cluster *cluster);
/* Send requests[i] from client i, for all clients at once, and run until all have a reply. Abort
 * unless every reply equals `expected`. */
void cluster_call(struct cluster *cluster, const struct buf *requests, struct bytes expected);
/* Run for `ms` milliseconds of virtual time. */
void cluster_run(struct cluster *cluster, uint64_t ms);
