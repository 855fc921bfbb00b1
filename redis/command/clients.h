/* redis/command/clients.h - the entry point of a node's client side: RESP requests in, replies out.
 *
 * The rest of the node reports events through these functions, and the client side acts only
 * through `struct clients_io`. Any clients_io function may be called during any event. The result
 * of a query to the cluster is an event too, which may be nested in clients_io.query. Pure.
 *
 * The path of `SET k v`:
 *
 *     clients_on_bytes          command/clients.c     finds the session
 *     pipeline_on_bytes         session/pipeline.c    parses the request
 *     incoming_execute          command/incoming.c    has it checked, and queued or run
 *     dispatch_run              command/dispatch.c    creates the call
 *     run_set                   command/string.c      builds the struct op
 *     operation_start           session/operation.c   passes the op to clients_io.query
 *       ... the coordinator writes to W replicas ...
 *     on_result                 command/clients.c     is the waiter of the query
 *     operation_on_result       session/operation.c   finds the call
 *     on_set                    command/string.c      writes +OK
 *     call_finish               session/call.c        puts the reply in request order
 *     output_flush              session/output.c      passes the reply to clients_io.send
 *
 * In all functions, `client` is the IO layer's id of a connection, and byte strings and results are
 * borrowed for the call. Events for a closed connection, and results whose token is no longer in
 * flight, are ignored. */
#pragma once

#include "quorum/env/io.h"
#include "quorum/record/cutoff.h"
#include "redis/host/cluster_view.h"

struct clients;

/* Create the client side of a node that starts at `now`. `options` is borrowed and must be valid;
 * CONFIG SET changes it. `users` is the valid content of users-file. `io` is copied. `seed` keys
 * the hash tables. */
struct clients *clients_new(struct options *options, struct bytes users,
                            const struct clients_io *io, struct now now, uint64_t seed);
/* Free everything, including unfinished calls, without closing connections. Not during an event. */
void clients_free(struct clients *clients);

/* ---- Connections ---- */

/* Accept a connection from `address` (host:port), within the limits of redis/session/login.h. */
void clients_on_open(struct clients *clients, struct now now, uint64_t client,
                     enum listener_mode listener_mode, const char *address);
/* Process the next bytes of a connection's request stream. */
void clients_on_bytes(struct clients *clients, struct now now, uint64_t client, struct bytes bytes);
/* Report that a client's unread output is over the limit, or with 0 that it no longer is. */
void clients_on_blocked(struct clients *clients, struct now now, uint64_t client,
                        uint64_t unread_bytes);
/* Report the end of a request stream. The received requests are answered, then the connection
 * closes.
 */
void clients_on_ended(struct clients *clients, struct now now, uint64_t client);
/* Report that the client has closed at least its sending side. Bytes that it has sent before may
 * still follow, and then the end of the stream. */
void clients_on_hung_up(struct clients *clients, struct now now, uint64_t client,
                        struct hang_up hang_up);
/* Report that a connection is gone. Its operations in flight continue. */
void clients_on_closed(struct clients *clients, struct now now, uint64_t client);
/* Return true if the connection is open. */
bool clients_is_open(const struct clients *clients, uint64_t client);

/* ---- Results ---- */

/* Handle the report that a key of clients_io.subscribe may have changed. `key` is borrowed. */
void clients_on_key_changed(struct clients *clients, struct now now, struct bytes key);
/* Handle an event of client-side caching, as quorum_io.feed_event requires. */
bool clients_on_feed_event(struct clients *clients, struct now now, const struct feed_event *event);
/* Run a transaction's program, which may come from any node: see quorum_io.txn_execute. The call
 * may be nested in clients_io.query, and uses no session. */
enum txn_execution clients_txn_execute(struct clients *clients, struct now now,
                                       struct bytes program, struct txn_view *view,
                                       struct buf *output);
/* Run a write to a convergent collection, which may come from any node: see quorum_io.edit. The
 * call may be nested in clients_io.query, and uses no session. */
void clients_edit(struct clients *clients, const struct edit_input *input, struct arena *arena,
                  struct edit *edit);
/* Carry out the request of another node, and append the response to `out`. Return false if the
 * request is malformed. */
bool clients_respond(struct clients *clients, struct now now, enum server_topic topic,
                     struct bytes request, struct buf *out);

/* ---- Users ---- */

/* Apply a newer catalog of users and settings. Return false, and change nothing, if it is
 * malformed. */
MUST_CHECK bool clients_on_users(struct clients *clients, struct now now, struct bytes catalog);
/* Return whether the user "default" needs a password, or is off. */
bool clients_need_password(const struct clients *clients);
/* Handle the beginning of USERS_UNCONFIRMED on a node that has been serving; see users_expire. */
void clients_on_users_expired(struct clients *clients, struct now now);
/* Return true if any user has a password, or if "default" is off. */
bool clients_have_passwords(const struct clients *clients);

/* ---- Pub/sub ---- */

/* Deliver a message that was published on another node. */
void clients_on_published(struct clients *clients, struct now now,
                          const struct publication *message);
/* Return true if the work for clients, such as messages, must wait for a later step of the loop. */
bool clients_step_is_long(struct clients *clients, struct now now);
/* Return true if messages of committed transactions have yet to be passed to clients_io.publish. */
bool clients_have_unsent_messages(const struct clients *clients);
/* Retry the blocked publishers, because clients_io.may_publish may now return true. */
void clients_on_peers_writable(struct clients *clients, struct now now);
/* Publish the event of a key that has expired or was evicted (quorum_io.removed). */
void clients_on_removed(struct clients *clients, struct now now, struct bytes key,
                        enum purge_kind kind);
/* Publish the events of a background transaction (quorum_io.purged). */
struct purge_result clients_on_purged(struct clients *clients, struct now now,
                                      const struct txn_result *result);
/* Return the numbers of this node's clients. */
struct client_counts clients_count(const struct clients *clients);

/* ---- Time, HTTP and the cluster ---- */

/* Do the housekeeping that needs no timer of its own. Call for each EVENT_STATS. */
void clients_on_stats(struct clients *clients, struct now now);
/* Return whether the node has reached max-clients, now or in the last few seconds. */
bool clients_are_at_limit(const struct clients *clients);
/* Return the set of this node's symptoms (redis/session/symptoms.h). */
uint32_t clients_symptoms(const struct clients *clients, struct now now);
/* Append the HTTP page at `path` to `out`, and return its status: 200, 404 or 503. Not during an
 * event. */
unsigned clients_page(struct clients *clients, struct now now, struct bytes path, struct buf *out);
/* Return whether the node is ready, and append one line with the reason to `out`. Not during an
 * event. */
bool clients_is_ready(struct clients *clients, struct now now, struct buf *out);
/* Return whether the node should take new connections: it accepts traffic, or has withdrawn and
 * passes its requests on. Not during an event. */
bool clients_accept_traffic(struct clients *clients, struct now now);
/* Report that a member has failed or is stopping, so that cluster-mode clients are rerouted at
 * once. */
void clients_on_member_down(struct clients *clients);
/* Report that an operation has begun to wait for a suspect replica, and so makes room for another.
 */
void clients_on_suspect_wait(struct clients *clients);
/* Requests of clients wait for a link or for a commit that is making progress. This can make room
 * for queued sessions (redis/session/inflight.h), which start in a later event. */
void clients_on_transit(struct clients *clients, struct now now);

/* ---- Graceful shutdown ---- */

/* Start no new commands, and finish those in flight. If the node `was_serving`, also finish the
 * requests that have already arrived. */
void clients_drain(struct clients *clients, struct now now, bool was_serving);
/* Close the standalone-mode connections after their replies. These clients cannot be redirected, so
 * they should not wait while the node redirects cluster-mode clients. */
void clients_close_standalone(struct clients *clients, struct now now);
/* Return true if no command is queued or in flight and every reply has been sent. */
bool clients_are_idle(const struct clients *clients);
/* Return true if there are no cluster-mode clients, or none has needed a redirection since the
 * monotonic time `since_ns`. */
bool clients_are_redirected(const struct clients *clients, uint64_t since_ns);
