/* quorum/coordinator/reroute.h - reroutes the requests in flight when replicas or members change.
 */
#pragma once

#include "base/base.h"

struct coordinator;
struct replica_list;
struct message;

/* Our copy is healed and coordinates nothing: what has written nothing goes to another owner. */
void reroute_on_rebuild(struct coordinator *coordinator, uint16_t partition);
/* Its clock is given up: what is still on its way must not be sent again, since it may have been
 * replaced by now, and nobody here could tell. */
void reroute_on_vnode_reset(struct coordinator *coordinator, uint16_t partition);
/* It is heard again, or given up. */
void reroute_retry_suspect_waits(struct coordinator *coordinator);
/* The owners of a partition have changed; `before` says who they were. */
void reroute_on_replicas(struct coordinator *coordinator, uint16_t partition,
                         const struct replica_list *before);
void reroute_on_member(struct coordinator *coordinator, uint16_t member, bool live,
                       bool reconnected);
/* While an orderly stop drains: end what too few owners are left for. */
void reroute_end_stranded(struct coordinator *coordinator);
/* What a member said in an older store epoch counts no more. */
void reroute_on_store_epoch(struct coordinator *coordinator, uint16_t member);
/* This node forgot: what it coordinates ends. */
void reroute_on_data_loss(struct coordinator *coordinator);
void reroute_on_resume(struct coordinator *coordinator, uint64_t slept_ns);
/* Shorten all requests to the deadline of the graceful shutdown. */
void reroute_on_drain(struct coordinator *coordinator);
void reroute_on_refusal(struct coordinator *coordinator, uint16_t from,
                        const struct message *message);
