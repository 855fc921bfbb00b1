/* node/command/multi.h - MULTI, EXEC and DISCARD, without atomicity across keys.
 *
 * Ringfort cannot change two keys atomically, but many libraries wrap a single command, or a write
 * and a PUBLISH, in MULTI and EXEC. A transaction may therefore have one command with keys and any
 * number of PUBLISH commands. EXEC runs them one after another and sends all replies together.
 *
 * The transaction must be pipelined. A client that waits for each reply is rejected from the first
 * command on, because phpredis hangs if a command is rejected after another was queued.
 *
 * Any other transaction fails as a whole: MULTI succeeds, the unsupported command is rejected, and
 * EXEC replies -EXECABORT. Rejecting MULTI itself would let the pipelined writes run. A client may
 * give up without EXEC or DISCARD, so a failed transaction still lets harmless commands run. Pure.
 */
#pragma once

#include "base/base.h"

struct invocation;

/* Handle MULTI, DISCARD, an EXEC that cannot run, and any command that is queued or rejected inside
 * a transaction. Return true with the reply in in->reply, or false if the request should run
 * normally. */
bool multi_intercept(struct invocation *in);
/* Return false unless the request is the EXEC of a valid transaction. Otherwise run the queued
 * commands and return true. EXEC is then either answered, or the session is blocked and EXEC
 * continues when it is parsed again. */
bool multi_exec(struct invocation *in);
