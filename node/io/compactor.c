#include "node/io/compactor.h"

#include <errno.h>
#include <time.h>

enum {
    PLAN_TICKS = 5,
    FLUSH_DIVISOR = 8, /* Memtables are flushed after this part of deleted-data-max-age-s. */
    STOP_POLL_MS = 10,
    SECOND_NS = 1000000000,
};

void compactor_init(struct compactor *compactor, struct storage *storage,
                    const struct options *options)
{
    *compactor = (struct compactor){.storage = storage, .options = options};
}

/* Wait for up to `duration_ns`. Return true if the thread must stop. */
static bool wait_for_stop(struct compactor *compactor, uint64_t duration_ns)
{
    struct timespec until;

    clock_gettime(CLOCK_REALTIME, &until);
    duration_ns += (uint64_t)until.tv_nsec;
    until.tv_sec += (time_t)(duration_ns / SECOND_NS);
    until.tv_nsec = (long)(duration_ns % SECOND_NS);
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

    for (size_t i = 0;
         i < compactor->plan.count && err == OK && !wait_for_stop(compactor, pause_ns); i++) {
        uint64_t began_ns = uv_hrtime();
        err = rocks_compaction_run(compactor->storage, &compactor->plan.steps[i]);
        atomic_fetch_add(&compactor->done_bytes, compactor->plan.steps[i].bytes);
        pause_ns = compactor->is_forced ? 0 : uv_hrtime() - began_ns;
    }
    uint64_t after = stored_bytes(compactor->storage);
    compactor->freed_bytes = before - MIN(after, before);
    compactor->err = err;
    atomic_store(&compactor->is_done, true);
}

/* Run compactor->plan. */
static void start(struct compactor *compactor, bool is_forced)
{
    ASSERT(!compactor->is_running);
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
    rocks_plan_release(&compactor->plan);
    compactor->is_running = false;
}

/* Report the progress of the running plan, and join its thread once it is done. */
static void follow(struct compactor *compactor, bool has_space)
{
    struct compaction_report *report = &compactor->report;
    bool is_done = atomic_load(&compactor->is_done);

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

static void start_requested(struct compactor *compactor, bool has_space)
{
    compactor->is_requested = false;
    if (!has_space) {
        compactor->report.state = COMPACTION_NO_SPACE;
        return;
    }
    rocks_plan_all(compactor->storage, &compactor->plan);
    compactor->report.total_bytes = compactor->plan.bytes;
    start(compactor, true /* is_forced */);
}

/* Start a plan if ranges have shrunk, or if `is_aged`: then the memtables must be flushed. */
static void start_due(struct compactor *compactor, uint64_t *shrinkage, bool is_aged)
{
    rocks_plan_shrunk(compactor->storage, &compactor->planner, shrinkage, &compactor->plan);
    if (is_aged) {
        compactor->aged_tick = compactor->ticks;
        rocks_plan_add_shallow(compactor->storage, &compactor->plan);
    }
    if (is_aged || compactor->plan.count > 0) {
        start(compactor, false /* is_forced */);
    } else {
        rocks_plan_release(&compactor->plan);
    }
}

void compactor_tick(struct compactor *compactor, uint64_t *shrinkage, bool has_space)
{
    uint64_t age_ticks = MAX(compactor->options->deleted_data_max_age_s / FLUSH_DIVISOR, 1U);
    bool is_due = ++compactor->ticks % MIN(age_ticks, (uint64_t)PLAN_TICKS) == 0 && has_space;

    if (compactor->is_running) {
        follow(compactor, has_space);
    }
    if (is_due) {
        rocks_compaction_wake(compactor->storage);
    }
    if (compactor->is_running) {
        return;
    }
    if (compactor->is_requested) {
        start_requested(compactor, has_space);
    } else if (is_due) {
        start_due(compactor, shrinkage, compactor->ticks - compactor->aged_tick >= age_ticks);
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
}
