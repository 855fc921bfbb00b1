/* redis/session/maxmemory.h - refuses or slows the commands that add data, near a limit of size.
 *
 * quorum/gc/size_limit.h has the rules. A session whose command must wait stays in a queue, from
 * which a few sessions per millisecond try again in turn. Without a limit and without an evicting
 * policy, nothing is counted. Pure. */
#pragma once

#include "redis/session/call.h"
#include "redis/session/env.h"

/* Return true if the commands that add data to `database` must be refused with ERROR_OOM. */
bool maxmemory_refuses(const struct clients *clients, uint8_t database);
/* Return true if the session's current request must be refused with ERROR_OOM. A queued command may
 * follow a SELECT, so only the cluster's limit refuses it before it runs. */
bool maxmemory_refuses_request(const struct session *session);
/* Record that a command of the session that may delete data begins or ends now. */
void maxmemory_on_delete(struct session *session, const struct command *command);
/* Return true if the session's current request, which may add data, must wait instead of being
 * refused, because the size may not yet reflect the session's own deletes. That ends a few
 * reporting intervals after the last of them. A script does not wait for other scripts, which may
 * be draining a queue. */
bool maxmemory_must_wait(struct session *session, const struct command *command);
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
