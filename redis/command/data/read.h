/* redis/command/data/read.h - a lone read of one key: a quorum read, then the command's pure
 * function. */
#pragma once

#include "redis/session/env.h"

/* Run the pure function of `call`, whose arguments were kept, over the result of a successful read.
 * Return false, without a reply, if the function needs a transaction. */
MUST_CHECK bool read_apply(const struct call *call, const struct op_result *result,
                           struct reply *reply);
/* If the pure function of `in`, whose arguments were kept, fails before it asks for its key, reply
 * with that error and return true. Such a request needs no read and counts as no lookup. */
MUST_CHECK bool read_rejects_arguments(struct invocation *in);
/* Run a command that reads one key, such as GETRANGE or TTL. */
enum run run_read(struct invocation *in);
/* Return the idle time in seconds of a value that was found at the ring position `position`. */
int64_t object_idle_s(const struct call *call, uint64_t position, const struct op_result *result);
/* OBJECT IDLETIME key: reply with the seconds since the last access, or with null. */
enum run run_object_idletime(struct invocation *in);
