/* quorum/coordinator/forwarding.h - passes a request to a replica, which coordinates it.
 *
 * Only a replica coordinates (Dynamo, SOSP 2007, section 4.5). Any other node is the *origin* of
 * the request: it sends the operation to a replica, and relays the result. forward/forward.h
 * chooses that replica, and the next one if it fails.
 *
 * A linearizable SET or DEL is forwarded in two steps, so that it is safe to repeat. The replica
 * first runs only the query phase (OP_STEP_QUERY). The origin then gives the version its rank, and
 * any replica can run the write phase (OP_STEP_WRITE). Each such attempt issues a *copy* of the
 * same version (rule 25 of model/txn_model.py). */
#pragma once

#include "quorum/record/message.h"

struct coordinator;
struct request;

/* Forward a request that this node has not applied to a replica that has not failed it. If there is
 * none, or the request is a background or local one, it fails with OUTCOME_NO_QUORUM. */
void forwarding_start(struct coordinator *coordinator, struct request *request);
/* Call forwarding_start for a request that began here. A request travels only one hop, so any other
 * is refused with `reason`, and its sender tries another replica. The request may end. */
void forwarding_start_or_refuse(struct coordinator *coordinator, struct request *request,
                                enum refuse_reason reason);
/* Return a new request for the operation that member `from` has forwarded. If too many requests are
 * in flight, reply with OUTCOME_BUSY and return NULL. */
struct request *forwarding_accept(struct coordinator *coordinator, uint16_t from,
                                  const struct message *message);
/* Free all requests that this node has forwarded, without a callback. */
void forwarding_release(struct coordinator *coordinator);
