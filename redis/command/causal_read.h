/* redis/command/causal_read.h - RF.GET, which reads the siblings of a key.
 *
 * A quorum read returns all siblings and their context. Of a string that is stored as pages, it
 * returns only the head, and the request takes two more steps:
 *
 *     quorum read -> a transaction runs GET -> quorum read
 *
 * Every change of the string writes a head of a higher rank. If both reads find the same rank, the
 * transaction has therefore read the value that the context covers. If the second read finds no
 * pages, it is the reply by itself. A string that has changed and still has pages gets -WRONGTYPE,
 * because a client would repeat -TRYAGAIN for as long as others edit it. So does a string of more
 * than VALUE_RECORD_MAX bytes, which is the limit of a causal value. Pure. */
#pragma once

#include "redis/session/env.h"

/* RF.GET key: reply with a context and the siblings that it covers, which are usually all. */
enum run run_rf_get(struct invocation *in);
