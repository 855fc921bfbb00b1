/* tests/sim/check/reconfiguration.h - randomised test of ring/membership/change.h without nodes.
 *
 * Members join, leave and fail at random. A node must not become a sole replica before it has
 * copied the partition, and must not be released before it has handed off its data. In a full
 * cluster such a bug loses data only together with other faults. */
#pragma once

#include <stddef.h>
#include <stdint.h>

/* Run the test for `seed`. At the first unsafe step, describe it in `detail` and return false. */
bool reconfiguration_check(uint64_t seed, char *detail, size_t detail_size);
