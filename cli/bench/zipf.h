/* cli/bench/zipf.h - draws ranks from a Zipf distribution in constant time and memory.
 *
 * Rank k, counted from 0, has a probability proportional to 1 / (k + 1)^exponent. The method is
 * rejection-inversion (Hörmann and Derflinger, "Rejection-inversion to generate variates from
 * monotone discrete distributions", 1996). */
#pragma once

#include "base/prng.h"

struct zipf {
    uint64_t count;
    double exponent;
    double area_first, area_last; /* The range of the integral from which a point is drawn. */
};

/* Prepare a distribution over `count` (> 0) ranks with `exponent` > 0. */
void zipf_init(struct zipf *zipf, uint64_t count, double exponent);
/* Return a rank below the distribution's count. */
uint64_t zipf_next(const struct zipf *zipf, struct prng *prng);
