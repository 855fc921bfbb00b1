/* quorum/coordinator/read_repair.h - read repair: writes the merged versions back to the replicas.
 *
 * This is the write-back of the ABD algorithm. It creates no version and issues no dot. */
#pragma once

#include "quorum/coordinator/operation.h"

/* Repair the local record, and send the repair to the other replicas once it is durable. A
 * linearizable read then waits for W acknowledgements. The request may have ended on return. Return
 * false, and send nothing, if this replica refuses the repair (vnode/settling.h). */
MUST_CHECK bool read_repair_start(struct coordinator *coordinator, struct request *request,
                                  const struct query_result *found);
