/* quorum/round/quorum_sizes.h - turns the R and W of a request into the replicas that must respond.
 *
 * Suppose that a partition moves from {n1, n2, n3} to {n1, n2, n4}, and that W is 2. During the
 * move, a write needs two replicas of the old set and two of the new one. n1 and n2 suffice, but n3
 * and n4 do not. A regional scope restricts or extends the sets in the same way.
 * model/move_model.py and model/region_model.py are the specification. */
#pragma once

#include "quorum/record/tally.h"

struct env;
struct round_options;

/* Set `*r` and `*w` to the read and write quorums for `options`, under the current placement of its
 * partition. */
void quorum_sizes_compute(const struct env *env, const struct round_options *options,
                          struct tally *r, struct tally *w);
