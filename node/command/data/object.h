/* node/command/data/object.h - declarations of object.c. */
#pragma once

#include "node/session/env.h"

/* How Redis would keep a string in memory: int, embstr or raw. */
const char *value_encoding(struct bytes value);
/* Create clients->uses, the table of recent reads for OBJECT IDLETIME. */
void use_init(struct clients *clients);
/* Free clients->uses. */
void use_release(struct clients *clients);
/* Keys that are read, for OBJECT IDLETIME (node/command/data/object.c). `position`: see
 * key_position. */
void use_note(struct clients *clients, uint8_t database, uint64_t position);
/* The line of DEBUG OBJECT about what was found at `call->position`. */
void reply_object_details(struct reply *reply, const struct call *call,
                          const struct op_result *result);
enum run run_object(struct invocation *in);
enum run run_digest(struct invocation *in);
