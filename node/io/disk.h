/* node/io/disk.h - executes the disk effects: write batches, group commit, reads and scans.
 *
 * The event loop never waits for the disk. It copies the core's writes into a queue of commits
 * (node/env/commit_queue.h), which two threads serve. Whichever is free writes the queued commits
 * to the store, and then syncs all that are written (group commit):
 *
 *     loop     put put commit 7 | put commit 8 | put commit 9 | DURABLE 7               DURABLE 9
 *     thread                    [ write 7 ][ sync           ][ write 8 and 9 ][ sync ]
 *
 * The second thread writes beside a running sync, if something cannot wait for its end. After each
 * sync, and before EVENT_DURABLE, the thread writes the commit marker. It syncs the marker within
 * commit-marker-sync-ms.
 *
 * With `sync = interval` or `sync = os`, a commit without `must_sync` needs no sync of its own. It
 * is reported once it is written and all earlier commits are reported. In every mode, a deferred
 * commit starts no sync, and is reported only after one. The next other commit must have
 * `must_sync`. While the queue is full, EVENT_DISK_BLOCKED tells the core to refuse writes.
 *
 * The loop reads only what the store has in memory. Scans and the reads that miss the store's
 * caches go to libuv's thread pool. The reads of one loop iteration share a task, because a task
 * costs more than a read from the page cache. A task reads its keys one after another, so the
 * slower the disk, the fewer keys it gets. At most DISK_RUNNING_MAX tasks run at once, because
 * libuv delivers all completions before it polls sockets. The size of a record is unknown until it
 * has been read, so both numbers fall until all running reads fit in a sixteenth of memory-bytes,
 * if each returns the largest record that the process has seen. The store remembers that size for
 * the next start, except for separate payloads. A small write to a large record holds all of it in
 * memory until the sync, so no task starts while as many bytes of large records wait for a running
 * sync.
 *
 * The first failed commit or sync ends the process, because RocksDB may report success afterwards
 * although its log has a gap. After a full disk the process restarts (see ballast.h). */
#pragma once

#include "base/duration_histogram.h"
#include "base/list.h"
#include "node/env/commit_queue.h"
#include "node/io/commit_marker.h"
#include "node/io/commit_shm.h"
#include "node/io/disk_wait.h"
#include "node/io/log.h"
#include "node/io/loop.h"
#include "node/io/wake.h"

enum { DISK_RUNNING_MAX = 16, DISK_THREADS = 2 };
/* So many reads after a start assume large records, if the store has blob files. */
enum { DISK_FIRST_READS = 16384 };

struct disk {
    struct loop *loop;
    struct log *log;
    const struct options *options;
    struct storage *storage;
    struct commit_marker_file *commit_marker_file; /* Used by the thread that syncs. */
    struct commit_shm *shm;                        /* NULL if shared memory is unavailable. */
    size_t value_max;                              /* The largest record a read may return. */
    unsigned tasks_count;                          /* Tasks in flight. */
    unsigned running_count;                        /* Tasks in libuv's thread pool. */
    struct list tasks_waiting;                     /* Tasks that wait for the thread pool. */
    struct list tasks_running;                     /* Tasks in the thread pool, the oldest first. */
    struct disk_task *misses;                      /* Reads for disk_start_reads(), or NULL. */
    uint64_t read_ns;                              /* Moving average of a worker's time per key. */
    struct disk_wait reads;                        /* The system calls of the tasks. */
    struct disk_wait probed_reads;                 /* See disk_watch(). */
    struct disk_wait writes;                       /* The writes of commits, and all syncs. */
    struct disk_timer write_timer;                 /* Of the thread that writes commits. */
    uint64_t slow_read_ns;         /* The last result of `reads` that has caused a probe. */
    uint64_t wait_ms, sampled_ns;  /* The last result of disk_watch(), and its time. */
    uint64_t cold_count;           /* Consecutive reads that needed a worker. */
    bool is_late;                  /* See tries_memory in disk.c. */
    size_t largest_size;           /* Of the records that were written or read. */
    size_t stored_largest_size;    /* The size that the next start will assume. */
    struct list loads_waiting;     /* The pieces that wait for a worker, the oldest first. */
    uint32_t running_loads;        /* Bit i: a worker has a piece of load i. */
    size_t first_reads_left;       /* Of DISK_FIRST_READS. */
    uint64_t unsynced_large_bytes; /* Of the large records written since the last sync ended. */
    uint64_t synced;               /* The last commit that the loop knows to be synced. */
    struct list scans_waiting;     /* Scans that wait for earlier commits to be written. */
    uint64_t compactions_failed;   /* Failed compactions as of the last disk_check(). */
    uint64_t compaction_log_ns;    /* Earliest time to log another failed compaction. */
    uv_timer_t interval;           /* Requests syncs if `sync` is interval. */

    /* Called in one of `threads` when a commit returns ERR_CORRUPT, to make the store take writes
     * again. The owner sets both fields after disk_init(). */
    void (*on_corrupt_file)(void *context);
    void *context;

    uv_thread_t threads[DISK_THREADS];
    struct wake wake_loop;
    uv_mutex_t mutex; /* Protects the following fields. No thread holds it during I/O. */
    uv_cond_t wake_thread;
    uv_cond_t on_written; /* See disk_wait_written(). */
    struct commit_queue queue;
    struct commit_marker synced_marker; /* Of the last sync. */
    struct duration_histogram fsyncs;
    uint64_t write_ns; /* When the current or last write began. */
    uint64_t sync_ns;  /* When the current or last sync began. */
    bool is_syncing;   /* That sync has not finished. Its thread owns commit_marker_file. */
    bool wants_probe;  /* See disk_watch(). */
    bool is_stopping;
};

/* Give libuv's pool one thread for each running task and three for other work, unless
 * UV_THREADPOOL_SIZE is set. Its default of four threads would keep only four reads in flight. Call
 * this before any thread is started. */
void disk_size_thread_pool(void);
/* Take ownership of the open `storage` and start the threads. The other pointers are borrowed;
 * `shm` may be NULL. */
void disk_init(struct disk *disk, struct loop *loop, struct log *log, const struct options *options,
               struct storage *storage, struct commit_marker_file *commit_marker_file,
               struct commit_shm *shm);
/* Add a record to the open batch. */
void disk_put(struct disk *disk, const struct effect_disk_put *effect);
/* Add a deletion to the open batch. */
void disk_delete(struct disk *disk, enum storage_family family, struct bytes key);
/* Queue the open batch as a commit. EVENT_DURABLE follows, and may cover later commits too. */
void disk_commit(struct disk *disk, const struct effect_disk_commit *effect);
/* Read a record. EVENT_DISK_READ follows, perhaps only after disk_start_reads(). */
void disk_read(struct disk *disk, uint64_t id, enum storage_family family, struct bytes key);
/* Hand the reads that disk_read() has collected to a worker. Call before the loop blocks. */
void disk_start_reads(struct disk *disk);
/* Scan a range once all earlier changes, including the open batch, are written. EVENT_DISK_SCAN
 * follows. */
void disk_scan(struct disk *disk, uint64_t id, const struct storage_range *range);
/* Delete a range of slots in a worker. EVENT_DISK_DROP follows. */
void disk_drop(struct disk *disk, const struct storage_drop *drop);
/* Verify a piece of a fill in a worker, and give it to the store. EVENT_DISK_LOAD follows. */
void disk_load(struct disk *disk, const struct effect_disk_load *effect);
/* Take or release a snapshot, in its place among the commits. */
void disk_snapshot(struct disk *disk, const struct effect_disk_snapshot *effect);
/* Return the memory of the commits that are not written yet. They will need as much disk space. */
uint64_t disk_unwritten_bytes(struct disk *disk);
/* Block until the closed commits are written. This is for a node that is about to stop. Give up if
 * no write has ended for `timeout_ms`, unless that is 0. */
void disk_wait_written(struct disk *disk, uint64_t timeout_ms);
/* Return the durations of the syncs of the store since the process started. */
struct duration_histogram disk_fsyncs(struct disk *disk);
/* End the process if RocksDB's background work has failed, and log compactions that ran out of
 * space. Call periodically, so that an idle node notices too. The call may wait for the disk, so it
 * is for one thread other than the event loop. */
void disk_check(struct disk *disk, const struct storage_stats *stats);
/* Return how many milliseconds an operation on the disk takes. That is the largest of three times:
 * that of the writes and syncs which have finished since the last call, that of the reads (see
 * disk_wait.h), and the age of the oldest unfinished operation. The time in a queue, in a write
 * stall of RocksDB or between the reads of a scan is no part of any. Call this function at least
 * once a second. Calls that come much sooner repeat the last result.
 *
 * The next call must also be able to judge a disk that has no load. If there has been no sync
 * lately, a thread therefore writes and syncs the commit marker again. If the reads have been slow,
 * a worker reads a block. */
uint64_t disk_watch(struct disk *disk);
/* Return for how long the store has been working on the running write of commits, or 0. That
 * includes a write stall. */
uint64_t disk_writing_ms(struct disk *disk);
/* Return whether no read, scan, drop or load is in flight. */
bool disk_is_idle(const struct disk *disk);
/* Call disk_detach() and close the libuv handles. */
void disk_close(struct disk *disk);
/* Write and sync all closed commits, stop the threads and close the store. The disk must be idle.
 * No further event is delivered, not even for scans that wait for a commit. */
void disk_detach(struct disk *disk);
/* Continue with another store after disk_detach(). The arguments are those of disk_init(). */
void disk_attach(struct disk *disk, struct storage *storage,
                 struct commit_marker_file *commit_marker_file, struct commit_shm *shm);
