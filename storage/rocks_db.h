/* storage/rocks_db.h - opens and closes the RocksDB database behind storage/rocks.c.
 *
 * This module checks the directory, sets every RocksDB tuning option, and turns a failure to open
 * into a message for the operator. */
#pragma once

#include "storage/rocks.h"

struct rocks_db {
    struct rocksdb_t *handle;
    struct rocksdb_column_family_handle_t *families[STORAGE_FAMILIES_COUNT];
    struct rocksdb_cache_t *cache;
    uint64_t write_buffer_bytes;
};

/* Open the database. The errors and `message` are those of rocks_open. After a failure there is
 * nothing to close. */
MUST_CHECK enum err rocks_db_open(struct rocks_db *db, const struct rocks_options *options,
                                  struct buf *message);
/* Return the first byte of the record `name` in STORAGE_META of a store that is not open. No file
 * is changed, but the WAL is replayed into memory. Return -1 if the record is empty, or if it or
 * the store is missing or unreadable. */
int rocks_db_peek_meta(const char *directory, struct bytes name);
/* Wait for background work to stop, then close the database and free its handles. */
void rocks_db_close(struct rocks_db *db);
