/* base/groups.h - finds the equal items of an array without comparing all pairs. */
#pragma once

#include "base/bytes.h"

/* Set `firsts[i]` to the lowest index whose key equals `keys[i]`, for each of `count` keys, which
 * is at most UINT16_MAX. Return the number of distinct keys. This takes one sort. */
unsigned groups_find(const struct bytes *keys, unsigned count, uint16_t *firsts);
