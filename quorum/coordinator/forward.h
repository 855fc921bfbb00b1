/* quorum/coordinator/forward.h - forwards a request to a replica, which coordinates it.
 *
 * A write has only one coordinator at a time, because two would apply it twice. A read may also go
 * to a second replica if the first is slow, and the first successful result is used. A request is
 * forwarded at most one hop. The void functions may end the request. */
#pragma once

#include "quorum/record/message.h"

struct coordinator;
struct request;

/* Hand over a request that this node cannot coordinate and has not applied. A local request is
 * forwarded. A forwarded one is refused with `reason`, so that its sender tries another replica. */
void forward_or_refuse(struct coordinator *coordinator, struct request *request,
                       enum refuse_reason reason);
/* Forward the request to a ready replica that has not failed it. If there is none, or the request
 * is a background operation, it fails with OUTCOME_NO_QUORUM. */
void forward_request(struct coordinator *coordinator, struct request *request);
/* Forward a read whose coordinator is slow to a second replica, if the hedge budget allows it. */
void forward_hedge(struct coordinator *coordinator, struct request *request);
/* Handle the loss of the replica that coordinates the request. A read is forwarded again, and a
 * write fails with OUTCOME_UNCERTAIN. */
void forward_on_coordinator_lost(struct coordinator *coordinator, struct request *request);
/* Return the latest local time at which the write that `from` has forwarded may be applied, or 0 if
 * there is no limit. After that time the sender has timed out, and the write could overwrite later
 * ones. */
uint64_t forward_start_by_ns(const struct coordinator *coordinator, uint16_t from,
                             const struct message *message);
/* Handle the result of a forwarded request. If the coordinator had no quorum, another replica is
 * tried. Late results are ignored. */
void forward_on_result(struct coordinator *coordinator, uint16_t from,
                       const struct message *message);
