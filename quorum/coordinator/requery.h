/* quorum/coordinator/requery.h - returns to the query phase when the responses allow no decision.
 *
 * Each function takes a request in state REQUEST_DECIDING. It returns true if it has taken over the
 * request, which may then have ended. */
#pragma once

#include "quorum/coordinator/operation.h"

/* Query other replicas in place of those that may have silently lost a version. If the local record
 * is the untrusted one, another replica coordinates. */
bool requery_untrusted(struct coordinator *coordinator, struct request *request,
                       const struct query_result *found);
/* Query again the replicas that have not reported on a dot that another response revealed. */
bool requery_incomplete(struct coordinator *coordinator, struct request *request,
                        const struct merged *merged);
/* Query other replicas in place of those that differ from `local`, so that no read repair is
 * needed. Return false if the remaining replicas are too few, or if none differs and no more are
 * needed. */
bool requery_without_differing(struct coordinator *coordinator, struct request *request,
                               const struct object *local);
