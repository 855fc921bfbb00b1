/* redis/command/dispatch.h - takes a parsed request to its handler. Implements struct
 * session_hooks.
 *
 *     1. Check the name, arity, permissions, node state and keys, or reply with an error.
 *     2. Choose its path (path.h), and block the session if it must wait (enum session_block).
 *     3. Defer the call if its key is in flight.
 *     4. Run the handler, or the command's pure function as a transaction (transact.h).
 *
 * A blocked or deferred request is checked again before it runs, because the node may have changed.
 * Pure. */
#pragma once

#include "redis/session/session.h"

struct invocation;

/* Create clients->dispatcher. */
void dispatch_init(struct clients *clients);
/* Free clients->dispatcher. */
void dispatch_release(struct clients *clients);

/* Run, defer or reject a request, or set session->block if it must wait. `argv` is borrowed for
 * this call, and `argc` must be positive. */
void dispatch_execute(struct session *session, const struct bytes *argv, uint32_t argc);
/* Like dispatch_execute, for a queued command that EXEC runs outside its transaction. */
void dispatch_execute_queued(struct session *session, const struct bytes *argv, uint32_t argc);
/* Run or reject a deferred call whose key has become free. */
void dispatch_resume(struct call *call);
/* Add a finished call to the command statistics, the latency monitor and the slow log. */
void dispatch_on_done(struct call *call);
/* Check a request without running it, and fill in the rest of `in`. RF.WITH and its options are
 * removed from in->argv. Return false, with an error in in->reply, if the request is rejected. */
bool dispatch_check(struct invocation *in);
/* Return what a checked request must wait for, and register the session there. */
enum session_block dispatch_wait_reason(struct invocation *in);
/* Count the command of in->call as started, and show it to MONITOR and SLOWLOG. */
void dispatch_announce(struct invocation *in);
