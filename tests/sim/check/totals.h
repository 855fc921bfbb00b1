/* tests/sim/check/totals.h - statistics over many runs. */
#pragma once

#include "tests/sim/sim.h"

struct sim_totals {
    uint64_t runs, failed, events, ops, virtual_ns;
    uint64_t hash; /* The sum of the runs' event hashes, which does not depend on their order. */
    double cpu_s;
    uint64_t short_ns;  /* Virtual time of the runs shorter than a minute. */
    double short_cpu_s; /* CPU seconds of those short runs. */
    struct marks marks;
};

/* Add the result of one run. The caller maintains `failed`, `cpu_s` and `marks`. */
void totals_add(struct sim_totals *totals, const struct sim_result *result);
/* Add the totals of another process. */
void totals_join(struct sim_totals *totals, const struct sim_totals *other);
/* Return the CPU seconds that this process has used. */
double totals_cpu_seconds(void);
/* Print the summary, and with `marks` the coverage table. Return whether no run failed and, with
 * `marks`, every mark was reached. */
bool totals_print(const struct sim_totals *totals, bool marks);

/* Return the number of runs per CPU hour. */
double totals_seeds_per_hour(const struct sim_totals *totals);
/* Return virtual time divided by CPU time. */
double totals_times_real(const struct sim_totals *totals);
