/* redis/command/quorum_database/expire.h - changes a TTL in a `quorum` database. */
#pragma once

#include "redis/session/env.h"

/* EXPIRE, PEXPIRE, EXPIREAT and PEXPIREAT key time [NX|XX|GT|LT]: reply with 1 if the TTL was set,
 * else 0. A time in the past deletes the key. Conflicting options or a time that overflows are
 * errors. */
enum run run_expire(struct invocation *in);
/* PERSIST key: remove the TTL. Reply with 1 if the key had one, else 0. */
enum run run_persist(struct invocation *in);
/* GETEX key [EX|PX|EXAT|PXAT time | PERSIST]: reply with the value or null, and change the TTL. If
 * an option repeats, the last one counts. */
enum run run_getex(struct invocation *in);
