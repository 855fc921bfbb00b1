/* redis/session/limits.h - closes connections that are idle or that hold too much memory.
 *
 * Each connection has its own limits, but a thousand connections can reach them at once. Above
 * maxmemory-clients the largest connections are therefore evicted, as in Redis 7. The option
 * `timeout` closes idle connections; a timer finds them, so commands pay nothing for it. Pure. */
#pragma once

#include "redis/session/env.h"

/* Close the subscribers that have exceeded their output limit, and then sessions until the memory
 * budget is no longer exceeded. Unauthenticated sessions are closed first, then the largest. If
 * buffers have kept a command from running, also close the largest session that has been silent for
 * 10 seconds. CLIENT NO-EVICT exempts an authenticated session. */
void limits_evict(struct clients *clients);
/* Return the bytes of memory that a session holds, without its socket buffers. */
size_t limits_session_memory(const struct session *session);

/* Something that all clients of a node take from, in any unit. */
struct shared_resource {
    uint64_t used, limit;
    uint64_t (*held_by)(const struct session *session);
};

/* Return true if the session may take `wanted` more of a resource. The sessions of a user with
 * restrictions may together hold no more than remains free, so that they cannot use it up (the
 * dynamic threshold of Choudhury and Hahne, 1998). Above half of the limit, this visits all
 * sessions. */
bool limits_may_take(const struct session *session, struct shared_resource resource,
                     uint64_t wanted);
/* Return the text, possibly empty, that ends the error for a refusal by limits_may_take. */
const char *limits_share_note(const struct session *session);

/* Begin to close the sessions that are idle for longer than `timeout`, if that option is set. */
void limits_init(struct clients *clients);
/* Check for idle sessions at the next timer, because `timeout` may have changed. */
void limits_on_options_changed(struct clients *clients);
