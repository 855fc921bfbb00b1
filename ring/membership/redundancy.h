/* ring/membership/redundancy.h - what the loss of one host does to a configuration.
 *
 * A host (ring/host.h) is the unit of failure, because its members share a disk and a service.
 * Pure. */
#pragma once

#include "ring/membership/configuration.h"

/* Return a static message if some acknowledged writes will be stored on one host only, once the
 * partitions have reached their targets. Otherwise return NULL. Only the members and the
 * replication settings are read. */
const char *redundancy_single_copy(const struct configuration *configuration);
/* Return whether some partition has a write quorum on one host now. */
bool redundancy_has_single_copy(const struct configuration *configuration);
/* Return whether a region with one replica is meant to serve clients, whose regional writes are
 * then on one disk. The only such region among three or more is taken to break ties. */
bool redundancy_has_single_regional_copy(const struct region_counts *regions);
/* Return the number of partitions that have no read or no write quorum without the host of the
 * member `name`. */
uint32_t redundancy_count_needing_host(const struct configuration *configuration, const char *name);

/* The quorums that a database has in place of those of the cluster. */
struct redundancy_quorums {
    unsigned r, w;    /* 0 selects the cluster's, or a majority of the region's replicas. */
    bool is_regional; /* Only the replicas in the region of the client's node count. */
};

/* Return the number of partitions for which some other host could not form these quorums without
 * the host of the member `host`. The quorums of the cluster are not examined. For example, with
 * eu=2,us=3,tie=1, a regional quorum in eu needs both replicas there. The only host of the region
 * tie is not needed, because no other host uses the quorums of that region. */
uint32_t redundancy_count_needing_host_for(const struct configuration *configuration,
                                           const struct ring_member *host,
                                           const struct redundancy_quorums *quorums);
