/* quorum/record/timestamp.h - bounds on the hybrid timestamps that a node accepts from outside.
 *
 * A hybrid timestamp is unix ms << 16 | logical (Kulkarni et al., Logical Physical Clocks, 2014).
 * A clock that runs ahead loses no write, because every later timestamp is higher. A clock that
 * wraps around does, so no input may bring it near the end of its range. Pure. */
#pragma once

#include "base/base.h"

/* The limit is generous because a cluster must keep working with a wall clock that was reset to
 * 1970, and with timestamps that a wrong wall clock once issued. */
enum { TIMESTAMP_AHEAD_YEARS = 100 };

/* No valid timestamp is higher, whatever the wall clock says (the year 6429). */
#define TIMESTAMP_MAX ((uint64_t)INT64_MAX)

/* Return the highest timestamp that a peer, a token or the store may present when the wall clock
 * shows `wall_ms` (unix ms). The limit advances with time, so a clock that was pushed up to the
 * limit can still issue timestamps that peers accept. */
static inline uint64_t timestamp_limit(int64_t wall_ms)
{
    uint64_t ahead_ms = TIMESTAMP_AHEAD_YEARS * 365ULL * 24 * 3600 * 1000;

    return MIN((uint64_t)MAX(wall_ms, (int64_t)0) + ahead_ms, TIMESTAMP_MAX >> 16) << 16;
}
