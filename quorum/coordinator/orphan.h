/* quorum/coordinator/orphan.h - the last step of orphan resolution (vnode/orphan_set.h).
 *
 * An orphan is a dot that a record holds but that is in no replica's dot set, so anti-entropy does
 * not spread it. The operation queries all replicas, and repairs them until they agree. */
#pragma once

#include "quorum/coordinator/operation.h"

/* The `decide` step. If all replicas agree, the key's orphans are added to the local dot set and
 * log. The request then continues as a counter compaction if one is due, or else as a read. */
enum decision orphan_decide(struct coordinator *coordinator, struct request *request,
                            const struct query_result *found);
