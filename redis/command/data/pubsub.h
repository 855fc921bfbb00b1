/* redis/command/data/pubsub.h - the publish and subscribe commands.
 *
 * redis/pubsub/pubsub.h owns the subscriptions. A command's variant is its enum channel_kind. */
#pragma once

#include "redis/session/env.h"

/* SUBSCRIBE, PSUBSCRIBE and SSUBSCRIBE name ...: subscribe to all the names or none. Errors are a
 * name over KEY_USER_MAX bytes, too many patterns, and exceeding pubsub-max-bytes. */
enum run run_subscribe(struct invocation *in);
/* UNSUBSCRIBE, PUNSUBSCRIBE and SUNSUBSCRIBE [name ...]: end the named subscriptions, or all of
 * that kind. */
enum run run_unsubscribe(struct invocation *in);
/* PUBLISH and SPUBLISH channel message: deliver to subscribers on all nodes. In cluster mode, the
 * reply counts only this node's receivers. A channel name over KEY_USER_MAX bytes is an error. */
enum run run_publish(struct invocation *in);
/* PUBSUB NUMSUB and SHARDNUMSUB [channel ...]: count subscribers on all nodes, or in cluster mode
 * on this node, because the client adds the counts. A member that does not respond within
 * request-timeout-ms counts as having none. More than 30,000 names, or 256 KB, are an error. */
enum run run_pubsub_numsub(struct invocation *in);
/* Append the response to another node's request for NUMSUB to `out`. Return false if the request is
 * malformed; the caller must then discard `out`.
 *
 *     request    enum channel_kind u8 | (size u32 | name)...
 *     response   (number of subscribers u32)... */
MUST_CHECK bool pubsub_numsub_respond(struct clients *clients, struct bytes request,
                                      struct buf *out);
/* Return true if the session's exclusive call has changed its subscriptions, and has yet to tell
 * the other nodes. Further changes can then share its wait. */
bool pubsub_collects_confirmations(const struct session *session);
/* Return true if the queue of the EXEC in `call` has added subscriptions that other nodes must
 * learn first. The session's output is then delayed, and the caller must write the reply and pass
 * the call to pubsub_await_peers. */
bool pubsub_hold_exec(struct call *call);
/* Wait until no node omits a message for the session's subscriptions. Then send its delayed output
 * and finish `call`, possibly before this function returns. */
void pubsub_await_peers(struct call *call);
/* Return true if a request changes so many subscriptions that it takes several steps of the loop.
 * It must then be the only call of its session. */
bool pubsub_is_long_change(const struct session *session, const struct command *command,
                           uint32_t argc);
/* Return false if `call` has yet to subscribe to a name that the rules of its user forbid. `budget`
 * is that of acl_may_subscribe. */
bool pubsub_may_continue(const struct call *call, uint64_t *budget);
