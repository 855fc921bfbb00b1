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
