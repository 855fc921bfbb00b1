/* quorum/coordinator/hedging.h - decides when a request may send an extra read to another replica.
 *
 * A read is hedged when a response takes longer than the replica's 95th percentile (Dean and
 * Barroso, "The Tail at Scale", CACM 2013). A budget limits the extra load (env/hedge.h). */
#pragma once

#include "base/base.h"

struct coordinator;
struct request;

/* Add to the budget for a query phase that has just begun. If a hedge is possible, set the
 * request's timer to the time at which the slowest queried replica is overdue. */
void hedging_schedule(struct coordinator *coordinator, struct request *request);
/* Record the response time of member `from`, unless the request has sent later read requests. */
void hedging_on_response(struct coordinator *coordinator, const struct request *request,
                         uint16_t from);
/* Return true, and mark the request as hedged, if it may send an extra read now. Otherwise the
 * timer is set for another attempt, unless the node is overloaded. */
bool hedging_acquire(struct coordinator *coordinator, struct request *request);
/* Return how long to wait for a response from `member` before hedging: at least 1 ms. The option
 * hedge-ms applies until the member's 95th percentile is known. */
uint64_t hedging_delay_ns(const struct coordinator *coordinator, uint16_t member);
/* Return the midpoint between the start of the request and its deadline. */
uint64_t hedging_half_time_ns(const struct request *request);
