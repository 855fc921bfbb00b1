/* quorum/coordinator/causal.h - RF.GET, RF.SET and RF.DEL: siblings and causal contexts.
 *
 * Dynamo, section 4.4: a read returns all concurrent versions with a context, and a write replaces
 * exactly the versions in its context. A causal write therefore needs no query phase. */
#pragma once

#include "quorum/coordinator/operation.h"

/* The `decide` step of RF.GET: put the live siblings, newest first, and the context in the result.
 */
enum decision causal_decide_get(struct coordinator *coordinator, struct request *request,
                                const struct query_result *found);
/* Return true if an RF.SET would leave more siblings, or more bytes, than a key may have. */
bool causal_exceeds_sibling_limit(const struct coordinator *coordinator,
                                  const struct request *request, const struct object *local);
/* The `build` step of RF.SET and RF.DEL: a version that replaces the dots in the context. */
struct new_version causal_build(struct coordinator *coordinator, struct request *request,
                                const struct query_result *found);
/* The `amend` step of RF.SET and RF.DEL: list the remaining siblings, so that a replica can detect
 * that it has lost one (notfound.h). */
void causal_amend(struct coordinator *coordinator, struct request *request,
                  const struct query_result *found, struct object *updated);
