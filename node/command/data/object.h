/* node/command/data/object.h - OBJECT and DIGEST, which report properties of a value.
 *
 * Encodings and reference counts are those that Redis would report for the same string. */
#pragma once

#include "node/session/env.h"

/* The variants of run_object. */
enum object_subcommand { OBJECT_ENCODING, OBJECT_FREQ, OBJECT_IDLETIME, OBJECT_REFCOUNT };

/* Reply with the line of DEBUG OBJECT for a value that was found at `call->position`. */
void object_reply_debug_line(struct reply *reply, const struct call *call,
                             const struct op_result *result);
/* OBJECT ENCODING, FREQ, IDLETIME and REFCOUNT key: reply with the property, or with null. FREQ is
 * an error for an existing key. */
enum run run_object(struct invocation *in);
/* DIGEST key (Redis 8.4): reply with the value's XXH3 hash in hexadecimal, or with null. */
enum run run_digest(struct invocation *in);
