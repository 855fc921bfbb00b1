/* node/io/disk_wait.h - measures how long operations on the disk take, and tests its reads.
 *
 * An operation is one system call. A call of the store says nothing about the device: a scan makes
 * thousands of reads or none, and a commit may wait for a compaction. RocksDB's C API has no hook
 * for its files, so the linker passes its calls of pread, readahead and write through this module
 * (cmake/layers.cmake). That needs the static library, which all builds but ThreadSanitizer's use.
 *
 * The measure is the mean duration of the operations, each weighted by its own duration. That is
 * the length of the operation which a request meets if it arrives while the disk is busy. For
 * example, 500 syncs of 1 ms and one of 500 ms give 250 ms, whereas their plain mean of 2 ms would
 * hide that half of all requests meet the long one. A single sync of 200 ms among 800 short ones
 * gives only 40 ms. */
#pragma once

#include "base/base.h"

#include <stdatomic.h>

/* The operations that have finished since the last disk_wait_take. Zero is a valid state. Any
 * thread may add and take them. */
struct disk_wait {
    double sum_ns, sum_of_squares;
};

/* Times the reads and writes of one thread. */
struct disk_timer {
    struct disk_wait *wait;         /* Receives each call that has returned. */
    atomic_uint_least64_t began_ns; /* Of the running call, by uv_hrtime; 0 between calls. */
};

/* Time the reads and writes of the calling thread with `timer`, or no longer if it is NULL. */
void disk_timer_use(struct disk_timer *timer);
/* Return for how long the thread of `timer` has been in its running call at `now_ns`, or 0. */
uint64_t disk_timer_running_ns(const struct disk_timer *timer, uint64_t now_ns);
/* Record an operation that has finished. */
void disk_wait_add(struct disk_wait *wait, uint64_t took_ns);
/* Return the weighted mean in nanoseconds, or 0 without operations, and forget the operations. */
uint64_t disk_wait_take(struct disk_wait *wait);
/* Read one block of some table file of the store in `data_dir`, past the page cache if the file
 * system allows that. Only the thread's timer wants the result, so errors are ignored. The call
 * waits for the disk. */
void disk_wait_probe_read(const char *data_dir);
