/* redis/session/maxmemory.h - refuses or slows the commands that add data, near a limit of size.
 *
 * keyspace/eviction/size_limit.h has the rules. A session whose command must wait stays in a queue,
 * from which a few sessions per millisecond try again in turn. Without a limit and without an
 * evicting policy, nothing is counted. Pure. */
#pragma once

#include "redis/session/call.h"
#include "redis/session/env.h"

/* Return true if the commands that add data to `database` must be refused with ERROR_OOM. */
bool maxmemory_refuses(const struct clients *clients, uint8_t database);
/* Return true if the session's current request must be refused with ERROR_OOM. A queued command may
 * follow a SELECT, so only the cluster's limit refuses it before it runs. */
bool maxmemory_refuses_request(const struct session *session);
/* Record that a command of the session that may have deleted data ends now. A script counts only
 * through maxmemory_on_freed, so that scripts can drain a queue without waiting for each other. */
void maxmemory_on_delete(struct session *session, const struct command *command);
/* Record that the transaction of `call` has shrunk keys by `bytes`. */
void maxmemory_on_freed(const struct call *call, uint64_t bytes);
/* Return true if transactions of this node may have made room that other nodes do not know yet. */
bool maxmemory_has_new_room(const struct clients *clients);
/* Return true if the session's current request, which may add data, must wait instead of being
 * refused, because the size may not yet reflect the commands before it: those of the session, and
 * the transactions of this node. That ends a few reporting intervals after them. */
bool maxmemory_must_wait(const struct session *session);
/* Return true if the session's current request, which adds data, may start. Otherwise the caller
 * blocks the session with BLOCK_EVICTION. */
bool maxmemory_admits(struct session *session);
/* Count `call`, which adds data, as in flight until maxmemory_on_finish. */
void maxmemory_on_start(struct call *call);
/* Stop counting a call. It need not have been counted. */
static inline void maxmemory_on_finish(struct call *call)
{
    if (call->adds_data) {
        call->adds_data = false;
        call->clients->maxmemory.running_bytes[call->database] -= call->request_size;
    }
}
