/* quorum/coordinator/flush.h - FLUSHDB and FLUSHALL: writes the range tombstone of one partition.
 *
 * The range tombstone is the value of a reserved key. It holds the dot set of the writes that it
 * deletes (vnode/range_tombstone.h). */
#pragma once

#include "quorum/coordinator/operation.h"

/* The `decide` step. Nothing is written if W replicas agree that there is nothing to delete. */
enum decision flush_decide(struct coordinator *coordinator, struct request *request,
                           const struct query_result *found);
/* The `build` step: a range tombstone that covers every write known to a queried replica. */
struct new_version flush_build(struct coordinator *coordinator, struct request *request,
                               const struct query_result *found);
