/* node/io/idle_compaction.h - an idle node merges its files, so that nothing is left of what was
 * deleted.
 *
 * Shell. RocksDB merges as more is written: on a node that has nothing to write the bytes of
 * deleted keys and values would stay for good. To merge all files for a few of them costs as much
 * as for many; so the next time comes the later, the more there is. */
#pragma once

#include "storage/storage.h"

#include <semaphore.h>
#include <stdatomic.h>
#include <uv.h> /* Last: it brings the system's MIN and MAX, which then give way to ours. */

struct merger {
    uint64_t written;    /* Puts and deletes, as of the last look; */
    unsigned idle_looks; /* so many have found no more. */
    uint64_t deletes;    /* Of records, before the last merges began, */
    uint64_t looks;      /* so many looks ago. */
    bool runs;           /* The thread is there; */
    atomic_bool is_done; /* and needs no more time. */
    uv_thread_t thread;
    sem_t ends; /* It shall go at once. */
    struct storage *storage;
};

/* Called about once a second. Zeroed at first. */
void merger_look(struct merger *merger, struct storage *storage, const struct storage_stats *stats,
                 bool has_room);
/* Before the storage is closed. */
void merger_end(struct merger *merger);
