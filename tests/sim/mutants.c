#include "tests/sim/mutants.h"

#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "base/mutant.h"
#include "tests/sim/options.h"
#include "tests/sim/transcripts.h"
#include "tests/sim/trial.h"

#ifndef RINGFORT_MUTANTS

int mutants_run(char **argv, const struct sim_arguments *arguments)
{
    char path[4096];
    ssize_t size = readlink("/proc/self/exe", path, sizeof(path) - 16);
    (void)arguments;
    if (size > 0) {
        memcpy(path + size, "-mutants", sizeof("-mutants"));
        (void)execv(path, argv);
        perror(path);
    }
    return 2;
}

#else

enum mutant mutant_on = MUTANT_none;

enum { BASELINE_RUNS = 20, MINUTES_DEFAULT = 5, FIRST_PERCENT = 40, PROGRESS_S = 10 };

static const struct {
    const char *name, *guard;
} MUTANTS[MUTANTS_END] = {[MUTANT_none] = {"none", "no mutant"},
#define X(mutant, guard) [MUTANT_##mutant] = {#mutant, guard},
                          MUTANT_LIST(X)
#undef X
};

/* The fault profile of each mutant that random runs expose too rarely. */
static const enum profile PROFILES[MUTANTS_END] = {
    [MUTANT_ack_twice] = PROFILE_RESEND,
    [MUTANT_configuration_unkept] = PROFILE_MEMBERS,
    [MUTANT_turned_forward] = PROFILE_MEMBERS,
    [MUTANT_moves_overlap] = PROFILE_MEMBERS,
    [MUTANT_pairwise] = PROFILE_HOLES,
    [MUTANT_joined_first_only] = PROFILE_PIPELINE,
    [MUTANT_sync_one] = PROFILE_HANDOFF,
    [MUTANT_sync_unfenced] = PROFILE_HANDOFF,
    [MUTANT_no_joint] = PROFILE_HANDOFF,
    [MUTANT_no_drain] = PROFILE_HANDOFF,
    [MUTANT_no_fence] = PROFILE_HANDOFF,
    [MUTANT_joint_reads_old] = PROFILE_HANDOFF,
    [MUTANT_joint_writes_old] = PROFILE_HANDOFF,
    [MUTANT_forget_undrained] = PROFILE_HANDOFF,
    [MUTANT_sync_by_clock] = PROFILE_HANDOFF,
    [MUTANT_return_reuses_dots] = PROFILE_HANDOFF,
    [MUTANT_dropped_log_returns] = PROFILE_HANDOFF,
    [MUTANT_rank_by_arrival] = PROFILE_TIES,
    [MUTANT_blind_del] = PROFILE_DELETES,
    [MUTANT_no_tombstone] = PROFILE_DELETES,
    [MUTANT_residual_lost] = PROFILE_DELETES,
    [MUTANT_sync_counts_while_syncing] = PROFILE_LOGS,
    [MUTANT_sync_serves_reads] = PROFILE_LOGS,
    [MUTANT_chunk_live_clock] = PROFILE_LOGS,
    [MUTANT_chunk_early_clock] = PROFILE_LOGS,
    [MUTANT_sync_skips_own_keys] = PROFILE_STALE_DISK,
    [MUTANT_sync_late_delta] = PROFILE_LOGS,
    [MUTANT_sync_cursor_early] = PROFILE_LOGS,
    [MUTANT_sync_overtakes_load] = PROFILE_LOGS,
    [MUTANT_digest_omits] = PROFILE_VERSION_VECTORS,
    [MUTANT_reuse_actor] = PROFILE_CRASH,
    [MUTANT_retire_one_away] = PROFILE_ACTOR_GC,
    [MUTANT_retire_unsettled] = PROFILE_ACTOR_GC,
    [MUTANT_retire_hinted] = PROFILE_ACTOR_GC,
    [MUTANT_retire_writes_on] = PROFILE_ACTOR_GC,
    [MUTANT_retire_unfilled] = PROFILE_ACTOR_GC,
    [MUTANT_witness_unread] = PROFILE_CRASH,
    [MUTANT_ack_unsynced] = PROFILE_CRASH,
    [MUTANT_unsynced_reads] = PROFILE_BLACKOUT,
    [MUTANT_collect_volatile_clock] = PROFILE_BLACKOUT,
    [MUTANT_not_found_on_error] = PROFILE_UNREADABLE,
    [MUTANT_count_open_batch] = PROFILE_UNREADABLE,
    [MUTANT_numbers_restart] = PROFILE_RESTART,
    [MUTANT_expiry_lost] = PROFILE_EXPIRY,
    [MUTANT_hint_acked_unsynced] = PROFILE_SLOPPY,
    [MUTANT_hint_dropped_before_ack] = PROFILE_SLOPPY,
    [MUTANT_hint_lost_on_restart] = PROFILE_SLOPPY,
    [MUTANT_hint_never_delivered] = PROFILE_SLOPPY,
    [MUTANT_hint_overwrites] = PROFILE_SLOPPY,
    [MUTANT_hint_before_durable] = PROFILE_SLOPPY,
    [MUTANT_hint_join_loses_dot] = PROFILE_SLOPPY,
    [MUTANT_hint_counts_in_strict] = PROFILE_STRICT,
    [MUTANT_delete_leaves_no_hint] = PROFILE_SLOPPY,
    [MUTANT_no_adoption] = PROFILE_DATA_LOSS,
    [MUTANT_anchor_ignored] = PROFILE_DATA_LOSS,
    [MUTANT_peers_forget_commit] = PROFILE_DATA_LOSS,
    [MUTANT_amnesiac_keeps_actor] = PROFILE_DATA_LOSS,
    [MUTANT_amnesiac_serves] = PROFILE_DATA_LOSS,
    [MUTANT_amnesiac_joins_one] = PROFILE_DATA_LOSS,
    [MUTANT_epoch_not_noted] = PROFILE_DATA_LOSS,
    [MUTANT_stale_epoch_ack] = PROFILE_DATA_LOSS,
    [MUTANT_clean_actor_unheard] = PROFILE_DATA_LOSS,
    [MUTANT_sync_skips_unreadable] = PROFILE_REBUILD_ERRORS,
    [MUTANT_heal_untold] = PROFILE_CORRUPTION,
    [MUTANT_heal_claims] = PROFILE_CORRUPTION,
    [MUTANT_heal_forgets_all] = PROFILE_CORRUPTION,
    [MUTANT_chunk_forgotten_clock] = PROFILE_CORRUPTION,
    [MUTANT_checksum_ignored] = PROFILE_UNREADABLE,
    [MUTANT_sums_ignored] = PROFILE_SILENT_LOSS,
    [MUTANT_vanished_is_gone] = PROFILE_SILENT_LOSS,
    [MUTANT_siblings_untold] = PROFILE_SILENT_LOSS,
    [MUTANT_siblings_unasked] = PROFILE_SILENT_LOSS,
    [MUTANT_silence_ends_siblings] = PROFILE_SILENT_LOSS,
    [MUTANT_anchor_before_sync] = PROFILE_BLACKOUT,
    [MUTANT_checkpoint_unsynced] = PROFILE_BLACKOUT,
    [MUTANT_power_doubted] = PROFILE_BLACKOUT,
    [MUTANT_counter_outlives_delete] = PROFILE_COUNTERS,
    [MUTANT_counter_new_rank] = PROFILE_COUNTERS,
    [MUTANT_counter_folds_others] = PROFILE_COUNTERS,
    [MUTANT_counter_continues] = PROFILE_COUNTERS,
    [MUTANT_counter_older_too] = PROFILE_COUNTERS,
};

/* Mutants that a transcript kills. The transcripts run before any seed. */
static const bool HAS_TRANSCRIPT[MUTANTS_END] = {
    [MUTANT_ack_twice] = true,
    [MUTANT_forward_ageless] = true,
    [MUTANT_forward_age_guessed] = true,
    [MUTANT_stamp_blind_below] = true,
    [MUTANT_stamp_floor_low] = true,
    [MUTANT_stamp_no_floor] = true,
    [MUTANT_retire_one_away] = true,
    [MUTANT_retire_unsettled] = true,
    [MUTANT_retire_writes_on] = true,
    [MUTANT_retire_unfilled] = true,
    [MUTANT_retire_hinted] = true,
    [MUTANT_stamps_alike] = true,
    [MUTANT_stamp_unseen] = true,
    [MUTANT_stamp_writes_below] = true,
    [MUTANT_joined_first_only] = true,
    [MUTANT_touch_new_rank] = true,
    [MUTANT_replaced_into_clock] = true,
    [MUTANT_hlc_falls_restart] = true,
    [MUTANT_numbers_restart] = true,
    [MUTANT_amnesiac_keeps_actor] = true,
    [MUTANT_clean_actor_unheard] = true,
    [MUTANT_room_checked_late] = true,
    [MUTANT_clone_accepted] = true,
    [MUTANT_hello_unjudged] = true,
    [MUTANT_twin_proven] = true,
    [MUTANT_twin_one_refused] = true,
    [MUTANT_original_displaced] = true,
    [MUTANT_hint_for_nobody] = true,
    [MUTANT_stop_untold] = true,
    [MUTANT_stale_epoch_ack] = true,
    [MUTANT_sync_late_delta] = true,
    [MUTANT_sync_cursor_early] = true,
    [MUTANT_no_adoption] = true,
    [MUTANT_orphans_stay] = true,
    [MUTANT_fold_early] = true,
    [MUTANT_fold_forgotten] = true,
    [MUTANT_touch_alone] = true,
    [MUTANT_clear_skips_damaged] = true,
    [MUTANT_session_forgets] = true,
    [MUTANT_session_forgets_counts] = true,
    [MUTANT_session_asks_all] = true,
    [MUTANT_heal_untold] = true,
    [MUTANT_heal_claims] = true,
    [MUTANT_heal_forgets_all] = true,
    [MUTANT_sync_waits_for_lost] = true,
    [MUTANT_damaged_wait] = true,
    [MUTANT_heal_together] = true,
    [MUTANT_sync_trusts_disk] = true,
    [MUTANT_chunk_forgotten_clock] = true,
    [MUTANT_slow_is_asked] = true,
    [MUTANT_repair_drops_tombstone] = true,
    [MUTANT_repair_adopts] = true,
    [MUTANT_owner_unawares] = true,
    [MUTANT_sync_one] = true,
    [MUTANT_joint_writes_old] = true,
    [MUTANT_sync_unfenced] = true,
    [MUTANT_no_drain] = true,
    [MUTANT_no_fence] = true,
    [MUTANT_joint_reads_old] = true,
    [MUTANT_forget_undrained] = true,
    [MUTANT_sync_by_clock] = true,
    [MUTANT_return_reuses_dots] = true,
    [MUTANT_restart_explains] = true,
    [MUTANT_span_explains] = true,
    [MUTANT_span_by_wall] = true,
    [MUTANT_repair_clock] = true,
    [MUTANT_expiry_by_own] = true,
    [MUTANT_wall_alone] = true,
    [MUTANT_leap_believed] = true,
    [MUTANT_start_by_own] = true,
    [MUTANT_expiry_untold] = true,
    [MUTANT_expiry_unheard] = true,
    [MUTANT_expiry_asks_once] = true,
    [MUTANT_expiry_asks_few] = true,
    [MUTANT_absent_at_once] = true,
    [MUTANT_vanished_stays] = true,
    [MUTANT_blob_outwaited] = true,
    [MUTANT_lost_questions_stay] = true,
    [MUTANT_siblings_untold] = true,
    [MUTANT_given_up_is_gone] = true,
    [MUTANT_siblings_unasked] = true,
    [MUTANT_silence_ends_siblings] = true,
    [MUTANT_missing_drops_clear] = true,
    [MUTANT_vanished_is_gone] = true,
    [MUTANT_doubted_claims] = true,
    [MUTANT_lost_awaited] = true,
    [MUTANT_first_leaver] = true,
    [MUTANT_piece_asked_back] = true,
    [MUTANT_sums_unkept] = true,
    [MUTANT_checkpoint_unsynced] = true,
};

/* The search for a seed that kills one mutant. The child writes it, and the parent reads it after
 * the child has exited. */
struct search {
    uint64_t seeds; /* Seeds tried so far. */
    enum check check;
    pid_t child;
};

struct mutants {
    const char *program;
    const struct sim_arguments *arguments;
    struct search *searches; /* Indexed by mutant; in shared memory. */
    bool wanted[MUTANTS_END];
    unsigned total, killed, active;
    uint64_t runs_max;
    time_t begun, printed;
};

static enum check try_seed(const struct mutants *mutants, enum mutant mutant, enum profile profile,
                           uint64_t seed)
{
    struct marks marks = {{0}};
    struct sim_run_options options = mutants->arguments->run;
    struct sim_result result;
    options.swarm.seed = seed;
    if (options.swarm.profile == PROFILE_RANDOM) {
        options.swarm.profile = profile;
    }
    mutant_on = mutant;
    trial_watch();
    sim_run(&options, &marks, &result);
    if (mutant == MUTANT_seed_ignored && result.failed == CHECK_NONE) {
        uint64_t hash = result.hash;
        sim_run(&options, &marks, &result);
        return result.hash == hash ? result.failed : CHECK_DETERMINISM;
    }
    return result.failed;
}

/* Search for a seed that fails with the mutant and passes without it. */
static void run_search(const struct mutants *mutants, enum mutant mutant, double seconds)
{
    struct search *search = &mutants->searches[mutant];
    uint64_t seed = mutants->arguments->run.swarm.seed;
    if (HAS_TRANSCRIPT[mutant] && transcripts_differ(mutants->program, MUTANTS[mutant].name)) {
        search->check = CHECK_TRANSCRIPT;
        return;
    }
    while (search->seeds < mutants->runs_max && (double)clock() < seconds * CLOCKS_PER_SEC) {
        uint64_t at = seed + search->seeds++;
        enum check check = try_seed(mutants, mutant, PROFILES[mutant], at);
        if (check != CHECK_NONE &&
            (mutant == MUTANT_none ||
             try_seed(mutants, MUTANT_none, PROFILES[mutant], at) == CHECK_NONE)) {
            search->check = check;
            return;
        }
    }
}

static void start(struct mutants *mutants, enum mutant mutant, double seconds)
{
    (void)fflush(stdout);
    pid_t child = fork();
    ASSERT(child >= 0);
    if (child == 0) {
        trial_quiet(); /* Suppress the output of failed assertions. */
        run_search(mutants, mutant, seconds);
        _exit(0);
    }
    mutants->searches[mutant].child = child;
    mutants->active++;
}

static void print_progress(struct mutants *mutants, unsigned waiting)
{
    time_t now = time(NULL);
    if (now >= mutants->printed + PROGRESS_S) {
        mutants->printed = now;
        (void)fprintf(stderr, "%5ld s: %u of %u killed, %u to go\n", (long)(now - mutants->begun),
                      mutants->killed, mutants->total, waiting);
    }
}

/* Wait for any child and record whether its mutant was killed. */
static void finish_one(struct mutants *mutants)
{
    int status = 0;
    pid_t child = wait(&status);
    enum mutant mutant = MUTANT_none;
    while (mutant + 1 < MUTANTS_END && mutants->searches[mutant].child != child) {
        mutant++;
    }
    struct search *search = &mutants->searches[mutant];
    ASSERT(search->child == child);
    search->child = 0;
    if (search->check == CHECK_NONE) {
        search->check = trial_check_of_status(status);
    }
    mutants->active--;
    mutants->killed += mutant != MUTANT_none && search->check != CHECK_NONE;
}

static bool is_alive(const struct mutants *mutants, enum mutant mutant)
{
    return mutants->wanted[mutant] && mutants->searches[mutant].check == CHECK_NONE &&
           mutants->searches[mutant].seeds < mutants->runs_max;
}

static unsigned count_alive(const struct mutants *mutants)
{
    unsigned alive = 0;
    for (enum mutant mutant = MUTANT_none + 1; mutant < MUTANTS_END; mutant++) {
        alive += is_alive(mutants, mutant);
    }
    return alive;
}

/* Return the CPU seconds that all children have used, divided by the number of jobs. */
static double seconds_used(const struct mutants *mutants)
{
    struct rusage usage;
    int error = getrusage(RUSAGE_CHILDREN, &usage);
    ASSERT(error == 0);
    return (double)(usage.ru_utime.tv_sec + usage.ru_stime.tv_sec) / mutants->arguments->jobs;
}

/* Give each surviving mutant an equal share of `seconds`. */
static void round_of(struct mutants *mutants, double seconds)
{
    unsigned waiting = count_alive(mutants), jobs = mutants->arguments->jobs;
    if (waiting == 0) {
        return;
    }
    double share = seconds * MIN(jobs, waiting) / waiting;
    for (enum mutant mutant = MUTANT_none + 1; mutant < MUTANTS_END; mutant++) {
        if (!is_alive(mutants, mutant)) {
            continue;
        }
        if (mutants->active == jobs) {
            finish_one(mutants);
        }
        start(mutants, mutant, 1 + share);
        print_progress(mutants, --waiting);
    }
    while (mutants->active > 0) {
        finish_one(mutants);
        print_progress(mutants, 0);
    }
}

static void print_table(const struct mutants *mutants)
{
    (void)printf("%-32s %-10s %-32s %7s  %s\n", "mutant", "profile", "killed by", "seeds",
                 "disabled guard");
    for (enum mutant mutant = MUTANT_none + 1; mutant < MUTANTS_END; mutant++) {
        const struct search *search = &mutants->searches[mutant];
        if (mutants->wanted[mutant]) {
            (void)printf("%-32s %-10s %-32s %7" PRIu64 "  %s\n", MUTANTS[mutant].name,
                         profile_name(PROFILES[mutant]),
                         search->check == CHECK_NONE ? "SURVIVED" : check_name(search->check),
                         search->seeds, MUTANTS[mutant].guard);
        }
    }
    (void)printf("killed %u of %u in %ld s\n", mutants->killed, mutants->total,
                 (long)(time(NULL) - mutants->begun));
    (void)printf("COUNT mutants_killed %u\n", mutants->killed);
}

/* Select the mutants in the comma-separated list; NULL selects all. Return false for an unknown
 * name. */
static bool choose(struct mutants *mutants, const char *names)
{
    char guard[1024];
    (void)snprintf(guard, sizeof(guard), "%s", names == NULL ? "" : names);
    for (enum mutant mutant = MUTANT_none + 1; mutant < MUTANTS_END; mutant++) {
        mutants->wanted[mutant] = names == NULL;
    }
    for (char *rest = names == NULL ? NULL : guard, *name; (name = strsep(&rest, ",")) != NULL;) {
        enum mutant mutant = MUTANT_none + 1;
        while (mutant < MUTANTS_END && strcmp(name, MUTANTS[mutant].name) != 0) {
            mutant++;
        }
        if (mutant == MUTANTS_END) {
            (void)fprintf(stderr, "unknown mutant '%s'; see base/mutant.h for the list\n", name);
            return false;
        }
        mutants->wanted[mutant] = true;
    }
    mutants->total = count_alive(mutants);
    return true;
}

/* Return whether any selected mutant has a transcript. */
static bool has_transcript(const struct mutants *mutants)
{
    bool found = false;
    for (enum mutant mutant = MUTANT_none + 1; mutant < MUTANTS_END; mutant++) {
        found |= mutants->wanted[mutant] && HAS_TRANSCRIPT[mutant];
    }
    return found;
}

/* Return whether the first seeds pass without a mutant. */
static bool baseline_passes(struct mutants *mutants)
{
    uint64_t runs_max = mutants->runs_max;
    mutants->runs_max = MIN(runs_max, (uint64_t)BASELINE_RUNS);
    start(mutants, MUTANT_none, MINUTES_DEFAULT * 60);
    finish_one(mutants);
    mutants->runs_max = runs_max;
    const struct search *search = &mutants->searches[MUTANT_none];
    if (search->check != CHECK_NONE) {
        (void)printf("without a mutant, seed %" PRIu64 " fails: %s\n",
                     mutants->arguments->run.swarm.seed + search->seeds - 1,
                     check_name(search->check));
    }
    return search->check == CHECK_NONE;
}

int mutants_run(char **argv, const struct sim_arguments *arguments)
{
    double minutes = arguments->minutes > 0 ? arguments->minutes : MINUTES_DEFAULT;
    struct mutants mutants = {
        .program = argv[0],
        .arguments = arguments,
        .searches = trial_shared(sizeof(struct search) * MUTANTS_END),
        .runs_max = arguments->runs_given ? arguments->runs : UINT64_MAX,
        .begun = time(NULL),
        .printed = time(NULL),
    };
    if (!choose(&mutants, arguments->mutant_names)) {
        return 2;
    }
    if (!baseline_passes(&mutants)) {
        return 1;
    }
    if (has_transcript(&mutants) && transcripts_differ(argv[0], "")) {
        (void)printf("a transcript in tests/transcripts fails without a mutant\n");
        return 1;
    }
    round_of(&mutants, minutes * 60 * FIRST_PERCENT / 100);
    round_of(&mutants, MAX(minutes * 60 - seconds_used(&mutants), 1.0));
    print_table(&mutants);
    return mutants.killed == mutants.total && mutants.total > 0 ? 0 : 1;
}

#endif
