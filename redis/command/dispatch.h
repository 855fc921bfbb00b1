/* redis/command/dispatch.h - takes a parsed request to its handler. Implements struct
 * session_hooks.
 *
 *     1. Check the name, arity, permissions, node state and keys, or reply with an error.
 *     2. Choose its path (path.h), and block the session if it must wait (enum session_block).
 *     3. Defer the call if its key is in flight.
 *     4. Run the handler, or the command's pure function as a transaction (transact.h).
 *
 * A blocked or deferred request is checked again before it runs, because the node may have changed.
 * Between MULTI and EXEC a request is queued after step 1, and EXEC takes it through the steps.
 * Pure. */
#pragma once

#include "redis/session/session.h"

struct invocation;

/* Return a new clients->dispatcher. */
struct dispatcher *dispatch_new(void);
/* Free clients->dispatcher. */
void dispatch_free(struct clients *clients);

/* Run, defer or reject a request, or return why it must wait. `argv` is borrowed for this call,
 * and `argc` must be positive. */
enum session_block dispatch_execute(struct session *session, const struct bytes *argv,
                                    uint32_t argc);
/* Run or reject a deferred call whose key has become free. */
void dispatch_resume(struct call *call);
/* Add a finished call to the command statistics, the latency monitor and the slow log. */
void dispatch_on_done(struct call *call);

/* MULTI: begin to queue commands. Nesting is an error. */
enum run run_multi(struct invocation *in);
/* EXEC outside MULTI, which is an error. */
enum run run_exec(struct invocation *in);
/* DISCARD: drop the queue and the watched keys. Outside MULTI it is an error. */
enum run run_discard(struct invocation *in);
/* UNWATCH: forget the watched keys. */
enum run run_unwatch(struct invocation *in);
