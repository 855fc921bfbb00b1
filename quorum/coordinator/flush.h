/* quorum/coordinator/flush.h - FLUSHDB and FLUSHALL: builds the range tombstone of one partition.
 */
#pragma once

#include "base/bytes.h"

struct arena;
struct coordinator;
struct merged;
struct request;

/* The value of the version that a clear writes. */
struct bytes flush_payload(struct coordinator *coordinator, const struct request *request,
                           const struct merged *merged, struct arena *arena);
/* W owners agree that there is nothing to clear. */
bool flush_is_idle(const struct coordinator *coordinator, const struct request *request);
