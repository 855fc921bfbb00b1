/* quorum/coordinator/reroute.h - reroutes the requests in flight after a refusal, or when replicas
 * or members change.
 *
 * A request that has written nothing restarts with the new replicas. A request in its write phase
 * sends the same write again, and finishes when W replicas of each current set have acknowledged
 * it. Earlier acknowledgements still count (model/move_model.py), so no request fails because a
 * partition moves. Every function may end any request. */
#pragma once

#include "base/base.h"

struct coordinator;
struct replica_list;
struct message;

/* Restart the partition's requests that depend on the local copy, which is about to be rebuilt.
 * They are then forwarded to another replica. */
void reroute_on_rebuild(struct coordinator *coordinator, uint16_t partition);
/* Fail the partition's requests that are in their write phase, because the local dot set was
 * discarded. Resending such a write could restore a version that has been replaced since. */
void reroute_on_vnode_reset(struct coordinator *coordinator, uint16_t partition);
/* Restart the requests that wait for suspect replicas, after a member's reachability has
 * changed. */
void reroute_retry_suspect_waits(struct coordinator *coordinator);
/* Move the partition's requests to its new replicas. `before` is the previous placement. */
void reroute_on_replicas(struct coordinator *coordinator, uint16_t partition,
                         const struct replica_list *before);
/* Handle a member that has become reachable or unreachable. `reconnected` means that the connection
 * is a new one, so messages on the old one may be lost. */
void reroute_on_member(struct coordinator *coordinator, uint16_t member, bool live,
                       bool reconnected);
/* During a graceful shutdown, fail the writes that can no longer reach W replicas. */
void reroute_end_stranded(struct coordinator *coordinator);
/* Discard the responses and acknowledgements of a member that has lost data since it sent them. */
void reroute_on_store_epoch(struct coordinator *coordinator, uint16_t member);
/* Fail all requests that this node coordinates, because it has lost data. */
void reroute_on_data_loss(struct coordinator *coordinator);
/* Extend all deadlines by `slept_ns`, the time for which the process was paused. */
void reroute_on_resume(struct coordinator *coordinator, uint64_t slept_ns);
/* Shorten all timers to the deadline of the graceful shutdown. */
void reroute_on_drain(struct coordinator *coordinator);
/* Handle a refusal from member `from`, in any phase of a request. Late refusals are ignored. */
void reroute_on_refusal(struct coordinator *coordinator, uint16_t from,
                        const struct message *message);
/* Handle REFUSE_LATE from member `from` for request `id`: a write fails if W can no longer be
 * reached, and a read starts again. Return false if the refusal counts as an acknowledgement. */
bool reroute_on_late(struct coordinator *coordinator, uint16_t from, uint64_t id);
