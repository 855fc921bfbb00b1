/* ring/slot.h - maps keys to Redis Cluster hash slots, and slots to partitions.
 *
 * Cluster clients compute slots themselves, so the mapping must match the Redis Cluster
 * specification exactly ("Key distribution model" and "Hash tags"). A partition is one of Q equal
 * ranges of slots, where Q is a power of two. Pure. */
#pragma once

#include "base/bytes.h"

enum { SLOTS_COUNT = 16384 };

/* Return the CRC-16/XMODEM of the key's hash tag, modulo SLOTS_COUNT. The hash tag is the text
 * between the first '{' and the next '}'. If that text is missing or empty, the whole key is
 * hashed. */
uint16_t slot_of(struct bytes key);
/* Return true if the key has a hash tag. All keys that begin with it then have its slot. */
bool slot_has_tag(struct bytes key);
/* Return whether the count is a power of two in 1..SLOTS_COUNT, as the functions below require. */
bool slot_partitions_count_valid(uint32_t partitions_count);
/* Return the partition that contains `slot`. */
uint16_t slot_partition(uint16_t slot, uint32_t partitions_count);
/* Return the lowest slot of `partition`, or SLOTS_COUNT if `partition == partitions_count`.
 * Partition p therefore covers first(p) to first(p + 1) - 1. */
uint16_t slot_partition_first(uint32_t partition, uint32_t partitions_count);
