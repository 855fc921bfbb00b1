/* node/command/data/dump.h - DUMP and RESTORE, which move strings in Redis's serialization
 * format. */
#pragma once

#include "node/session/env.h"

/* DUMP key: reply with the serialized value, or with null. */
enum run run_dump(struct invocation *in);
/* RESTORE key ttl payload REPLACE [ABSTTL] [IDLETIME s] [FREQ n]: write a serialized string. The
 * TTL is in ms. A damaged payload, another type or a value over max-value-bytes is an error. So is
 * omitting REPLACE, which would need a conditional write. */
enum run run_restore(struct invocation *in);
