/* tests/sim/check/steps.h - randomised test of ring/change.h without nodes.
 *
 * Members join, leave and fail at random. A node must not become a sole replica before it has
 * copied the partition, and must not be released before it has handed off its data. In a full
 * cluster such a bug loses data only together with other faults. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Run the test for `seed`. At the first unsafe step, describe it in `words` and return false. */
bool steps_keep_all(uint64_t seed, char *words, size_t words_size);
