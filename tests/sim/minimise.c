#include "tests/sim/minimise.h"

#include <time.h>

#include "tests/sim/trial.h"

enum { TRIALS_MAX = 200, SECONDS_MAX = 60, STEPS_MAX = 12 };

struct search {
    struct sim_run_options best;
    enum check check;
    struct trial *trial;
    unsigned trials;
    time_t until;
};

static bool may_try(const struct search *search)
{
    return search->trials < TRIALS_MAX && time(NULL) < search->until;
}

/* Make `options` the best run so far if it still fails the check. Return whether it did. */
static bool take_if_failing(struct search *search, const struct sim_run_options *options)
{
    struct sim_result result;
    if (!may_try(search)) {
        return false;
    }
    search->trials++;
    trial_run(options, search->trial, &result);
    if (result.failed != search->check) {
        return false;
    }
    search->best = *options;
    return true;
}

static void fewer_faults(struct search *search)
{
    struct swarm swarm;
    for (unsigned kind = 0; kind < FAULTS_COUNT; kind++) {
        swarm_draw(&swarm, &search->best.swarm);
        if (swarm.faults[kind]) {
            struct sim_run_options options = search->best;
            options.swarm.without |= 1U << kind;
            (void)take_if_failing(search, &options);
        }
    }
}

/* Lower `*limit`, a field of search->best, from `now` by binary search. */
static void lower(struct search *search, unsigned *limit, unsigned now)
{
    struct sim_run_options *best = &search->best;
    size_t at = (size_t)((char *)limit - (char *)best);
    for (unsigned cut = now / 2, steps = 0; cut > 0 && steps < STEPS_MAX; steps++) {
        struct sim_run_options options = *best;
        *(unsigned *)(void *)((char *)&options + at) = now - cut;
        if (take_if_failing(search, &options)) {
            now -= cut;
            cut = MIN(cut, now / 2);
        } else {
            cut /= 2;
        }
    }
}

unsigned minimise(struct sim_run_options *options, enum check check)
{
    struct swarm swarm;
    struct search search = {
        .best = *options,
        .check = check,
        .trial = trial_shared(sizeof(struct trial)),
        .until = time(NULL) + SECONDS_MAX,
    };
    search.best.trace = search.best.trace_all = false;
    for (unsigned before = 0, pass = 0; pass < 3 && (pass == 0 || search.trials > before); pass++) {
        struct swarm_options had = search.best.swarm;
        before = search.trials;
        fewer_faults(&search);
        swarm_draw(&swarm, &search.best.swarm);
        lower(&search, &search.best.swarm.clients_max, swarm.clients_count);
        lower(&search, &search.best.swarm.ops_max, swarm.ops_max);
        lower(&search, &search.best.swarm.load_ms_max, (unsigned)(swarm.load_ns / 1000000));
        const struct swarm_options *has = &search.best.swarm;
        if (has->without == had.without && has->clients_max == had.clients_max &&
            has->ops_max == had.ops_max && has->load_ms_max == had.load_ms_max) {
            break;
        }
    }
    *options = search.best;
    return search.trials;
}
