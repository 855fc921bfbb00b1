/* redis/session/hold.h - decides which commands run during CLIENT PAUSE, and while the node is not
 * serving.
 *
 * No handler checks whether the node serves. The traits in the command's row decide:
 *
 *     reads, writes, needs_service   -LOADING unless the node is serving
 *     changes_members                the same, unless the node only lacks confirmed users
 *     needs_peers                    -LOADING unless the users are confirmed
 *     none of these                  runs in every state, so that an operator can examine the node
 *
 * A node with USERS_STALE serves only its quorum databases. It refuses the reads and writes of the
 * others, transactions, scripts, and the commands with needs_service.
 *
 * A node listens before it serves, and usually serves within two seconds. Few clients retry after
 * -LOADING, so commands wait during the first five seconds instead of failing. A stopping node
 * finishes the commands that had already arrived and answers no new ones. Its connections close
 * when the process exits, as those of redis-server do, and clients such as ioredis resend. Pure. */
#pragma once

#include "redis/session/env.h"

struct invocation;

/* Return a new clients->hold. */
struct hold *hold_new(struct clients *clients);
/* Free clients->hold. */
void hold_free(struct clients *clients);

/* Pause writes, or `all` commands, until the monotonic time `until_ns`. As in Redis, a pause in
 * effect is never shortened or narrowed. */
void hold_pause(struct clients *clients, uint64_t until_ns, bool all);
/* End the pause, if there is one, and make the paused sessions ready. */
void hold_unpause(struct clients *clients);
/* Return true if a pause in effect applies to work that `writes` or publishes, or does neither. */
bool hold_pauses(const struct clients *clients, bool writes);
/* Return true if a pause in effect applies to `command`. */
bool hold_is_paused(const struct clients *clients, const struct command *command);

/* Return true during the startup period in which a node that is not serving holds commands. A node
 * that has lost data or has a duplicate id will not serve soon, and has no such period, except that
 * the former waits for the users. USERS_RESUMING is such a period too. */
bool hold_is_starting(const struct clients *clients, const struct cluster_view *view);
/* Begin the shutdown. If `finish` is set and no pause is in effect, the requests that have already
 * arrived may still run. */
void hold_drain(struct clients *clients, bool finish);
/* Return true once hold_drain has been called. */
bool hold_is_draining(const struct clients *clients);

/* Decide whether the state of the node allows a request, as in the table above. Return false after
 * replying with -LOADING. Otherwise set in->must_hold if the request must wait, which one that
 * already has a call never does. */
bool hold_admits(struct invocation *in);
/* Decide like hold_admits on a request that accesses data, whatever its command is. */
bool hold_admits_data(struct invocation *in);
/* Return false after replying with -LOADING if the node serves only its quorum databases. A
 * transaction can select any database. */
bool hold_admits_transaction(struct invocation *in);
/* Schedule a retry of the sessions with BLOCK_START. A stopping node never retries them. */
void hold_schedule_retry(struct clients *clients);
