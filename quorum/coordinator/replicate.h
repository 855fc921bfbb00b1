/* quorum/coordinator/replicate.h - the write phase: sends a write to the replicas, and waits for W
 * durable acknowledgements.
 *
 * The write goes to every live replica. The sync of the local batch counts as this node's
 * acknowledgement. A `sequence` is the number of a batch of the group commit (vnode/commit.h). */
#pragma once

#include "base/base.h"

struct coordinator;
struct request;

/* A hint carries the id of its request with this bit set. After a placement change, one member may
 * receive both the hint and the write, and the two acknowledgements must be distinct. */
static const uint64_t HINT_ID = 1ULL << 61;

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

/* Return true if hints may count towards the request's write quorum. */
bool sloppy_allowed(const struct request *request);
/* Return the number of live fallbacks with disk space, or 0 if the request may not use any. */
unsigned sloppy_usable_fallbacks(const struct coordinator *coordinator,
                                 const struct request *request);
/* Try another fallback, because member `from` has refused the hint. */
void sloppy_on_refuse(struct coordinator *coordinator, struct request *request, uint16_t from);
/* Choose fallbacks again after a change of `member`. Its hint is sent again if it has
 * `reconnected`, and its acknowledgement is discarded if it has `lost_data`. */
void sloppy_on_member(struct coordinator *coordinator, struct request *request, uint16_t member,
                      bool reconnected, bool lost_data);
