/* keyspace/prefetch.h - prefetches the memory that a batch of messages will touch. */
#pragma once

#include "base/base.h"

struct message;
struct keyspace;

enum { QUORUM_PREFETCH_MAX = 16 }; /* The maximum number of messages per call. */

/* Load the memory that `messages` will touch into the CPU caches. No state changes: the calls of
 * keyspace_on_message that follow are faster, because their cache misses have overlapped. */
void keyspace_prefetch(const struct keyspace *keyspace, const struct message *messages,
                       size_t count);
