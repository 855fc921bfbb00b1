#include "tests/sim/check/skew.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/time_units.h"
#include "node/wiring.h"
#include "tests/sim/sim.h"

enum { DRIFT_MAX_MS = 500 /* The default of max-clock-drift-ms. */ };
enum {
    WAIT_MAX_MS = 10000,
    LOOK_MS = 250,
    REPORT_AGE_MS = 3000 /* Maximum age of a peer's time report. */
};

static int compare(const void *a, const void *b)
{
    int64_t x = *(const int64_t *)a, y = *(const int64_t *)b;
    return (x > y) - (x < y);
}

static int64_t median_ms(const struct sim *sim)
{
    int64_t walls[SIM_NODES_MAX];
    unsigned count = 0;
    for (unsigned i = 0; i < sim->swarm.shape.nodes; i++) {
        if (!member_has_left(sim, i)) {
            walls[count++] = node_wall_ms(sim, i);
        }
    }
    ASSERT(count > 0);
    qsort(walls, count, sizeof(walls[0]), compare);
    return walls[(count - 1) / 2] + (walls[count / 2] - walls[(count - 1) / 2]) / 2;
}

/* Find an observer `*by` that is wrong about the clock of `*whom`. Return false if there is
 * none. */
static bool misjudged(const struct sim *sim, unsigned *by, unsigned *whom)
{
    int64_t median = median_ms(sim);
    /* Drift since the last report. */
    int64_t drift_ms = sim->swarm.wall_drift_ppm * REPORT_AGE_MS / 1000000;
    for (*by = 0; *by < sim->swarm.shape.nodes; (*by)++) {
        const struct node *core = sim->nodes[*by].core;
        for (*whom = 0; core != NULL && *whom < core->members.count; (*whom)++) {
            int64_t off_ms = llabs(node_wall_ms(sim, *whom) - median);
            bool far = core->clock_skew.clocks[*whom].skewed;
            if (member_has_left(sim, *by) || member_has_left(sim, *whom)) {
                continue;
            }
            /* Excuse: A clock that is off by a quarter to twice `max-clock-drift-ms` may be
             * reported or not. */
            if (far ? off_ms + drift_ms < DRIFT_MAX_MS / 4 : off_ms > 2 * DRIFT_MAX_MS + drift_ms) {
                return true;
            }
        }
    }
    return false;
}

void skew_check(struct sim *sim)
{
    uint64_t until_ns = sim->now_ns + (uint64_t)WAIT_MAX_MS * NS_PER_MS;
    unsigned by = 0, whom = 0;
    while (sim->failed == CHECK_NONE && misjudged(sim, &by, &whom)) {
        if (sim->now_ns >= until_ns) {
            const struct member_clock *clock = &sim->nodes[by].core->clock_skew.clocks[whom];
            sim_fail(sim, CHECK_SKEW,
                     "n%u %s the wall clock of n%u, which is %" PRId64 " ms from the median",
                     by + 1, clock->skewed ? "reports a skew in" : "reports no skew in", whom + 1,
                     node_wall_ms(sim, whom) - median_ms(sim));
            return;
        }
        sim_until(sim, sim->now_ns + (uint64_t)LOOK_MS * NS_PER_MS);
    }
    for (unsigned i = 0; i < sim->swarm.shape.nodes; i++) {
        if (sim->nodes[i].core != NULL && sim->nodes[i].core->clock_skew.clocks[i].skewed) {
            sim_mark(sim, MARK_SKEW_DETECTED);
        }
    }
}
