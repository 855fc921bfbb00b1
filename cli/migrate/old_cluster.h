/* cli/migrate/old_cluster.h - the data directories of a stopped cluster of format 2 or 5.
 *
 * A stopped disk is like a member's snapshot, so the directories become the sources of a cluster
 * snapshot (keyspace/snapshot/sources.h). They all get the replica sets of the latest configuration
 * that any of them has, which the nodes would learn after a start. */
#pragma once

#include "cli/migrate/old_configuration.h"
#include "keyspace/snapshot/sources.h"

struct old_cluster_options {
    char *const *directories; /* Borrowed. */
    unsigned count;
    struct old_quorum quorum;
    bool salvages; /* A partition without a quorum is read from the copies that remain. */
};

struct old_cluster {
    struct old_node *nodes; /* By source. */
    unsigned count;
    struct snapshot_sources sources; /* Its time is that of the stop. */
    bool salvages;
    bool *is_salvaged; /* By partition: it has no quorum. */
    uint32_t salvaged_count;
};

/* Open the directories. Return false after printing an error if one cannot be used, if they are not
 * of distinct nodes of one cluster, or if a partition has no quorum. In either case,
 * old_cluster_release must follow. */
MUST_CHECK bool old_cluster_init(struct old_cluster *cluster,
                                 const struct old_cluster_options *options);
/* Make any one of the replicas that remain a quorum of a partition, even if it is rebuilding. */
void old_cluster_salvage(struct old_cluster *cluster, uint32_t partition);
/* Close the directories. */
void old_cluster_release(struct old_cluster *cluster);
