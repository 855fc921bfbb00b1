#include "tests/sim/check/totals.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/resource.h>

static const uint64_t LONG_NS = 60000000000;

double totals_cpu_seconds(void)
{
    struct rusage usage;
    (void)getrusage(RUSAGE_SELF, &usage);
    return (double)(usage.ru_utime.tv_sec + usage.ru_stime.tv_sec) +
           (double)(usage.ru_utime.tv_usec + usage.ru_stime.tv_usec) / 1e6;
}

void totals_add(struct sim_totals *totals, const struct sim_result *result)
{
    totals->runs++;
    totals->events += result->events;
    totals->hash += result->hash;
    totals->ops += result->ops;
    totals->virtual_ns += result->virtual_ns;
    if (result->virtual_ns < LONG_NS) {
        totals->short_ns += result->virtual_ns;
        totals->short_cpu_s += result->cpu_s;
    }
}

void totals_join(struct sim_totals *totals, const struct sim_totals *other)
{
    totals->runs += other->runs;
    totals->failed += other->failed;
    totals->events += other->events;
    totals->hash += other->hash;
    totals->ops += other->ops;
    totals->virtual_ns += other->virtual_ns;
    totals->cpu_s += other->cpu_s;
    totals->short_ns += other->short_ns;
    totals->short_cpu_s += other->short_cpu_s;
    for (unsigned i = 0; i < MARKS_COUNT; i++) {
        totals->marks.counts[i] += other->marks.counts[i];
    }
    for (enum excuse i = 0; i < EXCUSES_COUNT; i++) {
        totals->marks.excuses[i] += other->marks.excuses[i];
    }
}

double totals_seeds_per_hour(const struct sim_totals *totals)
{
    return totals->cpu_s > 0 ? (double)totals->runs / totals->cpu_s * 3600 : 0;
}

double totals_times_real(const struct sim_totals *totals)
{
    return totals->cpu_s > 0 ? (double)totals->virtual_ns / 1e9 / totals->cpu_s : 0;
}

/* Return virtual time divided by CPU time for runs shorter than a minute, which are busier. */
static double short_times_real(const struct sim_totals *totals)
{
    return totals->short_cpu_s > 0 ? (double)totals->short_ns / 1e9 / totals->short_cpu_s : 0;
}

static void print_marks(const struct sim_totals *totals)
{
    (void)printf("%-24s %12s  %s\n", "mark", "count", "meaning");
    for (enum mark mark = 0; mark < MARKS_COUNT; mark++) {
        (void)printf("%-24s %12" PRIu64 "  %s\n", mark_name(mark), totals->marks.counts[mark],
                     mark_description(mark));
    }
}

/* Print the marks that no run reached, and return their number. */
static unsigned print_unreached(const struct sim_totals *totals)
{
    unsigned unreached = 0;
    for (enum mark mark = 0; mark < MARKS_COUNT; mark++) {
        if (totals->marks.counts[mark] == 0) {
            (void)printf("%s %s", unreached++ == 0 ? "unreached:" : ",", mark_name(mark));
        }
    }
    if (unreached > 0) {
        (void)printf("\n");
    }
    return unreached;
}

static void print_excuses(const struct sim_totals *totals)
{
    (void)printf("runs with each excuse:");
    for (enum excuse i = 0; i < EXCUSES_COUNT; i++) {
        (void)printf("%s %s %" PRIu64, i == 0 ? "" : ",", excuses_row(i)->name,
                     totals->marks.excuses[i]);
    }
    (void)printf("\n");
}

bool totals_print(const struct sim_totals *totals, bool marks)
{
    if (marks) {
        print_marks(totals);
    }
    unsigned unreached = print_unreached(totals);
    print_excuses(totals);
    const uint64_t *counts = totals->marks.counts;
    (void)printf(
        "%" PRIu64 " runs, %" PRIu64 " failed; %" PRIu64 " commands done, %" PRIu64
        " membership changes, %" PRIu64 " events, %.0f virtual seconds, %.1f CPU seconds\n",
        totals->runs, totals->failed, totals->ops,
        counts[MARK_JOIN] + counts[MARK_LEAVE] + counts[MARK_REMOVED] + counts[MARK_REPLACED],
        totals->events, (double)totals->virtual_ns / 1e9, totals->cpu_s);
    (void)printf("%.0f seeds per CPU hour, %.0f x real time on each core (%.0f x in runs of less "
                 "than a minute), %.0f ns per event\n",
                 totals_seeds_per_hour(totals), totals_times_real(totals), short_times_real(totals),
                 totals->cpu_s * 1e9 / (double)MAX(totals->events, (uint64_t)1));
    (void)printf("event hash %016" PRIx64 "\n", totals->hash);
    (void)printf("COUNT sim_runs %" PRIu64 "\n", totals->runs);
    return totals->failed == 0 && (!marks || unreached == 0);
}
