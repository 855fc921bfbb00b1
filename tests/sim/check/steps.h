/* tests/sim/check/steps.h - ring/change.h alone: members come, go and die, partitions follow.
 *
 * Nobody owns a partition alone before it has joined the old owners, and nobody is let go before it
 * has handed over what it has. Whole nodes lose data only when more comes together. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Return false, with words, at the first step that loses something. */
bool steps_keep_all(uint64_t seed, char *words, size_t words_size);
