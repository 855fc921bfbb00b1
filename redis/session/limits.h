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

/* Begin to close the sessions that are idle for longer than `timeout`, if that option is set. */
void limits_init(struct clients *clients);
/* Check for idle sessions at the next timer, because `timeout` may have changed. */
void limits_on_options_changed(struct clients *clients);
