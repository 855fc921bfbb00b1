/* redis/command/path.h - decides how a request runs, and how it is ordered among those in flight.
 *
 * The command table gives the path of each command (enum command_path). Only the arguments, the
 * kind of database, a token, the pipeline and the earlier reads of a large collection
 * (paged_reads.h) change it for one request, and only in path_choose.
 *
 * The commands of a session take effect in the order in which they were sent. Its transactions form
 * one stream. The scheduler applies a stream in order and commits many of its transactions
 * together, so they start without waiting for each other. Plain reads and writes have no such
 * order, so they join the stream as transactions unless they are alone. Whatever cannot be part of
 * the stream waits for the earlier commands, and the later ones wait for it.
 *
 * Only requests with a weak consistency run concurrently (redis/session/key_order.h).
 *
 * A small SET that is alone first tries to commit as a transaction, if that saves a round trip
 * which is worth the CPU time (txn/scheduler/write_choice.h).
 *
 * A PUBLISH is deferred until the earlier calls have ended, and later requests start meanwhile.
 * Pure. */
#pragma once

#include "redis/session/key_order.h"

struct invocation;

/* Set in->path, in->order and in->tries_commit for a checked request. Clear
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
