/* redis/command/blocked.h - runs the commands that can block their client, such as BLPOP.
 *
 *     first attempt --nothing--> waiting <--nothing, or no effect--+
 *          |                      |   +---- key changed ----> attempt
 *          v                      v                              |
 *        reply     timeout, CLIENT UNBLOCK, shutdown           reply
 *
 * Each attempt is an ordinary transaction (redis/types/blocking.h), and wait_queue.h decides when
 * one starts. A waiting call is exclusive and has no operation in flight. Whatever ends a wait
 * during an attempt takes effect only if that attempt finds nothing. When the client leaves, an
 * attempt is stopped unless its commit has begun. What it takes then is lost with the reply. Pure.
 */
#pragma once

#include "redis/session/env.h"

/* The limits of one command that can block. */
enum {
    /* Every attempt reads all keys, and a timeout must wait for the attempt in flight. */
    BLOCKED_KEYS_MAX = 4096,
    /* Of all names together. Their subscriptions are sent at once, and must fit a peer's queue. */
    BLOCKED_KEYS_SIZE_MAX = 1024 * 1024,
};

/* Return a new clients->blocked, and create clients->wait_queues. */
struct blocked *blocked_new(struct clients *clients);
/* Free both. All sessions must have been detached. */
void blocked_free(struct clients *clients);

/* Run a checked request with PATH_BLOCKING, outside MULTI. The errors are those of
 * run_transaction, -ERR if the command exceeds the limits above, -BUSY if the node waits for too
 * many keys, and -UNBLOCKED. */
enum run run_blocking(struct invocation *in);
/* Return false if a request for a blocking command does not ask to wait, as XREAD without BLOCK. */
bool blocked_may_wait(const struct invocation *in);
/* End the session's wait as if it had timed out, or with -UNBLOCKED, for CLIENT UNBLOCK. Return
 * false if the session is not blocked. No reply may be half written. */
bool blocked_unblock(struct session *session, bool with_error);
/* End the wait of a blocked session whose calls have just been detached. */
void blocked_on_close(struct session *session);
/* End all waits with an error, because the node is shutting down. */
void blocked_drain(struct clients *clients);
