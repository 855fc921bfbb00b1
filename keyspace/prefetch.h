/* keyspace/prefetch.h - prefetches the memory that a batch of messages will touch. */
#pragma once

#include "base/base.h"

struct message;
struct quorum;

enum { QUORUM_PREFETCH_MAX = 16 }; /* The maximum number of messages per call. */

/* Load the memory that `messages` will touch into the CPU caches. No state changes: the calls of
 * quorum_on_message that follow are faster, because their cache misses have overlapped. */
void quorum_prefetch(const struct quorum *quorum, const struct message *messages, size_t count);
