/* quorum/coordinator/replicate.h - the write phase: sends a write to the replicas, and waits for W
 * durable acknowledgements.
 *
 * The write goes to every live replica. The sync of the local batch counts as this node's
 * acknowledgement. A `sequence` is the number of a batch (vnode/group_commit.h). */
#pragma once

#include "base/base.h"

struct coordinator;
struct request;

/* Return true if a request may add one to `waiters_count` waiters for the disk. A waiter outlives a
 * request that times out, so a disk that hangs would collect them without end. A request that may
 * not wait times out without a waiter. */
bool replicate_may_await_disk(const struct coordinator *coordinator, size_t waiters_count);
/* Start the round that sends `request->write.message`, which is in batch `sequence`. The request
 * may have ended on return. */
void replicate_start(struct coordinator *coordinator, struct request *request, uint64_t sequence);
/* Finish a request whose write has W acknowledgements in each replica set. */
void replicate_finish(struct coordinator *coordinator, struct request *request);
/* Finish the request with `request->outcome` once batch `sequence` is durable, possibly at once. A
 * result must not show data that a crash could still undo. */
void replicate_reply_when_durable(struct coordinator *coordinator, struct request *request,
                                  uint64_t sequence);
/* Start the write phase of a read repair once batch `sequence` is durable, possibly at once. The
 * request may have ended on return. */
void replicate_repair_when_durable(struct coordinator *coordinator, struct request *request,
                                   uint64_t sequence);
