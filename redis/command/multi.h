/* redis/command/multi.h - MULTI, EXEC, DISCARD and UNWATCH.
 *
 * EXEC checks the queued commands again, and runs those that access data or publish as one
 * transaction (transact.h). It then goes through the queue once more to collect the replies. The
 * other commands, such as SELECT, INFO and CLIENT, run on this node at that point, so they have no
 * effect unless the transaction has committed. The session stays blocked on its EXEC request until
 * the last reply is there.
 *
 * In a pipeline, an EXEC that has no watches and changes no setting of the session is instead a
 * transaction of the session's stream (path.h). Its call keeps the queue, and the session goes on.
 *
 * A queue with one data command and no watched keys needs no transaction to be atomic. This makes
 * it the only form that works in a database with consistency = quorum, and frees a lone KEYS or
 * FLUSHDB from the limits of transactions. redis/session/multi_queue.h holds the state. Pure. */
#pragma once

#include "redis/session/session.h"

struct invocation;

/* The next three functions require the session to have a queue. */

/* Queue a checked request, and write QUEUED or an error to in->reply. Every error but that of WATCH
 * makes EXEC abort. */
void multi_add(struct invocation *in);
/* Return true if queue-max-time-ms applies to a checked EXEC: its queue accesses data, and does not
 * change the state of the connection, as SELECT does. */
bool multi_may_refuse(const struct invocation *in);
/* Run a checked EXEC, or return why it must wait. If the queue cannot run, abort it. */
enum session_block multi_begin_exec(struct invocation *in);
/* Continue the session's EXEC, whose request `in` has been parsed again, or return why it must go
 * on waiting. */
enum session_block multi_continue_exec(struct invocation *in);
/* Discard the queue, if any, and answer EXEC with EXECABORT because of the error in in->reply.
 * Return BLOCK_NONE. */
enum session_block multi_abort(struct invocation *in);

/* MULTI: begin to queue commands. Nesting is an error. */
enum run run_multi(struct invocation *in);
/* EXEC outside MULTI, which is an error. */
enum run run_exec(struct invocation *in);
/* DISCARD: drop the queue and the watched keys. Outside MULTI it is an error. */
enum run run_discard(struct invocation *in);
/* UNWATCH: forget the watched keys. */
enum run run_unwatch(struct invocation *in);
