/* quorum/prefetch.h - prefetches the memory that a batch of messages will touch. */
#pragma once

#include "base/base.h"

struct message;
struct quorum;

enum { QUORUM_PREFETCH_MAX = 16 }; /* The most messages of one call. */

/* Bring what these messages will touch into the processor's caches. Changes nothing: it only makes
 * the calls of quorum_on_message that follow faster, since their cache misses overlap. */
void quorum_prefetch(const struct quorum *quorum, const struct message *messages, size_t count);
