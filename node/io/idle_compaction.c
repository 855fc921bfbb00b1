#include "node/io/idle_compaction.h"

#include "storage/rocks.h"

#include <errno.h>
#include <time.h>

#include <sys/resource.h>

enum { NICE = 10 }; /* Requests get the CPU before this thread. */

enum { IDLE_LOOKS = 10, STEPS = 8, BYTES_PER_LOOK = 1024 * 1024 };

/* A second, or less: true. */
static bool is_told_to_end(struct merger *merger)
{
    struct timespec until;

    clock_gettime(CLOCK_REALTIME, &until);
    until.tv_sec++;
    while (sem_timedwait(&merger->ends, &until) != 0) {
        if (errno == ETIMEDOUT) {
            return false;
        }
    }
    return true;
}

/* Each change of RocksDB's options is synced: nothing for the loop. */
static void run(void *context)
{
    struct merger *merger = context;

    int result = setpriority(PRIO_PROCESS, 0 /* this thread */, NICE);
    MAYBE(result != 0);
    enum err err = rocks_set_eager_compaction(merger->storage, true);
    for (unsigned step = 0; err == OK && step < STEPS; step++) {
        rocks_reclaim_space(merger->storage);
        if (is_told_to_end(merger)) {
            break;
        }
    }
    err = rocks_set_eager_compaction(merger->storage, false);
    MAYBE(err != OK); /* A disk that is full. Then it merges too often, until the next time. */
    atomic_store(&merger->is_done, true);
}

void merger_end(struct merger *merger)
{
    if (merger->runs) {
        (void)sem_post(&merger->ends);
        uv_thread_join(&merger->thread);
        (void)sem_destroy(&merger->ends);
        merger->runs = false;
    }
}

void merger_look(struct merger *merger, struct storage *storage, const struct storage_stats *stats,
                 bool has_room)
{
    uint64_t written = stats->puts + stats->deletes;

    merger->idle_looks = written == merger->written ? merger->idle_looks + 1 : 0;
    merger->written = written;
    merger->looks++;
    if (merger->runs && atomic_load(&merger->is_done)) {
        merger_end(merger);
        merger->looks = 0;
    }
    if (merger->runs || merger->idle_looks < IDLE_LOOKS || stats->data_deletes == merger->deletes ||
        merger->looks < stats->disk_bytes / BYTES_PER_LOOK || !has_room) {
        return;
    }
    merger->deletes = stats->data_deletes;
    merger->storage = storage;
    atomic_init(&merger->is_done, false);
    (void)sem_init(&merger->ends, 0, 0);
    int result = uv_thread_create(&merger->thread, run, merger);
    ASSERT(result == 0);
    merger->runs = true;
}
