/* node/io/disk_wait.h - measures how long operations on the disk take, and tests its reads.
 *
 * The measure is the mean duration of the operations, each weighted by its own duration. That is
 * the length of the operation which a request meets if it arrives while the disk is busy. For
 * example, 500 syncs of 1 ms and one of 500 ms give 250 ms, whereas their plain mean of 2 ms would
 * hide that half of all requests meet the long one. A single sync of 200 ms among 800 short ones
 * gives only 40 ms. */
#pragma once

#include "base/base.h"

/* The operations that have finished since the last disk_wait_take. Zero is a valid state. */
struct disk_wait {
    double sum_ns, sum_of_squares;
};

/* Record an operation that has finished. */
void disk_wait_add(struct disk_wait *wait, uint64_t took_ns);
/* Return the weighted mean in nanoseconds, or 0 without operations, and forget the operations. */
uint64_t disk_wait_take(struct disk_wait *wait);
/* Read one block of some table file of the store in `data_dir`, past the page cache if the file
 * system allows that. The caller wants only the duration, so errors are ignored. The call waits for
 * the disk, and may be made by any thread. */
void disk_wait_probe_read(const char *data_dir);
