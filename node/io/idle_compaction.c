#include "node/io/idle_compaction.h"

#include "storage/rocks.h"

#include <errno.h>
#include <time.h>

#include <sys/resource.h>

enum { NICE = 10 }; /* Requests get the CPU before this thread. */

enum { IDLE_TICKS = 10, STEPS = 8, BYTES_PER_TICK = 1024 * 1024 };

/* Wait for up to one second. Return true if the thread must stop. */
static bool wait_for_stop(struct idle_compaction *idle_compaction)
{
    struct timespec until;

    clock_gettime(CLOCK_REALTIME, &until);
    until.tv_sec++;
    while (sem_timedwait(&idle_compaction->stop, &until) != 0) {
        if (errno == ETIMEDOUT) {
            return false;
        }
    }
    return true;
}

/* This needs a thread because RocksDB syncs a file whenever an option changes. */
static void run(void *context)
{
    struct idle_compaction *idle_compaction = context;

    int result = setpriority(PRIO_PROCESS, 0 /* this thread */, NICE);
    MAYBE(result != 0);
    enum err err = rocks_set_eager_compaction(idle_compaction->storage, true);
    for (unsigned step = 0; err == OK && step < STEPS; step++) {
        rocks_reclaim_space(idle_compaction->storage);
        if (wait_for_stop(idle_compaction)) {
            break;
        }
    }
    err = rocks_set_eager_compaction(idle_compaction->storage, false);
    MAYBE(err != OK); /* On a full disk the store then compacts too eagerly until the next run. */
    atomic_store(&idle_compaction->is_done, true);
}

void idle_compaction_stop(struct idle_compaction *idle_compaction)
{
    if (idle_compaction->is_running) {
        (void)sem_post(&idle_compaction->stop);
        uv_thread_join(&idle_compaction->thread);
        (void)sem_destroy(&idle_compaction->stop);
        idle_compaction->is_running = false;
    }
}

void idle_compaction_tick(struct idle_compaction *idle_compaction, struct storage *storage,
                          const struct storage_stats *stats, bool has_space)
{
    uint64_t written = stats->puts + stats->deletes;

    idle_compaction->idle_ticks =
        written == idle_compaction->written ? idle_compaction->idle_ticks + 1 : 0;
    idle_compaction->written = written;
    idle_compaction->ticks++;
    if (idle_compaction->is_running && atomic_load(&idle_compaction->is_done)) {
        idle_compaction_stop(idle_compaction);
        idle_compaction->ticks = 0;
    }
    if (idle_compaction->is_running || idle_compaction->idle_ticks < IDLE_TICKS ||
        stats->data_deletes == idle_compaction->deletes ||
        idle_compaction->ticks < stats->disk_bytes / BYTES_PER_TICK || !has_space) {
        return;
    }
    idle_compaction->deletes = stats->data_deletes;
    idle_compaction->storage = storage;
    atomic_init(&idle_compaction->is_done, false);
    (void)sem_init(&idle_compaction->stop, 0, 0);
    int result = uv_thread_create(&idle_compaction->thread, run, idle_compaction);
    ASSERT(result == 0);
    idle_compaction->is_running = true;
}
