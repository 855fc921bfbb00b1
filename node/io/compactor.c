#include "node/io/compactor.h"

#include "base/time_units.h"
#include "storage/rocks_wal.h"

#include <errno.h>
#include <time.h>

enum {
    PLAN_TICKS = 5,
    PLAN_URGENT_TICKS = 2,
    STOP_POLL_MS = 10,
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

    clock_gettime(CLOCK_REALTIME, &until);
    duration_ns += (uint64_t)until.tv_nsec;
    until.tv_sec += (time_t)(duration_ns / NS_PER_SECOND);
    until.tv_nsec = (long)(duration_ns % NS_PER_SECOND);
    while (sem_timedwait(&compactor->stop, &until) != 0) {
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

static void run(void *context)
{
    struct compactor *compactor = context;
    uint64_t before = stored_bytes(compactor->storage), pause_ns = 0;
    enum err err = rocks_flush(compactor->storage);

    for (size_t i = 0; i < compactor->count && err == OK && !wait_for_stop(compactor, pause_ns);
         i++) {
        uint64_t began_ns = uv_hrtime();
        err = rocks_compaction_run(compactor->storage, &compactor->steps[i]);
        atomic_fetch_add(&compactor->done_bytes, compactor->steps[i].bytes);
        atomic_fetch_add(&compactor->done_count, err == OK);
        pause_ns = compactor->is_forced ? 0 : uv_hrtime() - began_ns;
    }
    rocks_compaction_wake(compactor->storage);
    uint64_t after = stored_bytes(compactor->storage);
    compactor->freed_bytes = before - MIN(after, before);
    compactor->err = err;
    atomic_store(&compactor->is_done, true);
}

/* Run `count` steps of compactor->plan, or else of the pass. */
static void start(struct compactor *compactor, const struct rocks_step *steps, size_t count,
                  bool is_forced)
{
    ASSERT(!compactor->is_running);
    compactor->steps = steps;
    compactor->count = count;
    compactor->recorded = 0;
    atomic_store(&compactor->done_count, 0);
    compactor->is_running = true;
    compactor->is_forced = is_forced;
    compactor->is_stopping = false;
    atomic_store(&compactor->done_bytes, 0);
    atomic_store(&compactor->is_done, false);
    (void)sem_init(&compactor->stop, 0, 0);
    int result = uv_thread_create(&compactor->thread, run, compactor);
    ASSERT(result == 0);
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
    if (!compactor->is_pass && compactor->count > 0) {
        rocks_plan_release(&compactor->plan);
    }
    if (compactor->rewrites_all && atomic_load(&compactor->done_count) == compactor->count &&
        !compactor->is_stopping) { /* An aborted step counts as done. */
        rocks_on_rewritten(compactor->storage);
    }
    compactor->is_running = compactor->is_pass = compactor->rewrites_all = false;
}

/* Report the progress of the running plan, and join its thread once it is done. */
static void follow(struct compactor *compactor, bool has_space)
{
    struct compaction_report *report = &compactor->report;
    bool is_done = atomic_load(&compactor->is_done);

    /* The thread reads no step that it has counted, so the last call may free them. */
    for (; compactor->is_pass && compactor->recorded < atomic_load(&compactor->done_count);
         compactor->recorded++) {
        rocks_pass_advance(&compactor->pass);
    }
    if (compactor->is_forced && !compactor->is_stopping) {
        report->done_bytes = atomic_load(&compactor->done_bytes);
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

static void start_rewrite(struct compactor *compactor, bool is_forced)
{
    rocks_plan_all(compactor->storage, true /* rewrites_all */, &compactor->plan);
    compactor->rewrites_all = true;
    start(compactor, compactor->plan.steps, compactor->plan.count, is_forced);
}

static void start_requested(struct compactor *compactor, bool has_space)
{
    compactor->is_requested = false;
    rocks_wal_delete_dropped(compactor->pass.directory, UINT64_MAX);
    if (!has_space) {
        compactor->report.state = COMPACTION_NO_SPACE;
        return;
    }
    start_rewrite(compactor, true /* is_forced */);
    compactor->report.total_bytes = compactor->plan.bytes;
}

/* Start the steps of the pass that are due, if any. */
static void start_pass(struct compactor *compactor)
{
    struct rocks_pass *pass = &compactor->pass;
    size_t count = rocks_pass_count_due(pass, compactor->storage, (uint64_t)time(NULL));

    compactor->is_pass = count > 0;
    if (count > 0) {
        start(compactor, &pass->plan.steps[pass->next], count, false /* is_forced */);
    }
}

/* Start a plan if the filters must be rewritten or ranges have shrunk. Return false otherwise. */
static bool start_needed(struct compactor *compactor, uint64_t *shrinkage)
{
    if (rocks_needs_rewrite(compactor->storage)) {
        start_rewrite(compactor, false /* is_forced */);
        return true;
    }
    rocks_plan_shrunk(compactor->storage, &compactor->planner, shrinkage, &compactor->plan);
    if (compactor->plan.count == 0) {
        rocks_plan_release(&compactor->plan);
        return false;
    }
    start(compactor, compactor->plan.steps, compactor->plan.count, false /* is_forced */);
    return true;
}

/* Take the next step towards reopening the store: end the running plan, flush, or reopen. The
 * reopening blocks the event loop, and the flush leaves it only one tick's writes to replay. */
static void advance_reopening(struct compactor *compactor, bool has_flushed)
{
    if (compactor->is_running) {
        compactor->is_requested = compactor->report.state == COMPACTION_RUNNING;
        ask_to_stop(compactor);
    } else if (has_flushed) {
        rocks_reopen(compactor->storage);
    } else {
        start(compactor, NULL, 0, false /* is_forced */);
    }
}

void compactor_tick(struct compactor *compactor, uint64_t *shrinkage, bool has_space,
                    bool is_urgent)
{
    bool was_flushing = compactor->is_running && compactor->count == 0;

    if (compactor->is_running) {
        follow(compactor, has_space);
    }
    if (has_space && rocks_needs_reopen(compactor->storage)) {
        advance_reopening(compactor, was_flushing);
    }
    if (compactor->is_running) {
        return;
    }
    if (compactor->is_requested) {
        start_requested(compactor, has_space);
        return;
    }
    /* Only idle ticks count, so that neither kind of plan can keep the other from starting. */
    bool may_plan = ++compactor->ticks % (is_urgent ? PLAN_URGENT_TICKS : PLAN_TICKS) == 0;
    if (has_space && !(may_plan && start_needed(compactor, shrinkage))) {
        start_pass(compactor);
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
