/* redis/command/data/keyspace.h - commands on several keys, run key by key without a transaction.
 *
 * They serve databases with consistency = quorum, and reads that ask for that level.
 *
 * A multi-key read fails if any of its keys fails. A multi-key write is not atomic: after a partial
 * failure it replies with -UNCERTAIN and names the affected keys. */
#pragma once

#include "redis/session/env.h"

/* EXISTS and TOUCH key ...: count the keys that exist, including repetitions. */
enum run run_exists(struct invocation *in);
/* MGET key ...: reply with each value or null. Values over client-output-max-bytes in
 * total are an error. */
enum run run_mget(struct invocation *in);
/* DEL and UNLINK key ...: delete keys and reply with the number that existed. */
enum run run_del(struct invocation *in);
/* MSET key value ...: write each key. A value over max-value-bytes is an error,
 * and then nothing is written. */
enum run run_mset(struct invocation *in);
