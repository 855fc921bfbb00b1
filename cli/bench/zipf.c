#include "cli/bench/zipf.h"

#include <math.h>

/* Return the integral of t^-exponent from 1 to x. */
static double area(const struct zipf *zipf, double x)
{
    double power = 1 - zipf->exponent;

    return power == 0 ? log(x) : expm1(power * log(x)) / power;
}

static double area_inverse(const struct zipf *zipf, double y)
{
    double power = 1 - zipf->exponent;

    return exp(power == 0 ? y : log1p(fmax(power * y, -1)) / power);
}

void zipf_init(struct zipf *zipf, uint64_t count, double exponent)
{
    ASSERT(count > 0);
    ASSERT(exponent > 0);
    *zipf = (struct zipf){.count = count, .exponent = exponent};
    zipf->area_first = area(zipf, 1.5) - 1;
    zipf->area_last = area(zipf, (double)count + 0.5);
}

uint64_t zipf_next(const struct zipf *zipf, struct prng *prng)
{
    for (;;) {
        double y = zipf->area_first + prng_double(prng) * (zipf->area_last - zipf->area_first);
        double k = fmin(fmax(round(area_inverse(zipf, y)), 1), (double)zipf->count);
        /* The area around k is slightly larger than k's weight, and the excess is rejected. */
        if (y >= area(zipf, k + 0.5) - pow(k, -zipf->exponent)) {
            return (uint64_t)k - 1;
        }
    }
}
