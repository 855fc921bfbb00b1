/* storage/rocks_db.h - opens and closes the RocksDB database behind storage/rocks.c.
 *
 * This module checks the directory, sets every RocksDB tuning option, and turns a failure to open
 * into a message for the operator. */
#pragma once

#include "storage/rocks.h"

#include <limits.h>

struct rocksdb_options_t;

/* rocks_filters.h describes these states. */
enum rocks_filters { ROCKS_FILTERS_HELD, ROCKS_FILTERS_REWRITING, ROCKS_FILTERS_CACHED };

/* From so many files in level 0 on, RocksDB delays all writes. */
enum { ROCKS_LEVEL0_DELAY_FILES = 32 };

struct rocks_db {
    struct rocks_options options; /* For reopening. Its directory is NULL. */
    char directory[PATH_MAX];
    _Atomic enum rocks_filters filters;
    struct rocksdb_t *handle;
    struct rocksdb_column_family_handle_t *families[STORAGE_FAMILIES_COUNT];
    struct rocksdb_cache_t *cache;
    uint64_t write_buffer_bytes;
    bool avoids_batched_reads; /* See rocks_blobs_have_wrong_compression. Set by rocks_db_open. */
    bool has_corrupt_file;     /* The database is opened without compaction, which would fail. */
};

/* Open the database. The errors and `message` are those of rocks_open. After a failure there is
 * nothing to close. */
MUST_CHECK enum err rocks_db_open(struct rocks_db *db, const struct rocks_options *options,
                                  struct buf *message);
/* Close the database, and open it with db->options in the state `filters`. No other thread may use
 * it meanwhile. Errors are as for rocks_db_open, and the loss of any commit is ERR_CORRUPT. */
MUST_CHECK enum err rocks_db_reopen(struct rocks_db *db, enum rocks_filters filters,
                                    struct buf *message);
/* Set the number of compaction threads of the process, where 0 means one. A thread that is no
 * longer needed ends after its compaction. */
void rocks_db_set_compaction_threads(unsigned count);
/* Return the first byte of the record `name` in STORAGE_META of a store that is not open. No file
 * is changed, but the WAL is replayed into memory. Return -1 if the record is empty, or if it or
 * the store is missing or unreadable. */
int rocks_db_peek_meta(const char *directory, struct bytes name);
/* Set what a writer of table files needs, so that its files are like those of STORAGE_DATA. */
void rocks_db_set_file_options(const struct rocks_db *db, struct rocksdb_options_t *options);
/* Wait for background work to stop, then close the database and free its handles. */
void rocks_db_close(struct rocks_db *db);
/* Return the compaction debt from which RocksDB delays all writes, on a disk of `disk_bytes`. */
uint64_t rocks_db_debt_delay_bytes(uint64_t disk_bytes);
