/* quorum/env/snitch.h - which owners are asked first: those that answer as fast as the others do.
 *
 * Masks: bit i is owner i of the partition. */
#pragma once

#include "base/base.h"

struct env;

/* Of the owners in `among` those that take much longer than the best to answer or acknowledge. */
uint32_t snitch_slow_replicas(const struct env *env, uint16_t partition, uint32_t among);
/* And those that take much longer to coordinate what we pass on. */
uint32_t snitch_slow_coordinators(const struct env *env, uint16_t partition, uint32_t among);
/* Up to `wanted` of the owners in `able`: ourselves first, slow ones last. Return how many. */
unsigned snitch_choose(const struct env *env, uint16_t partition, uint32_t able, unsigned wanted,
                       uint16_t *members);
