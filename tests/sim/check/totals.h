/* tests/sim/check/totals.h - what many runs came to, and its figures. */
#pragma once

#include <stdbool.h>

#include "tests/sim/sim.h"

struct sim_totals {
    uint64_t runs, failed, events, ops, virtual_ns;
    double cpu_s;
    uint64_t short_ns;  /* Virtual time of the runs that were no long ones, */
    double short_cpu_s; /* and what they took. */
    struct marks marks;
};

void totals_add(struct sim_totals *totals, const struct sim_result *result);
/* Add what another process came to. */
void totals_join(struct sim_totals *totals, const struct sim_totals *other);
/* CPU seconds of this process. */
double totals_cpu_seconds(void);
/* Print the last lines of every run of the program. With `marks`, the table of what was reached
 * too. Return whether nothing failed and, with `marks`, all was reached. */
bool totals_print(const struct sim_totals *totals, bool marks);
double totals_seeds_per_hour(const struct sim_totals *totals);
/* Virtual time of the cluster over processor time: so on each core. */
double totals_times_real(const struct sim_totals *totals);
