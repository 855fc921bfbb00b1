/* tests/sim/main.c - the ringfort-sim program: runs seeds and reports the failures.
 *
 * The exit status is 0 if every seed passed (with --mutants: if every mutant was killed), 1 if not,
 * and 2 for a usage error. */
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>

#include "tests/lib/harnesses/coverage.h"
#include "tests/sim/campaign.h"
#include "tests/sim/check/totals.h"
#include "tests/sim/injections.h"
#include "tests/sim/mutants.h"
#include "tests/sim/options.h"
#include "tests/sim/sim.h"

enum { FAILED_MAX = 5 };

/* The seed and replay command of the current run, for the crash handler. */
static char replay_lines[REPLAY_SIZE + 64];

static void prepare_replay_lines(const char *program, const struct sim_run_options *options)
{
    char command[REPLAY_SIZE];
    struct swarm swarm;

    sim_replay_command(options, program, command);
    swarm_draw(&swarm, &options->swarm);
    (void)snprintf(replay_lines, sizeof(replay_lines),
                   "SEED=%" PRIu64 " nodes %u shape %u,%u,%u\nreplay: %s\n", options->swarm.seed,
                   swarm.shape.nodes, swarm.shape.n, swarm.shape.r, swarm.shape.w, command);
}

static void on_death(void)
{
    (void)fprintf(stderr, "%s", replay_lines);
    sim_print_running(stderr, TRACE_TAIL);
}

static void on_signal(int number)
{
    on_death();
    (void)signal(number, SIG_DFL);
    (void)raise(number);
}

/* Sanitizers end the process without a signal. */
void __sanitizer_set_death_callback(void (*callback)(void)) __attribute__((weak));

static void catch_crashes(void)
{
    (void)signal(SIGABRT, on_signal);
    if (__sanitizer_set_death_callback != NULL) {
        __sanitizer_set_death_callback(on_death);
    } else {
        (void)signal(SIGSEGV, on_signal);
    }
}

/* Run the seed again, and fail `result` if the events differ. */
static void verify(const struct sim_run_options *options, struct sim_result *result)
{
    struct sim_result again;
    struct marks ignored = {0};
    sim_run(options, &ignored, &again);
    if (again.hash != result->hash || again.events != result->events) {
        result->failed = CHECK_DETERMINISM;
        (void)snprintf(result->detail, sizeof(result->detail),
                       "hash %016" PRIx64 " after %" PRIu64 " events, then %016" PRIx64
                       " after %" PRIu64,
                       result->hash, result->events, again.hash, again.events);
    }
}

/* Run one seed. The first seed that fails is run again with tracing. */
static void run_seed(const struct sim_run_options *options, bool twice, struct sim_totals *totals)
{
    struct sim_result result, again;
    sim_run(options, &totals->marks, &result);
    totals_add(totals, &result);
    if (twice && result.failed == CHECK_NONE) {
        verify(options, &result);
    }
    if (result.failed == CHECK_NONE) {
        return;
    }
    totals->failed++;
    (void)fflush(stdout);
    if (!options->trace && !options->trace_all && totals->failed == 1) {
        struct marks ignored = {0};
        struct sim_run_options traced = *options;
        traced.trace = true;
        sim_run(&traced, &ignored, &again);
    }
    (void)fprintf(stderr, "FAILED %s: %s\n%s", check_name(result.failed), result.detail,
                  replay_lines);
}

/* Print whether the required mark was reached by the last seed that ran, and return that. */
static bool report_mark(const char *name, uint64_t last_seed, uint64_t runs)
{
    if (coverage_hits() == 0) {
        (void)printf("FAILED: none of %" PRIu64 " runs reached the coverage mark %s\n", runs, name);
        return false;
    }
    (void)printf("seed %" PRIu64 " reached the coverage mark %s\n", last_seed, name);
    return true;
}

static int run_seeds(const char *program, const struct sim_arguments *arguments)
{
    struct sim_totals totals = {0};
    struct sim_run_options run = arguments->run;
    uint64_t runs = arguments->seed_given && !arguments->runs_given ? 1 : arguments->runs;
    coverage_watch(arguments->required_mark);
    for (uint64_t i = 0; i < runs && totals.failed < FAILED_MAX && coverage_hits() == 0; i++) {
        run.swarm.seed = arguments->run.swarm.seed + i;
        prepare_replay_lines(program, &run);
        run_seed(&run, arguments->verify, &totals);
    }
    totals.cpu_s = totals_cpu_seconds();
    bool reached = arguments->required_mark == NULL ||
                   report_mark(arguments->required_mark, run.swarm.seed, totals.runs);
    return totals_print(&totals, arguments->marks) && reached ? 0 : 1;
}

int main(int argc, char **argv)
{
    struct sim_arguments arguments;
    if (!sim_arguments_parse(argc, argv, &arguments)) {
        return 2;
    }
    if (arguments.mutants) {
        return mutants_run(argv, &arguments);
    }
    if (arguments.manual != NULL) {
        return injections_run(arguments.manual);
    }
    if (arguments.minutes > 0) {
        return campaign_run(argv[0], &arguments);
    }
    catch_crashes();
    return run_seeds(argv[0], &arguments);
}
