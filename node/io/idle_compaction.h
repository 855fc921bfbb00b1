/* node/io/idle_compaction.h - compacts the store of an idle node, so that deleted data leaves the
 * disk.
 *
 * RocksDB compacts only in response to writes, so an idle node would keep deleted keys and values
 * forever. A full compaction costs the same for few deletions as for many, so the time between two
 * of them grows with the size of the store. */
#pragma once

#include "storage/storage.h"

#include <semaphore.h>
#include <stdatomic.h>
#include <uv.h> /* Last: it defines MIN and MAX unless base/ already has. */

/* A zeroed struct is ready for use. */
struct idle_compaction {
    uint64_t written;    /* Puts and deletes as of the last tick. */
    unsigned idle_ticks; /* Consecutive ticks without a write. */
    uint64_t deletes;    /* Deleted records as of the start of the last compaction. */
    uint64_t ticks;      /* Ticks since the last compaction ended. */
    bool is_running;     /* The thread has been started and not joined. */
    atomic_bool is_done; /* The thread has finished. */
    uv_thread_t thread;
    sem_t stop; /* Posted to stop the thread early. */
    struct storage *storage;
};

/* Start a compaction in a background thread if the node is idle, has deleted records, and
 * `has_space` on disk. Call about once a second with current `stats`. */
void idle_compaction_tick(struct idle_compaction *idle_compaction, struct storage *storage,
                          const struct storage_stats *stats, bool has_space);
/* Stop the thread and wait for it. Call before closing the storage. */
void idle_compaction_stop(struct idle_compaction *idle_compaction);
