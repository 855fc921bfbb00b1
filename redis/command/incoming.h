/* redis/command/incoming.h - decides whether a new request is rejected, queued or run.
 *
 * dispatch.h checks and runs it. Between MULTI and EXEC, multi.h queues it instead. Pure. */
#pragma once

#include "redis/session/session.h"

/* Run, defer, queue or reject a request, or return why it must wait. `argv` is borrowed for this
 * call, and `argc` must be positive. This is session_hooks.execute. */
enum session_block incoming_execute(struct session *session, const struct bytes *argv,
                                    uint32_t argc);
