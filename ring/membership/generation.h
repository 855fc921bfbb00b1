/* ring/membership/generation.h - actor GC: removes retired actors from version vectors, a
 * generation at a time.
 *
 * Every actor belongs to the generation in which it was created. When version vectors grow long,
 * the configuration starts a new generation and every member switches to a new actor, so no more
 * dots of older generations are issued. Once a member has verified that all such dots have reached
 * every replica, it durably promises to accept no more of them under the current configuration
 * number. When all members have promised, the older generations are closed: all their dots count as
 * seen, and version vectors omit them. model/actor_gc_model.py checks the protocol.
 *
 *     generation == closed --long vectors--> generation + 1 --all promised--> closed = generation
 *
 * Both steps raise the epoch of every partition, which fences off messages sent earlier. Pure. */
#pragma once

#include "ring/membership/configuration.h"

struct generation_facts {
    bool long_vectors; /* Version vectors are long enough to justify a new generation. */
    bool promised;     /* Some member has promised under the current configuration. */
    bool all_promised; /* Every member has promised. */
    /* Some members cannot promise. A new configuration number releases the others. */
    bool promises_stuck;
};

/* Start or close a generation in `next`, which must have no change in progress and already carry
 * its new number. Return whether `next` should be proposed. */
bool generation_next(struct configuration *next, const struct generation_facts *facts);
