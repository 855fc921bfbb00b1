/* base/prng.h - a seeded pseudo-random generator: xoshiro256** (Blackman and Vigna, 2018).
 *
 * Pure code draws all random numbers here, so a seed determines a run. The generator is not
 * cryptographic: secrets come from getrandom(2), through the start event. */
#pragma once

#include "base/base.h"

struct prng {
    uint64_t state[4];
};

/* Initialise the state from `seed` with splitmix64. */
void prng_init(struct prng *prng, uint64_t seed);
/* Return 64 random bits. */
uint64_t prng_next(struct prng *prng);
/* Return a uniform integer in [0, bound), for bound > 0 (Lemire, 2019). */
uint64_t prng_below(struct prng *prng, uint64_t bound);
/* Return true with probability 1 / `one_in`. Return false if `one_in` is 0. */
bool prng_chance(struct prng *prng, uint64_t one_in);
/* Return a uniform number in [0, 1). */
double prng_double(struct prng *prng);
