/* redis/command/path.h - decides how a request runs, and how it is ordered among those in flight.
 *
 * The command table gives the path of each command (enum command_path). Only the arguments, the
 * kind of database, a token, the pipeline and the earlier reads of a large collection
 * (paged_reads.h) change it for one request, and only in path_choose.
 *
 * A small SET first tries to commit as a transaction, if that saves a round trip which is worth the
 * CPU time (txn/scheduler/write_choice.h). It is still ordered as a plain write, outside the
 * stream. Each SET of a pipeline thus has its own choice, and fails or succeeds by itself.
 *
 * The other transactions of a session form one stream. The scheduler applies a stream in order and
 * commits many of its transactions together, so they start without waiting for each other. Plain
 * reads and writes are ordered only by key (redis/session/key_order.h). Where the two kinds meet:
 *
 * - A transaction waits for all earlier plain writes. A client that sees a job in a queue therefore
 *   also sees the keys that were written before it in the same pipeline.
 * - A transaction waits for the earlier plain reads of any key that it may use.
 * - A plain command that would have to wait for the stream joins it as a transaction if it can.
 * - A transaction that has waited for a read of its key is ordered as if it could use any key. The
 *   later reads then join it, so a pipeline of such pairs waits once, and not for each pair.
 *
 * A PUBLISH is deferred until the earlier calls have ended, and later requests start meanwhile.
 * Pure. */
#pragma once

#include "redis/session/key_order.h"

struct invocation;

/* Set in->path, in->order, in->is_streamed and in->tries_commit for a checked request. Clear
 * in->exclusive if the request is part of the stream. */
void path_choose(struct invocation *in);
/* Return true if the request's options, size and session allow it to be part of the stream. For a
 * blocking command, in->path must be set. */
bool path_may_stream(const struct invocation *in);
/* Return true if a request must wait for earlier calls because of its order. The caller must then
 * block the session with BLOCK_ORDER. */
bool path_must_wait(const struct invocation *in);
/* Return true if a request must be deferred behind an earlier call on its key. */
bool path_is_behind_key(const struct invocation *in);
/* Return true if a request is a PUBLISH that must be deferred behind earlier calls. */
bool path_is_behind_calls(const struct invocation *in);
