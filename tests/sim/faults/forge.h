/* tests/sim/faults/forge.h - contexts taken apart: what they name, and what a hostile or broken
 * client would make of them. */
#pragma once

#include "base/arena.h"
#include "base/bytes.h"
#include "base/prng.h"
#include "quorum/record/dotset.h"

/* The dots that a token of this cluster names, in `arena`. Return how many; 0 too when it is none.
 */
uint32_t forge_dots(struct bytes token, struct arena *arena, struct dot **out);

/* Return the token with one character changed. */
struct bytes forge_damage(struct bytes token, struct prng *prng, struct arena *arena);
/* Return the token with one bit of its contents changed and its checksum made to fit again: only
 * what authenticates it can tell. Empty when the token is too short to be one. */
struct bytes forge_contents(struct bytes token, struct prng *prng, struct arena *arena);
