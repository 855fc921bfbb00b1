/* quorum/coordinator/query.h - the query phase: collects what R replicas hold of the key.
 *
 * The coordinator counts as one replica. It sends the dots of its own record to R - 1 others, and
 * each responds with the difference. Another replica is queried if one fails or is slow.
 *
 * `replica` is an index into `request->replicas`. The void functions may end the request, apart
 * from query_send. */
#pragma once

#include "quorum/coordinator/operation.h"

/* Start the query phase. If this node alone is a read quorum, the decision follows at once. */
void query_start(struct coordinator *coordinator, struct request *request,
                 const struct local_record *local);
/* Record a read response from member `from`. Late, duplicate and malformed ones are ignored. */
void query_on_response(struct coordinator *coordinator, uint16_t from,
                       const struct message *message);
/* Handle a timer that fires during the query phase, before the deadline: hedge the request. */
void query_on_timer(struct coordinator *coordinator, struct request *request);
/* Record that a replica will not respond, and query another. If none is left, the request fails
 * with `outcome`. */
void query_on_replica_failed(struct coordinator *coordinator, struct request *request,
                             unsigned replica, enum outcome outcome);

/* Return true if a version has expired since the query phase began. Other clients may already have
 * seen it expire, so the request must restart. */
bool expiry_needs_restart(const struct coordinator *coordinator, const struct request *request,
                          const struct object *object);

/* Return true if a causal write must first ask another replica whether the key exists. If no other
 * replica is ready, the partition is marked for verification instead. */
bool notfound_must_query(struct coordinator *coordinator, struct request *request,
                         const struct object *object);
/* Check the responses to that query for versions that the local disk has lost. */
void notfound_on_responses(struct coordinator *coordinator, const struct request *request,
                           const struct object *object);

/* Return true, and mark the request as hedged, if it may send an extra read now. Otherwise the
 * timer is set for another attempt, unless the node is overloaded. */
bool hedging_acquire(struct coordinator *coordinator, struct request *request);
/* Return how long to wait for a response from `member` before hedging: at least 1 ms. The option
 * hedge-ms applies until the member's 95th percentile is known. */
uint64_t hedging_delay_ns(const struct coordinator *coordinator, uint16_t member);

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
