/* quorum/coordinator/hedging.h - when a request may send one more read, because a replica is slow.
 */
#pragma once

#include "base/base.h"

struct coordinator;
struct request;

/* Return the midpoint between the start of the request and its deadline. */
uint64_t request_half_time_ns(const struct request *request);
/* Return the time at which the slowest queried replica is overdue. */
uint64_t request_hedge_at_ns(const struct coordinator *coordinator, const struct request *request);
/* One question more may be asked; else the request is woken again later, if that may help. */
bool request_may_hedge(struct coordinator *coordinator, struct request *request);
/* So long the answer of a member may take; a loop's timers count milliseconds. */
uint64_t hedge_delay_ns(const struct coordinator *coordinator, uint16_t member);
