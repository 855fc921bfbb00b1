/* quorum/coordinator/query.h - the query phase: collects what R replicas hold of the key.
 *
 * The coordinator counts as one replica. This module chooses the size of the quorum, and the round
 * (round/round.h) chooses and asks the other replicas. */
#pragma once

#include "quorum/coordinator/operation.h"

/* Start the query phase. If this node alone is a read quorum, the decision follows at once. The
 * request may have ended on return. */
void query_start(struct coordinator *coordinator, struct request *request,
                 const struct local_record *local);
/* Query other replicas in place of those that differ from `local`, so that no read repair is
 * needed. The request may then have ended. Return false if the remaining replicas are too few, or
 * if none differs and no more are needed. */
bool query_without_differing(struct coordinator *coordinator, struct request *request,
                             const struct object *local);
/* Return true if a version has expired during the request's first query round. Other clients may
 * already have seen it expire, so the request must restart. This happens at most once. */
bool expiry_needs_restart(const struct coordinator *coordinator, struct request *request,
                          const struct object *object);
/* Return true if a causal write must first ask another replica for the key's siblings. If the key
 * is missing and no other replica is ready, the partition is marked for verification instead. */
bool notfound_must_query(struct coordinator *coordinator, struct request *request,
                         const struct local_record *local);
/* Check the responses to that query for versions that the local disk has lost. */
void notfound_on_responses(struct coordinator *coordinator, const struct request *request,
                           const struct object *object);
/* Before query_start, return true if the request has to wait for local locks of its key, or has
 * failed with OUTCOME_BLOCKED because that would be futile. It loads its record again afterwards.
 */
bool query_meets_locks(struct coordinator *coordinator, struct request *request);
