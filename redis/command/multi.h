/* redis/command/multi.h - MULTI, EXEC, DISCARD and UNWATCH.
 *
 * EXEC checks the queued commands again, and runs those that access data or publish as one
 * transaction (transact.h). It then goes through the queue once more to collect the replies. The
 * other commands, such as SELECT, INFO and CLIENT, run on this node at that point, so they have no
 * effect unless the transaction has committed. The session stays blocked on its EXEC request until
 * the last reply is there.
 *
 * A queue with one data command and no watched keys needs no transaction to be atomic. This makes
 * it the only form that works in a database with consistency = quorum, or with a command such as
 * KEYS or FLUSHDB. Pure. */
#pragma once

#include "redis/session/env.h"

enum multi_action {
    MULTI_PASS,    /* The request is to be run, or rejected, as outside a transaction. */
    MULTI_REPLY,   /* The reply is in in->reply. */
    MULTI_HANDLED, /* The request has been answered, or the session is blocked. */
};

/* Queue a request, or begin its EXEC. `accepted` is the result of dispatch_check. */
enum multi_action multi_intercept(struct invocation *in, bool accepted);
/* Continue the session's EXEC, whose request `in` has been parsed again. */
void multi_continue(struct invocation *in);
/* Note a finished call: after a failed WATCH, the next EXEC must abort. */
void multi_on_done(struct call *call);

/* MULTI: begin to queue commands. Nesting is an error. */
enum run run_multi(struct invocation *in);
/* EXEC outside MULTI, which is an error. */
enum run run_exec(struct invocation *in);
/* DISCARD: drop the queue and the watched keys. Outside MULTI it is an error. */
enum run run_discard(struct invocation *in);
/* UNWATCH: forget the watched keys. */
enum run run_unwatch(struct invocation *in);
