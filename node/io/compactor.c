#include "node/io/compactor.h"

#include "base/time_units.h"
#include "storage/rocks_wal.h"

#include <errno.h>
#include <time.h>

enum {
    PLAN_TICKS = 5,
    PLAN_URGENT_TICKS = 2,
    STOP_POLL_MS = 10,
    DROP_PAUSE_FACTOR = 8,
};

void compactor_init(struct compactor *compactor, struct storage *storage, const char *directory,
                    uint32_t age_s)
{
    *compactor = (struct compactor){.storage = storage};
    rocks_pass_init(&compactor->pass, directory, age_s);
}

/* Wait for up to `duration_ns`. Return true if the thread must stop. */
static bool wait_for_stop(struct compactor *compactor, uint64_t duration_ns)
{
    struct timespec until;

    clock_gettime(CLOCK_MONOTONIC, &until);
    duration_ns += (uint64_t)until.tv_nsec;
    until.tv_sec += (time_t)(duration_ns / NS_PER_SECOND);
    until.tv_nsec = (long)(duration_ns % NS_PER_SECOND);
    while (sem_clockwait(&compactor->stop, CLOCK_MONOTONIC, &until) != 0) {
        if (errno != EINTR) {
            return false;
        }
    }
    return true;
}

static uint64_t stored_bytes(struct storage *storage)
{
    struct storage_stats stats;

    storage_stats(storage, &stats);
    return stats.disk_bytes + stats.unflushed_bytes;
}

/* The state of the thread. */
struct worker {
    struct compactor *compactor;
    uint64_t pause_ns; /* Precedes the next step. */
    bool is_stopped;
    enum err err;
};

static bool can_continue(const struct worker *worker)
{
    return worker->err == OK && !worker->is_stopped;
}

/* Compact the dropped ranges that are due. Return how long the longest of them has taken. */
static uint64_t run_drops(struct worker *worker)
{
    uint64_t longest_ns = 0;
    enum err err = OK;

    while (err == OK && can_continue(worker)) {
        worker->is_stopped = wait_for_stop(worker->compactor, 0);
        if (!worker->is_stopped) {
            uint64_t began_ns = uv_hrtime();
            err = rocks_compaction_run_drop(worker->compactor->storage);
            uint64_t took_ns = uv_hrtime() - began_ns;
            longest_ns = MAX(longest_ns, took_ns);
        }
    }
    if (err == ERR_IO) {
        worker->err = err;
    }
    return longest_ns;
}

/* A table file can span many partitions, and a slow move drops them one after another. The pause
 * lets several drops share the next rewrite of that file. It is left out if space is short. */
static void run_drops_and_pause(struct worker *worker)
{
    uint64_t longest_ns = run_drops(worker);

    if (can_continue(worker) && atomic_load(&worker->compactor->spare_bytes) > 0) {
        worker->is_stopped = wait_for_stop(worker->compactor, DROP_PAUSE_FACTOR * longest_ns);
    }
}

static void run_step(struct worker *worker, const struct rocks_step *step)
{
    struct compactor *compactor = worker->compactor;

    worker->is_stopped = wait_for_stop(compactor, worker->pause_ns);
    (void)run_drops(worker);
    if (can_continue(worker)) {
        uint64_t began_ns = uv_hrtime();
        worker->err = rocks_compaction_run(compactor->storage, step);
        atomic_fetch_add(&compactor->done_bytes, step->bytes);
        bool pauses =
            compactor->reason != COMPACTOR_REQUEST && compactor->reason != COMPACTOR_GARBAGE;
        worker->pause_ns = pauses ? uv_hrtime() - began_ns : 0;
    }
}

/* Run the next sweep of the garbage collection. Return false if there is none. */
static bool run_sweep(struct worker *worker)
{
    struct compactor *compactor = worker->compactor;
    uint64_t spare_bytes = atomic_load(&compactor->spare_bytes);
    struct rocks_plan sweep;

    worker->err = rocks_plan_sweep(compactor->storage, &compactor->gc, spare_bytes, &sweep);
    for (size_t i = 0; i < sweep.count && can_continue(worker); i++) {
        if (spare_bytes > 0 && atomic_load(&compactor->spare_bytes) == 0) {
            break; /* Writes have taken the space for this sweep. The next one is smaller. */
        }
        run_step(worker, &sweep.steps[i]);
    }
    bool has_run = sweep.count > 0;
    if (has_run && rocks_compaction_end_sweep(compactor->storage) != OK) {
        worker->err = ERR_IO;
    }
    rocks_plan_release(&sweep);
    return has_run;
}

static void run(void *context)
{
    struct compactor *compactor = context;
    uint64_t before = stored_bytes(compactor->storage);
    struct worker worker = {.compactor = compactor, .err = rocks_flush(compactor->storage)};

    if (compactor->reason == COMPACTOR_DROP) {
        run_drops_and_pause(&worker);
    }
    for (size_t i = 0; i < compactor->count && can_continue(&worker); i++) {
        run_step(&worker, &compactor->steps[i]);
        atomic_fetch_add(&compactor->done_count, can_continue(&worker));
    }
    while (can_continue(&worker) && run_sweep(&worker)) {
    }
    rocks_compaction_wake(compactor->storage);
    uint64_t after = stored_bytes(compactor->storage);
    compactor->freed_bytes = before - MIN(after, before);
    compactor->err = worker.err;
    atomic_store(&compactor->is_done, true);
}

/* Run `count` steps of compactor->plan, or else of the pass, and then compactor->gc. */
static void start(struct compactor *compactor, const struct rocks_step *steps, size_t count,
                  enum compactor_reason reason)
{
    ASSERT(!compactor->is_running);
    compactor->steps = steps;
    compactor->count = count;
    compactor->recorded = 0;
    atomic_store(&compactor->done_count, 0);
    compactor->is_running = true;
    compactor->reason = reason;
    compactor->is_stopping = false;
    atomic_store(&compactor->done_bytes, 0);
    atomic_store(&compactor->is_done, false);
    (void)sem_init(&compactor->stop, 0, 0);
    int result = uv_thread_create(&compactor->thread, run, compactor);
    ASSERT(result == 0);
}

static void start_plan(struct compactor *compactor, enum compactor_reason reason)
{
    compactor->gc = compactor->plan.gc;
    start(compactor, compactor->plan.steps, compactor->plan.count, reason);
}

static void ask_to_stop(struct compactor *compactor)
{
    if (compactor->is_running && !compactor->is_stopping) {
        compactor->is_stopping = true;
        (void)sem_post(&compactor->stop);
    }
}

static void join(struct compactor *compactor)
{
    uv_thread_join(&compactor->thread);
    (void)sem_destroy(&compactor->stop);
    if (compactor->reason != COMPACTOR_AGE && compactor->reason != COMPACTOR_REOPENING) {
        rocks_plan_release(&compactor->plan);
    } else if (compactor->reason == COMPACTOR_AGE && compactor->count == 0) {
        rocks_pass_advance_gc(&compactor->pass, &compactor->gc);
    }
    bool rewrites_all =
        compactor->reason == COMPACTOR_REQUEST || compactor->reason == COMPACTOR_FILTERS;
    if (rewrites_all && atomic_load(&compactor->done_count) == compactor->count &&
        !compactor->is_stopping) { /* An aborted step counts as done. */
        rocks_on_rewritten(compactor->storage);
    }
    compactor->is_running = false;
}

/* Report the progress of the running plan, and join its thread once it is done. */
static void follow(struct compactor *compactor, bool has_space)
{
    struct compaction_report *report = &compactor->report;
    bool is_done = atomic_load(&compactor->is_done);

    /* The thread reads no step that it has counted, so the last call may free them. */
    for (; compactor->reason == COMPACTOR_AGE &&
           compactor->recorded < atomic_load(&compactor->done_count);
         compactor->recorded++) {
        rocks_pass_advance(&compactor->pass);
    }
    if (compactor->reason == COMPACTOR_REQUEST && !compactor->is_stopping) {
        /* The bytes of a sweep are an estimate, and files without garbage need none. */
        uint64_t done_bytes =
            is_done && compactor->err == OK ? UINT64_MAX : atomic_load(&compactor->done_bytes);
        report->done_bytes = MIN(done_bytes, report->total_bytes);
        if (is_done) {
            report->state = compactor->err == OK ? COMPACTION_DONE : COMPACTION_FAILED;
            report->freed_bytes = compactor->freed_bytes;
        } else if (!has_space) {
            report->state = COMPACTION_NO_SPACE;
        }
    }
    if (is_done) {
        join(compactor);
        return;
    }
    if (!has_space) {
        ask_to_stop(compactor);
    }
    rocks_compaction_resume_flush(compactor->storage);
}

static void start_requested(struct compactor *compactor, bool has_space)
{
    compactor->is_requested = false;
    rocks_wal_delete_dropped(compactor->pass.directory, UINT64_MAX);
    if (!has_space) {
        compactor->report.state = COMPACTION_NO_SPACE;
        return;
    }
    rocks_plan_all(compactor->storage, true /* rewrites_all */, &compactor->plan);
    struct storage_stats stats;
    storage_stats(compactor->storage, &stats);
    compactor->report.total_bytes = stats.disk_bytes;
    start_plan(compactor, COMPACTOR_REQUEST);
}

/* Start the steps or the garbage collection of the pass. Return false if neither is due. */
static bool start_pass(struct compactor *compactor)
{
    struct rocks_pass *pass = &compactor->pass;
    uint64_t now_s = (uint64_t)time(NULL);
    size_t count = rocks_pass_count_due(pass, compactor->storage, now_s);

    compactor->gc = (struct rocks_gc){0};
    if (count == 0 && !rocks_pass_is_gc_due(pass, now_s, &compactor->gc)) {
        return false;
    }
    start(compactor, count > 0 ? &pass->plan.steps[pass->next] : NULL, count, COMPACTOR_AGE);
    return true;
}

/* Start a plan if the filters must be rewritten or ranges have shrunk. Return false otherwise. */
static bool start_needed(struct compactor *compactor, uint64_t *shrinkage)
{
    if (rocks_needs_rewrite(compactor->storage)) {
        rocks_plan_all(compactor->storage, true /* rewrites_all */, &compactor->plan);
        compactor->plan.gc = (struct rocks_gc){0}; /* Blob files have no filters. */
        start_plan(compactor, COMPACTOR_FILTERS);
        return true;
    }
    rocks_plan_shrunk(compactor->storage, &compactor->planner, shrinkage, &compactor->plan);
    if (compactor->plan.count == 0) {
        rocks_plan_release(&compactor->plan);
        return false;
    }
    start_plan(compactor, COMPACTOR_SHRINKAGE);
    return true;
}

/* Take the next step towards reopening the store: end the running plan, flush, or reopen. The
 * reopening holds up all reads and writes, and the flush leaves it only one tick's writes to
 * replay. Those are few, because the store counts as behind meanwhile, so bulk work waits. */
static void advance_reopening(struct compactor *compactor, bool has_flushed)
{
    if (compactor->is_running) {
        compactor->is_requested = compactor->report.state == COMPACTION_RUNNING;
        ask_to_stop(compactor);
    } else if (has_flushed) {
        rocks_reopen(compactor->storage);
        compactor->awaits_reopening = false;
    } else {
        compactor->gc = (struct rocks_gc){0};
        start(compactor, NULL, 0, COMPACTOR_REOPENING);
    }
}

void compactor_tick(struct compactor *compactor, uint64_t *shrinkage, bool has_space,
                    uint64_t spare_bytes)
{
    bool was_flushing = compactor->is_running && compactor->reason == COMPACTOR_REOPENING;
    bool has_due_drop = rocks_has_due_drop(compactor->storage, has_space);

    atomic_store(&compactor->spare_bytes, spare_bytes);
    if (compactor->is_running) {
        follow(compactor, has_space);
    }
    compactor->awaits_reopening = has_space && rocks_needs_reopen(compactor->storage);
    if (compactor->awaits_reopening) {
        advance_reopening(compactor, was_flushing);
    }
    if (compactor->is_running) {
        return;
    }
    if (compactor->is_requested) {
        start_requested(compactor, has_space);
        return;
    }
    if (has_due_drop) {
        rocks_plan_after_drops(compactor->storage, &compactor->plan);
        start_plan(compactor, COMPACTOR_DROP);
        return;
    }
    /* Only idle ticks count, so that neither kind of plan can keep the other from starting. */
    bool may_plan = ++compactor->ticks % (spare_bytes == 0 ? PLAN_URGENT_TICKS : PLAN_TICKS) == 0;
    if (!has_space || (may_plan && start_needed(compactor, shrinkage)) || start_pass(compactor)) {
        return;
    }
    if (rocks_plan_garbage(compactor->storage, &compactor->planner, spare_bytes,
                           &compactor->plan)) {
        start_plan(compactor, COMPACTOR_GARBAGE);
    }
}

void compactor_request(struct compactor *compactor)
{
    ask_to_stop(compactor);
    compactor->is_requested = true;
    compactor->report = (struct compaction_report){.state = COMPACTION_RUNNING};
}

void compactor_cancel(struct compactor *compactor)
{
    if (compactor->report.state == COMPACTION_RUNNING) {
        ask_to_stop(compactor);
        compactor->is_requested = false;
        compactor->report.state = COMPACTION_CANCELLED;
    }
}

void compactor_fail_request(struct compactor *compactor)
{
    if (compactor->report.state == COMPACTION_RUNNING) {
        compactor->is_requested = false;
        compactor->report.state = COMPACTION_FAILED;
    }
}

void compactor_release(struct compactor *compactor)
{
    if (compactor->is_running) {
        ask_to_stop(compactor);
        rocks_compaction_abort(compactor->storage);
        while (!atomic_load(&compactor->is_done)) {
            rocks_compaction_resume_flush(compactor->storage);
            uv_sleep(STOP_POLL_MS);
        }
        join(compactor);
    }
    rocks_pass_release(&compactor->pass);
}
