/* quorum/blob/throttle.h - the rate limit for large values. */
#pragma once

#include "base/base.h"

struct blobs;

/* Charge `size` bytes to the rate limit for large values. Return the earliest time, in ns, at which
 * the next chunk may be handled. */
uint64_t blob_throttle(struct blobs *blobs, size_t size);
/* End the waits that the rate limit has imposed on fetches so far, and start it afresh. */
void blob_throttle_reset(struct blobs *blobs);
