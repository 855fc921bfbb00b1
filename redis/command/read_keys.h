/* redis/command/read_keys.h - reads that take several keys, as one quorum read for each key.
 *
 * These handlers serve requests with one key, and those in the `quorum` mode. A read fails if any
 * of its keys fails. */
#pragma once

#include "redis/session/env.h"

/* EXISTS and TOUCH key ...: count the keys that exist, including repetitions. */
enum run run_exists(struct invocation *in);
/* MGET key ...: reply with each value or null. Values over client-output-max-bytes in
 * total are an error. */
enum run run_mget(struct invocation *in);
/* LCS key1 key2 [options]: reply as lcs_reply does. */
enum run run_lcs(struct invocation *in);
