/* redis/command/quorum_database/write_keys.h - DEL and MSET in a `quorum` database, key by key.
 *
 * A write of several keys is not atomic: after a partial failure it replies with -UNCERTAIN and
 * names the affected keys. */
#pragma once

#include "redis/session/env.h"

/* DEL and UNLINK key ...: delete keys and reply with the number that existed. */
enum run run_del(struct invocation *in);
/* MSET key value ...: write each key. A value over max-value-bytes is an error,
 * and then nothing is written. */
enum run run_mset(struct invocation *in);
