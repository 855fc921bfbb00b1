/* node/command/data/expire.h - commands that change a TTL, and the parser of expiry options. */
#pragma once

#include "node/session/env.h"

/* Flags in the variant of run_expire: the time is in milliseconds, and is a Unix time. */
enum { EXPIRE_IN_MS = 1, EXPIRE_AT = 2 };

enum expiry_unit { EXPIRY_NONE, EXPIRY_EX, EXPIRY_PX, EXPIRY_EXAT, EXPIRY_PXAT };

/* Return the unit that `word` names, in any case, or EXPIRY_NONE. */
enum expiry_unit expiry_unit_of(struct bytes word);
/* Convert `number` in `unit` to Unix ms. Return false after replying with an error if it is not a
 * positive integer, or overflows. */
bool expiry_parse(struct invocation *in, enum expiry_unit unit, struct bytes number, int64_t *out);
/* EXPIRE, PEXPIRE, EXPIREAT and PEXPIREAT key time [NX|XX|GT|LT]: reply with 1 if the TTL was set,
 * else 0. A time in the past deletes the key. Conflicting options or a time that overflows are
 * errors. */
enum run run_expire(struct invocation *in);
/* PERSIST key: remove the TTL. Reply with 1 if the key had one, else 0. */
enum run run_persist(struct invocation *in);
/* GETEX key [EX|PX|EXAT|PXAT time | PERSIST]: reply with the value or null, and change the TTL. If
 * an option repeats, the last one counts. */
enum run run_getex(struct invocation *in);
