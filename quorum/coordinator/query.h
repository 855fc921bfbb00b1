/* quorum/coordinator/query.h - the query phase: collects what R replicas hold of the key.
 *
 * The coordinator counts as one replica. It sends the dots of its own record to R - 1 others, and
 * each responds with the difference. Another replica is queried if one fails or is slow.
 *
 * `replica` is an index into `request->replicas`. The void functions may end the request, apart
 * from query_send. */
#pragma once

#include "quorum/record/op.h"

struct coordinator;
struct local_record;
struct message;
struct request;

/* Start the query phase. If this node alone is a read quorum, the decision follows at once. */
void query_start(struct coordinator *coordinator, struct request *request,
                 const struct local_record *local);
/* Query further replicas, until each set has R + `extra` that have responded or still can. Return
 * false if fewer than R remain. */
bool query_send_more(struct coordinator *coordinator, struct request *request, unsigned extra);
/* Send a read request to another replica, and discard its earlier response. */
void query_send(struct coordinator *coordinator, struct request *request, unsigned replica);
/* Record a read response from member `from`. Late, duplicate and malformed ones are ignored. */
void query_on_response(struct coordinator *coordinator, uint16_t from,
                       const struct message *message);
/* Return true if the request has all the responses that it needs. */
bool query_is_complete(const struct coordinator *coordinator, const struct request *request);
/* Handle a timer that fires during the query phase, before the deadline: hedge the request. */
void query_on_timer(struct coordinator *coordinator, struct request *request);
/* Record that a replica will not respond, and query another. If none is left, the request fails
 * with `outcome`. */
void query_on_replica_failed(struct coordinator *coordinator, struct request *request,
                             unsigned replica, enum outcome outcome);
/* Fail with `outcome`, because only the replicas in `mask` can respond. A request that has queried
 * more replicas than R continues with R instead. */
void query_fail(struct coordinator *coordinator, struct request *request, enum outcome outcome,
                uint32_t mask);
