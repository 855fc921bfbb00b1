/* redis/command/data/flush.h - FLUSHALL and FLUSHDB.
 *
 * A flush writes one range tombstone per partition and is not atomic. In cluster mode it covers
 * only the partitions advertised at this node, because cluster clients send it to every node. A
 * range tombstone cannot be part of a commit, so a flush in a transaction deletes key by key. */
#pragma once

#include "redis/session/env.h"

/* FLUSHDB (variant 0) and FLUSHALL (1) [ASYNC|SYNC]: reply when all partitions are done, with
 * either option. A partial flush gives -UNCERTAIN. */
enum run run_flush(struct invocation *in);
