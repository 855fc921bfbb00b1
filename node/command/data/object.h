/* node/command/data/object.h - the properties of a value that depend on this node's access times.
 */
#pragma once

#include "node/session/env.h"

/* Reply with the line of DEBUG OBJECT for a value that was found at `call->position`. */
void object_reply_debug_line(struct reply *reply, const struct call *call,
                             const struct op_result *result);
/* OBJECT IDLETIME key: reply with the seconds since the last access, or with null. */
enum run run_object_idletime(struct invocation *in);
