/* quorum/env/snitch.h - selects replicas by their measured latency, like Cassandra's dynamic
 * snitch.
 *
 * In all masks, bit i stands for replica i of the partition. */
#pragma once

#include "base/base.h"

struct env;

/* Return the replicas in `among` whose reads or writes are much slower than those of the best one.
 * This node is never slow. */
uint32_t snitch_slow_replicas(const struct env *env, uint16_t partition, uint32_t among);
/* Return snitch_slow_replicas, plus the replicas that are slow to coordinate forwarded operations
 * and are not due for a probe. */
uint32_t snitch_slow_coordinators(const struct env *env, uint16_t partition, uint32_t among);
/* Store up to `wanted` members from the replicas in `able`: this node first, slow ones last. Return
 * their number. */
unsigned snitch_choose(const struct env *env, uint16_t partition, uint32_t able, unsigned wanted,
                       uint16_t *members);
