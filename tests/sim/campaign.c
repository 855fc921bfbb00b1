#include "tests/sim/campaign.h"

#include <inttypes.h>
#include <poll.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "tests/sim/check/totals.h"
#include "tests/sim/faults/profile.h"
#include "tests/sim/minimise.h"
#include "tests/sim/trial.h"

enum { FAILURES_MAX = 5, PROGRESS_S = 10, POLL_MS = 200, PROFILES_PER_LINE = 5 };

/* One worker process. The struct is in shared memory, and each field has a single writer. */
struct worker {
    pid_t child;
    uint64_t seed; /* The seed that is running. */
    bool stop;     /* Set by the parent to end the campaign early. */
    bool failed;   /* `seed` failed with `failure`, and the child has exited. */
    struct sim_result failure;
    struct sim_totals totals;
    uint64_t seeds_by_profile[PROFILES_COUNT];
};

struct campaign {
    const char *program;
    const struct sim_arguments *arguments;
    struct worker *workers;
    _Atomic uint64_t *runs_begun; /* In shared memory. Each worker takes its next seed from it. */
    time_t begun, until, printed;
    unsigned failures;
};

/* Return whether the campaign chooses the profiles. Many profiles need their own shapes and faults,
 * so it does not if the options prescribe either. */
static bool tries_all_profiles(const struct campaign *campaign)
{
    const struct swarm_options *swarm = &campaign->arguments->run.swarm;
    return !campaign->arguments->aim_given && swarm->shape.nodes == 0 && swarm->with == 0;
}

/* Return whether the time is up and every profile that is due has had a seed. */
static bool is_over(const struct campaign *campaign)
{
    bool lacks_profile = tries_all_profiles(campaign) && *campaign->runs_begun < PROFILES_COUNT;
    return time(NULL) >= campaign->until && !lacks_profile;
}

static struct sim_run_options options_of(const struct campaign *campaign, uint64_t seed)
{
    struct sim_run_options options = campaign->arguments->run;
    if (tries_all_profiles(campaign)) {
        options.swarm.profile = profile_of_run(seed - campaign->arguments->run.swarm.seed);
    }
    options.swarm.seed = seed;
    return options;
}

/* In the child: run seeds until the time is up or a seed fails. */
static void work(const struct campaign *campaign, struct worker *worker)
{
    double cpu_before = worker->totals.cpu_s;
    trial_quiet();
    do { /* Run at least one seed. */
        struct sim_result result;
        worker->seed =
            campaign->arguments->run.swarm.seed + atomic_fetch_add(campaign->runs_begun, 1);
        struct sim_run_options options = options_of(campaign, worker->seed);
        worker->seeds_by_profile[options.swarm.profile]++;
        trial_watch();
        sim_run(&options, &worker->totals.marks, &result);
        totals_add(&worker->totals, &result);
        worker->totals.cpu_s = cpu_before + totals_cpu_seconds();
        if (result.failed != CHECK_NONE) {
            worker->failure = result;
            worker->failed = true;
            _exit(0);
        }
    } while (!is_over(campaign) && !worker->stop);
    _exit(0);
}

static void start(struct campaign *campaign, struct worker *worker)
{
    worker->failed = false;
    (void)fflush(stdout);
    pid_t child = fork();
    ASSERT(child >= 0);
    if (child == 0) {
        work(campaign, worker);
    }
    worker->child = child;
}

static struct sim_totals totals_of(const struct campaign *campaign)
{
    struct sim_totals totals = {0};
    for (unsigned i = 0; i < campaign->arguments->jobs; i++) {
        totals_join(&totals, &campaign->workers[i].totals);
    }
    totals.failed = campaign->failures;
    return totals;
}

static void print_progress(struct campaign *campaign)
{
    time_t now = time(NULL);
    if (now < campaign->printed + PROGRESS_S) {
        return;
    }
    campaign->printed = now;
    struct sim_totals totals = totals_of(campaign);
    (void)printf("%5ld s, %ld s left: %" PRIu64 " seeds, %" PRIu64
                 " failed, %.0f seeds per CPU hour, %.0f x real time\n",
                 (long)(now - campaign->begun), (long)(MAX(campaign->until, now) - now),
                 totals.runs, totals.failed, totals_seeds_per_hour(&totals),
                 totals_times_real(&totals));
    (void)fflush(stdout);
}

static void print_seeds_by_profile(const struct campaign *campaign)
{
    (void)printf("seeds of each profile:");
    for (enum profile profile = 0; profile < PROFILES_COUNT; profile++) {
        uint64_t seeds = 0;
        for (unsigned i = 0; i < campaign->arguments->jobs; i++) {
            seeds += campaign->workers[i].seeds_by_profile[profile];
        }
        if (profile % PROFILES_PER_LINE == 0) {
            (void)printf("\n");
        }
        (void)printf(" %12s %5" PRIu64, profile_name(profile), seeds);
    }
    (void)printf("\n");
}

static void append(const char *path, const char *text)
{
    FILE *file = fopen(path, "a");
    if (file == NULL) {
        perror(path);
        return;
    }
    (void)fputs(text, file);
    if (fclose(file) != 0) {
        perror(path);
    }
}

/* Print `text` and append it to the failures file. */
static void report_failure(const struct campaign *campaign, const char *text)
{
    (void)printf("%s", text);
    (void)fflush(stdout);
    append(campaign->arguments->failures, text);
}

static void on_failure(struct campaign *campaign, uint64_t seed, const struct sim_result *failure)
{
    char command[REPLAY_SIZE], text[2 * REPLAY_SIZE + sizeof(failure->detail)];
    struct swarm swarm;
    struct sim_run_options options = options_of(campaign, seed);
    swarm_draw(&swarm, &options.swarm);
    sim_replay_command(&options, campaign->program, command);
    (void)snprintf(text, sizeof(text),
                   "SEED=%" PRIu64 " nodes %u shape %u,%u,%u FAILED %s: %s\n  replay: %s\n", seed,
                   swarm.shape.nodes, swarm.shape.n, swarm.shape.r, swarm.shape.w,
                   check_name(failure->failed), failure->detail, command);
    report_failure(campaign, text);
    /* Minimising can take minutes. A child does it, so that other failures are reported at once. */
    pid_t child = fork();
    ASSERT(child >= 0);
    if (child > 0) {
        return;
    }
    unsigned trials = minimise(&options, failure->failed);
    sim_replay_command(&options, campaign->program, command);
    (void)snprintf(text, sizeof(text), "  minimised in %u runs: %s\n", trials, command);
    report_failure(campaign, text);
    _exit(0);
}

/* Handle the exit of a worker. Return true if the worker was restarted. */
static bool on_end(struct campaign *campaign, struct worker *worker, int status)
{
    struct sim_result failure = worker->failure;
    worker->child = 0;
    if (!worker->failed) {
        enum check check = trial_check_of_status(status);
        if (check == CHECK_NONE) {
            return false; /* The time is up. */
        }
        failure = (struct sim_result){.failed = check};
    }
    campaign->failures++;
    bool more = campaign->failures < FAILURES_MAX && !is_over(campaign);
    uint64_t seed = worker->seed;
    if (more) {
        start(campaign, worker);
    }
    for (unsigned i = 0; i < campaign->arguments->jobs; i++) {
        campaign->workers[i].stop = campaign->failures >= FAILURES_MAX;
    }
    on_failure(campaign, seed, &failure);
    return more;
}

static struct worker *worker_of(struct campaign *campaign, pid_t child)
{
    for (unsigned i = 0; i < campaign->arguments->jobs; i++) {
        if (campaign->workers[i].child == child) {
            return &campaign->workers[i];
        }
    }
    return NULL; /* The child is not a worker. */
}

int campaign_run(const char *program, const struct sim_arguments *arguments)
{
    unsigned active = arguments->jobs;
    struct campaign campaign = {
        .program = program,
        .arguments = arguments,
        .workers = trial_shared(arguments->jobs * sizeof(struct worker)),
        .runs_begun = trial_shared(sizeof(*campaign.runs_begun)),
        .begun = time(NULL),
    };
    campaign.printed = campaign.begun;
    campaign.until = campaign.begun + (time_t)(arguments->minutes * 60);
    (void)printf("first seed: %" PRIu64 " on\n", arguments->run.swarm.seed);
    for (unsigned i = 0; i < arguments->jobs; i++) {
        start(&campaign, &campaign.workers[i]);
    }
    while (active > 0) {
        int status = 0;
        pid_t child = waitpid(-1, &status, WNOHANG);
        struct worker *worker = child > 0 ? worker_of(&campaign, child) : NULL;
        if (worker != NULL) {
            active -= !on_end(&campaign, worker, status);
        } else {
            (void)poll(NULL, 0, POLL_MS);
        }
        print_progress(&campaign);
    }
    while (wait(NULL) > 0) {
        /* The remaining children are minimising failures. */
    }
    if (tries_all_profiles(&campaign)) {
        print_seeds_by_profile(&campaign);
    }
    struct sim_totals totals = totals_of(&campaign);
    return totals_print(&totals, arguments->marks) ? 0 : 1;
}
