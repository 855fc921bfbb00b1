/* storage/rocks_failure.h - records RocksDB failures, and reports RocksDB's own assertions.
 *
 * Any thread may record or read a failure without a lock: each message slot is written once, and is
 * published only when it is complete. When the slots run out, later messages are dropped. The first
 * failed commit or sync has a slot of its own. In every function, `what` names the operation. */
#pragma once

#include <stdatomic.h>

#include "storage/rocks.h"

enum { ROCKS_FAILURES_MAX = 16, ROCKS_FAILURE_SIZE_MAX = 512 };

/* All zero: nothing has failed. */
struct rocks_failures {
    char messages[ROCKS_FAILURES_MAX][ROCKS_FAILURE_SIZE_MAX];
    char fatal_message[ROCKS_FAILURE_SIZE_MAX];
    atomic_uint taken;              /* Slots claimed; may exceed ROCKS_FAILURES_MAX. */
    atomic_bool fatal_taken;        /* A thread has claimed the fatal slot. */
    atomic_bool failed;             /* A commit or sync has failed. Never cleared. */
    _Atomic(const char *) last;     /* The newest complete message, or NULL. */
    _Atomic(const char *) fatal;    /* The fatal message once it is complete, or NULL. */
    _Atomic uint64_t corrupt_reads; /* The reads that have returned ERR_CORRUPT. */
};

/* Record a failure that leaves the store usable. `status` is copied. */
void rocks_failure_note(struct rocks_failures *failures, const char *what, const char *status);
/* Record a failure after which no commit or sync may succeed. `why` is copied. */
void rocks_failure_set_fatal(struct rocks_failures *failures, const char *what, const char *why);
/* Handle and free the RocksDB `status` of a failed read. Return ERR_WOULD_BLOCK for a cache miss,
 * which is not recorded, or else ERR_CORRUPT or ERR_IO. ERR_CORRUPT is counted, and the count makes
 * the node repair its store, so every failed read must come here. */
enum err rocks_failure_on_read(struct rocks_failures *failures, const char *what, char *status);
/* Record the RocksDB `status` of a failed commit or sync as fatal, and free it. Return ERR_IO. */
enum err rocks_failure_on_write(struct rocks_failures *failures, const char *what, char *status);
/* Return whether a fatal failure has been recorded. */
bool rocks_failure_is_fatal(const struct rocks_failures *failures);
/* Return the fatal message if there is one, or else the newest. The result is never NULL. */
const char *rocks_failure_message(const struct rocks_failures *failures);

/* Set the process-wide callback for RocksDB assertions. Call this before opening a store. */
void rocks_failure_watch(struct rocks_watcher watcher);
/* End the process through that callback, because the store can no longer be used. */
NORETURN void rocks_failure_exit(const char *message);
/* Record whether the calling thread is syncing the WAL, which the assertion handler checks. */
void rocks_failure_set_syncing(bool on);
