/* quorum/record/key_range.h - the keys of some databases that begin with one prefix.
 *
 * A range stands for the keys that a scan or a flush covers, including those that do not exist yet.
 * It may include more than these, so that it has a fixed size. Pure. */
#pragma once

#include "base/bytes.h"

enum { KEY_RANGE_PREFIX_MAX = 128 };

/* All zero: no keys. */
struct key_range {
    uint16_t databases; /* A bit for each. */
    uint8_t prefix_size;
    uint8_t prefix[KEY_RANGE_PREFIX_MAX];
};

/* Return the bits of the databases that an encoded key belongs to: none for an internal key, and
 * all for the range tombstone of FLUSHALL. */
uint16_t key_range_databases_of(struct bytes key);
/* Return the prefix, which is borrowed from `range`. */
struct bytes key_range_prefix(const struct key_range *range);
/* Widen `range` to include the keys of `databases` that begin with `prefix`. Return true if it has
 * changed. */
bool key_range_add(struct key_range *range, uint16_t databases, struct bytes prefix);
/* Return true if `range` includes an encoded key, or any key that this range tombstone covers. */
bool key_range_has(const struct key_range *range, struct bytes key);
/* Return true if some key is in both ranges. */
bool key_range_overlaps(const struct key_range *a, const struct key_range *b);
