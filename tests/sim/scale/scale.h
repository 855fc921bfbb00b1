/* tests/sim/scale/scale.h - what the scale and the churn test share. */
#pragma once

#include "base/time_units.h"
#include "ring/placement/place.h"
#include "tests/lib/harnesses/cluster.h"
#include "tests/lib/harnesses/resp_client.h"

#include <time.h>

/* Return the time of one of the machine's clocks, in nanoseconds. */
static inline uint64_t clock_ns(clockid_t clock)
{
    struct timespec now;

    clock_gettime(clock, &now);
    return (uint64_t)now.tv_sec * NS_PER_SECOND + (uint64_t)now.tv_nsec;
}

/* Create a cluster whose first `members_count` hosts are members. No process runs yet. */
static inline void scale_init(struct cluster *cluster, unsigned hosts_count, unsigned members_count)
{
    cluster_init(cluster, hosts_count);
    cluster_set_members(cluster, members_count);
    cluster->now_ns = cluster->stats_ns = NS_PER_SECOND;
}

/* Compute later first tables as if only `count` members had founded the cluster, and the others had
 * joined one by one. */
void scale_set_founders(unsigned count);
