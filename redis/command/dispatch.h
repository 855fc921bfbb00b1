/* redis/command/dispatch.h - takes a parsed request to its handler.
 *
 *     1. Check the name, arity, permissions, node state and keys, or reply with an error.
 *     2. Choose its path (path.h), and block the session if it must wait (enum session_block).
 *     3. Defer the call if its key is in flight.
 *     4. Run the handler, or the command's pure function as a transaction (transact.h).
 *
 * A blocked or deferred request is checked again before it runs, because the node may have changed.
 * A new request comes from incoming.h, and a queued one from multi.h. Pure. */
#pragma once

#include "redis/session/session.h"

struct invocation;

/* Return a new clients->dispatcher. */
struct dispatcher *dispatch_new(void);
/* Free clients->dispatcher. */
void dispatch_free(struct clients *clients);

/* Return an unchecked request. `argv` is borrowed, and `argc` must be positive. All such requests
 * share one buffer for in->reply, which this call empties. */
struct invocation dispatch_invocation(struct session *session, const struct bytes *argv,
                                      uint32_t argc);
/* Check a request without running it, and fill in the rest of `in`. RF.WITH and its options are
 * removed from in->argv. Return false, with an error in in->reply, if the request is rejected. */
bool dispatch_check(struct invocation *in);
/* Run or defer a checked request, or return why it must wait. `argv` includes any RF.WITH. */
enum session_block dispatch_run(struct invocation *in, const struct bytes *argv, uint32_t argc);
/* Run a checked request that accesses no data, whatever its session would otherwise wait for. */
void dispatch_run_at_once(struct invocation *in);
/* Answer a request that has no call with the reply that is already in in->reply. If in->command is
 * set, that command counts as rejected. Return BLOCK_NONE. */
enum session_block dispatch_reply(struct invocation *in);
/* Return true if queue-max-time-ms applies to `command` outside MULTI: it accesses data, and does
 * not change the state of its connection, as WATCH does. */
bool dispatch_may_refuse(const struct command *command);
/* Write the error for a request that has waited for queue-max-time-ms to in->reply, and count it.
 */
void dispatch_refuse_overdue(struct invocation *in);

/* Two parts of dispatch_run, for the commands that EXEC runs in its transaction. */

/* Return what a checked request must wait for, and register the session there. */
enum session_block dispatch_wait_reason(struct invocation *in);
/* Count the command of in->call as started, and show it to MONITOR and SLOWLOG. */
void dispatch_announce(struct invocation *in);

/* For struct session_hooks. */

/* Run or reject a deferred call whose key has become free. */
void dispatch_resume(struct call *call);
/* Add a finished call to the command statistics, the latency monitor and the slow log. */
void dispatch_on_done(struct call *call);
