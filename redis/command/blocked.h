/* redis/command/blocked.h - runs the commands that can block their client, such as BLPOP.
 *
 *     first attempt --nothing--> waiting <--nothing, or no effect--+
 *          |                      |   +---- key changed ----> attempt
 *          v                      v                              |
 *        reply     timeout, CLIENT UNBLOCK, shutdown           reply
 *
 * Each attempt is an ordinary transaction (redis/types/blocking.h), and wait_queue.h decides when
 * one starts. A waiting call is exclusive and has no operation in flight. Whatever ends a wait
 * during an attempt takes effect only if that attempt finds nothing. If the client has disconnected
 * during an attempt that took elements, they are put back.
 *
 * Commands with many keys take turns at their first attempts, so that an attempt in flight ends
 * soon. One whose wait ends before its turn makes no attempt. Pure. */
#pragma once

#include "redis/session/env.h"

/* Return a new clients->blocked, and create clients->wait_queues. */
struct blocked *blocked_new(struct clients *clients);
/* Free both. All sessions must have been detached. */
void blocked_free(struct clients *clients);

/* Run a checked request with PATH_BLOCKING, outside MULTI. The errors are those of
 * run_transaction, -BUSY if the node waits for too many keys, and -UNBLOCKED. */
enum run run_blocking(struct invocation *in);
/* End the session's wait as if it had timed out, or with -UNBLOCKED, for CLIENT UNBLOCK. Return
 * false if the session is not blocked. No reply may be half written. */
bool blocked_unblock(struct session *session, bool with_error);
/* End the wait of a blocked session whose calls have just been detached. */
void blocked_on_close(struct session *session);
/* End all waits with an error, because the node is shutting down. */
void blocked_drain(struct clients *clients);
