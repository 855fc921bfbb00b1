/* quorum/coordinator/replicate.h - the write phase: sends a write to the replicas and waits for W
 * durable acknowledgements. */
#pragma once

#include "base/base.h"

struct coordinator;
struct request;

/* Begin the write phase after put_write. The write is sent at once, in parallel with our own sync.
 */
void request_replicate(struct coordinator *coordinator, struct request *request);
/* Show the result once our own copy of it is durable. */
void request_reveal(struct coordinator *coordinator, struct request *request, uint64_t sequence);
/* Send an owner the message of round two. */
void request_send_to(struct coordinator *coordinator, struct request *request, unsigned owner);
/* Send the round's message to every other owner that is live; our own ack comes with the sync. */
void request_send_round(struct coordinator *coordinator, struct request *request);
/* An ack was noted: W of them end the request. */
void request_count_acks(struct coordinator *coordinator, struct request *request);
/* Continue request `id`, now that our batches up to `sequence` are durable. */
void request_on_durable(struct coordinator *coordinator, uint64_t id, uint64_t sequence);
/* Count the acknowledgement of request `id` by member `from`. An unknown id is ignored. */
void request_on_ack(struct coordinator *coordinator, uint16_t from, uint64_t id);
/* Call request_on_durable once `sequence`, which is not durable yet, is durable. */
void request_wait_durable(struct coordinator *coordinator, const struct request *request,
                          uint64_t sequence);
