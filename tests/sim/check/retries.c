/* tests/sim/check/retries.c - checks the commands that a tool repeats until they succeed. */
#include "tests/sim/check/retries.h"

#include "base/time_units.h"
#include "tests/sim/faults/replica_moves.h"
#include "tests/sim/sim.h"

/* The heartbeats of a real cluster spread a configuration within this time. replica_moves.h takes
 * their place, and can withhold a move for much longer. */
enum { SPREAD_MS = 3000 };

bool retries_on_failure(struct sim *sim, struct retries *retries, uint64_t sent_ns, bool must_serve)
{
    if (!must_serve) {
        retries->since_ns = 0;
        return false;
    }
    if (retries->since_ns == 0) {
        retries->since_ns = sent_ns;
    }
    if (sim->now_ns - retries->since_ns >= SPREAD_MS * NS_PER_MS) {
        replica_moves_spread(sim);
    }
    return sim->now_ns - retries->since_ns >= RETRIES_MAX_MS * NS_PER_MS;
}

void retries_on_progress(struct retries *retries)
{
    retries->since_ns = 0;
}

bool retries_are_running(const struct retries *retries)
{
    return retries->since_ns != 0;
}
