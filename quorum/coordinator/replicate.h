/* quorum/coordinator/replicate.h - the write phase: sends a write to the replicas, and waits for W
 * durable acknowledgements.
 *
 * The write goes to every live replica. The sync of the local batch counts as this node's
 * acknowledgement. A `sequence` is the number of a batch of the group commit (vnode/commit.h). */
#pragma once

#include "base/base.h"

struct coordinator;
struct request;

/* Start the write phase after put_apply. The write is sent in parallel with the local sync. */
void replicate_start(struct coordinator *coordinator, struct request *request);
/* Send the request's write to every live replica with free disk space, and to fallbacks. */
void replicate_send_all(struct coordinator *coordinator, struct request *request);
/* Send the request's write to one other replica, given as an index into `request->replicas`. */
void replicate_send(struct coordinator *coordinator, struct request *request, unsigned replica);
/* Count the acknowledgement of request `id` by member `from`. An unknown id is ignored. */
void replicate_on_ack(struct coordinator *coordinator, uint16_t from, uint64_t id);
/* Finish the request with OUTCOME_DONE if it has W acknowledgements in each replica set. */
void replicate_count_acks(struct coordinator *coordinator, struct request *request);
/* Finish the request with `request->outcome` once batch `sequence` is durable, possibly at once. A
 * result must not show data that a crash could still undo. */
void replicate_reply_when_durable(struct coordinator *coordinator, struct request *request,
                                  uint64_t sequence);
/* Start the write phase of a read repair once batch `sequence` is durable, possibly at once. The
 * request may have ended on return. */
void replicate_repair_when_durable(struct coordinator *coordinator, struct request *request,
                                   uint64_t sequence);
