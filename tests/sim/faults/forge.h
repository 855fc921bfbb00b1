/* tests/sim/faults/forge.h - decodes, corrupts and forges causal contexts. */
#pragma once

#include "base/arena.h"
#include "base/bytes.h"
#include "base/prng.h"
#include "quorum/record/dotset.h"

/* Decode the dots of a context into `*out`, which is allocated in `arena`. Return their number, or
 * 0 if the context is malformed. */
uint32_t forge_dots(struct bytes token, struct arena *arena, struct dot **out);

/* Return a copy of `token`, in `arena`, with one character changed. */
struct bytes forge_damage(struct bytes token, struct prng *prng, struct arena *arena);
/* Return a copy of `token`, in `arena`, with one bit flipped and a matching checksum, so that only
 * the MAC can reveal the change. The result is empty if the token is too short. */
struct bytes forge_contents(struct bytes token, struct prng *prng, struct arena *arena);
