#include "storage/rocks_failure.h"

#include <assert.h>
#include <errno.h>
#include <rocksdb/c.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/abort.h"
#include "base/mutant.h"
#include "base/time_units.h"

enum { WAIT_FOR_CAUSE_NS = 200 * NS_PER_MS };

/* Classify a RocksDB status. The C API exposes only its text. */
static enum err err_of_status(const char *status)
{
    if (strncmp(status, "Result incomplete", 17) == 0) {
        return ERR_WOULD_BLOCK;
    }
    /* RocksDB opens some files only when it first reads them. */
    bool is_missing = strstr(status, "No such file") != NULL;
    return is_missing || strncmp(status, "Corruption", 10) == 0 ? ERR_CORRUPT : ERR_IO;
}

void rocks_failure_note(struct rocks_failures *failures, const char *what, const char *status)
{
    unsigned place = atomic_load(&failures->taken);
    if (place >= ROCKS_FAILURES_MAX) {
        return; /* The first messages are the most informative. */
    }
    place = atomic_fetch_add(&failures->taken, 1);
    if (place < ROCKS_FAILURES_MAX) {
        snprintf(failures->messages[place], ROCKS_FAILURE_SIZE_MAX, "%s: %s", what, status);
        atomic_store(&failures->last, failures->messages[place]);
    }
}

enum err rocks_failure_on_read(struct rocks_failures *failures, const char *what, char *status)
{
    enum err err = err_of_status(status);
    if (err != ERR_WOULD_BLOCK) {
        rocks_failure_note(failures, what, status);
    }
    if (err == ERR_CORRUPT) {
        atomic_fetch_add(&failures->corrupt_reads, 1);
    }
    rocksdb_free(status);
    return err;
}

/* The failure is permanent because later successes cannot be trusted. After ENOSPC, RocksDB can
 * accept writes to a WAL that has a hole. After a failed fsync, Linux marks the pages clean and the
 * next fsync succeeds. */
void rocks_failure_set_fatal(struct rocks_failures *failures, const char *what, const char *why)
{
    if (!atomic_exchange(&failures->fatal_taken, true)) {
        snprintf(failures->fatal_message, ROCKS_FAILURE_SIZE_MAX, "%s: %s", what, why);
        atomic_store(&failures->fatal, failures->fatal_message);
    }
    if (!MUTANT(disk_write_error_ignored) && !MUTANT(disk_sync_error_ignored)) {
        atomic_store(&failures->failed, true);
    }
}

enum err rocks_failure_on_write(struct rocks_failures *failures, const char *what, char *status)
{
    if (strstr(status, "previous error") != NULL || strstr(status, "Seen error") != NULL) {
        /* Another thread's sync failed first. Give that thread time to record the real cause. A
         * thread of RocksDB records none. */
        nanosleep(&(struct timespec){.tv_nsec = WAIT_FOR_CAUSE_NS}, NULL);
        rocks_failure_set_fatal(failures, what, "an earlier write failed: " ROCKS_CAUSE_UNKNOWN);
    }
    rocks_failure_set_fatal(failures, what, status);
    rocksdb_free(status);
    return ERR_IO;
}

bool rocks_failure_is_fatal(const struct rocks_failures *failures)
{
    return atomic_load(&failures->failed);
}

const char *rocks_failure_message(const struct rocks_failures *failures)
{
    const char *fatal = atomic_load(&failures->fatal);
    const char *last = atomic_load(&failures->last);

    return fatal != NULL ? fatal : last != NULL ? last : "no failure";
}

/* -- RocksDB's assertions. */

/* Debian builds RocksDB with assertions, and one fails when a file writer is flushed or closed
 * after a failed write (AssertFalseAndGetStatusForPrevError in 7.8.3). Stopping is correct, but the
 * log would not explain why. This file therefore overrides libc's __assert_fail for the whole
 * process. */
static struct rocks_watcher watcher;
static _Thread_local bool is_syncing;

void rocks_failure_set_syncing(bool on)
{
    is_syncing = on;
}

void rocks_failure_watch(struct rocks_watcher given)
{
    if (given.on_failed_file != NULL) {
        watcher = given;
    }
}

void rocks_failure_exit(const char *message)
{
    if (watcher.on_failed_file != NULL) {
        watcher.on_failed_file(watcher.context, message);
    }
    abort();
}

/* Describe a failed write from errno at the time of the assertion. Only disk errors are trusted: a
 * value such as EINVAL comes from a later, harmless call and would mislead the operator. */
static const char *reason_of_lost_write(int error)
{
    switch (error) {
    case EIO:
    case ENOSPC:
    case EDQUOT:
    case EFBIG:
    case EROFS:
    case ENODEV:
    case ENXIO:
        return strerror(error);
    default:
        return ROCKS_CAUSE_UNKNOWN;
    }
}

void __assert_fail(const char *assertion, const char *file, unsigned line, const char *function)
{
    int error = errno;
    if (strstr(file, "writable_file_writer") != NULL && watcher.on_failed_file != NULL) {
        char message[ROCKS_FAILURE_SIZE_MAX];
        if (is_syncing) {
            /* Another thread's write failed. Give that thread time to report the real cause. No
             * write is acknowledged meanwhile, because this sync does not complete. */
            nanosleep(&(struct timespec){.tv_nsec = WAIT_FOR_CAUSE_NS}, NULL);
        }
        snprintf(message, sizeof(message), "RocksDB aborted in %s:%u: %s", file, line,
                 reason_of_lost_write(error));
        watcher.on_failed_file(watcher.context, message);
    }
    char text[1024];
    snprintf(text, sizeof(text), "ringfort: %.200s:%u: %.300s: Assertion `%.400s' failed.\n", file,
             line, function, assertion);
    abort_with(text);
}
