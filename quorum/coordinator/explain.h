/* quorum/coordinator/explain.h - RF.EXPLAIN: reports what each replica holds of a key. */
#pragma once

#include "quorum/coordinator/operation.h"

/* The `decide` step: put each replica's versions, without values, in the result. Nothing is merged
 * or repaired. */
enum decision explain_decide(struct coordinator *coordinator, struct request *request,
                             const struct query_result *found);
