/* storage/rocks_zeros.h - keeps zeros ahead of the WAL, so that a sync writes no metadata.
 *
 * If a file has grown, fdatasync must also store its size and extents, which takes a commit of the
 * file system's journal. This module extends the newest WAL with written zeros, which RocksDB then
 * overwrites. PostgreSQL fills its WAL segments for the same reason (wal_init_zero).
 *
 *     | records ...  | zeros ...              |
 *                    ^ RocksDB's own offset   ^ this module appends here
 *
 * The file belongs to RocksDB, so the module only ever appends, with O_APPEND. However wrong its
 * view of the file is, it cannot change a record. It relies on two facts: RocksDB does not use
 * O_APPEND itself, which rocks_zeros_enable checks, and the readers of a WAL skip zeros
 * (rocks_wal.h). docs/internals/durability.md has the reasoning. */
#pragma once

#include "storage/rocks_db.h"

#include <stdatomic.h>

/* A struct of zeros is disabled. It owns no resources. */
struct rocks_zeros {
    bool is_enabled;
    const char *obstacle;   /* Why rocks_zeros_enable has refused, or NULL. */
    atomic_bool is_busy;    /* A thread is using the fields below. */
    uint64_t checked_bytes; /* The bytes that had been committed at the last check of the WAL. */
    uint64_t syncs_count;   /* Since that check. */
    uint64_t version;       /* The version of the database for which `path` was found. */
    char path[PATH_MAX];    /* The newest WAL. */
};

/* Enable the zeros for the store in `directory`, which this process has just opened. If the file
 * system or the way in which the WAL is open does not allow them, set `obstacle` instead. */
void rocks_zeros_enable(struct rocks_zeros *zeros, const char *directory);
/* Extend the newest WAL if its zeros are running out and recent syncs were small. Call this before
 * each sync, from any thread, with the total size of all commits so far. Most calls make no system
 * call. Errors are ignored: without zeros, RocksDB extends the file, and reports its own errors. */
void rocks_zeros_before_sync(struct rocks_zeros *zeros, const struct rocks_db *db,
                             uint64_t committed_bytes);
