/* node/command/data/keyspace.h - commands that test or delete keys, and the multi-key MGET and
 * MSET.
 *
 * A multi-key read fails if any of its keys fails. A multi-key write is not atomic: after a partial
 * failure it replies with -UNCERTAIN and names the affected keys. */
#pragma once

#include "node/session/env.h"

/* Flags in the variant of run_ttl: the reply is in milliseconds, and is a Unix time. */
enum { TTL_MS = 1, TTL_AT = 2 };

/* TYPE key: reply with "string" or "none". */
enum run run_type(struct invocation *in);
/* TTL, PTTL, EXPIRETIME and PEXPIRETIME key: reply with the time, -1 without a TTL, or -2 without a
 * key. */
enum run run_ttl(struct invocation *in);
/* EXISTS and TOUCH key ...: count the keys that exist, including repetitions. */
enum run run_exists(struct invocation *in);
/* MGET key ...: reply with each value or null. Values over client-output-max-bytes or half of
 * maxmemory-clients in total are an error. */
enum run run_mget(struct invocation *in);
/* DEL and UNLINK key ...: delete keys and reply with the number that existed. */
enum run run_del(struct invocation *in);
/* MSET key value ...: write all keys with one timestamp. A value over max-value-bytes is an error,
 * and then nothing is written. */
enum run run_mset(struct invocation *in);
