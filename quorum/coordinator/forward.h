/* quorum/coordinator/forward.h - forwards a request to a replica, which coordinates it. */
#pragma once

#include "quorum/record/message.h"

struct coordinator;
struct request;

/* This vnode is no owner, counts in no quorum, or not for this key: an owner that does is asked to
 * coordinate. Nothing was written here. Whoever passed it to us tries another; `reason` tells it
 * why. The request may be gone afterwards. */
void forward_or_refuse(struct coordinator *coordinator, struct request *request,
                       enum refuse_reason reason);
/* Pass the operation on to an owner that is ready. A write is coordinated there once, never here as
 * well. Fails the request when there is none. */
void forward_request(struct coordinator *coordinator, struct request *request);
/* Its coordinator is slow: let another owner answer a read as well, if the budget allows. */
void forward_hedge(struct coordinator *coordinator, struct request *request);
/* Its coordinator is gone. */
void forward_on_coordinator_lost(struct coordinator *coordinator, struct request *request);
/* So long a write may wait here to be begun. Who has passed it on has given it up by then, and told
 * its client that nobody knows: others may have written since, and it would replace that. 0: for
 * ever. */
uint64_t forward_start_by_ns(const struct coordinator *coordinator, uint16_t from,
                             const struct message *message);
void forward_on_result(struct coordinator *coordinator, uint16_t from,
                       const struct message *message);
