/* redis/command/data/object.h - the properties of a value that depend on this node's access times.
 */
#pragma once

#include "redis/session/env.h"

/* Return the idle time in seconds of a value that was found at `call->key.position`. */
int64_t object_idle_s(const struct call *call, const struct op_result *result);
/* OBJECT IDLETIME key: reply with the seconds since the last access, or with null. */
enum run run_object_idletime(struct invocation *in);
