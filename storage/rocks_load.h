/* storage/rocks_load.h - writes sorted records to table files, which RocksDB then ingests.
 *
 * A load has two open files, because the separate payloads sort after all records. Each is ingested
 * when it is full, and at the end. Until then it is in the store's directory, under a name that
 * RocksDB ignores.
 *
 * An ingested file takes no sequence number. One that did would leave a hole in the write-ahead
 * log, which rocks_wal.h would take for a power failure. RocksDB therefore refuses a file whose
 * range has a key or a deletion in any memtable or level, and shows the file to older snapshots. */
#pragma once

#include "storage/rocks_db.h"

struct rocks_load_file {
    struct rocksdb_sstfilewriter_t *writer; /* NULL: the file does not exist. */
    uint64_t bytes;                         /* Of its keys and values. */
};

/* All zero: no file is open. One thread at a time may use a load. */
struct rocks_load {
    struct rocks_load_file files[2]; /* The records, and the separate payloads. */
};

/* Execute `part` as storage_load describes. `load` is the one with its number. Return NULL, or the
 * status of a failure, which the caller frees. After a success, *has_ingested says whether a file
 * has entered the store. */
MUST_CHECK char *rocks_load_add(struct rocks_load *load, const struct rocks_db *db,
                                const struct storage_load *part, bool *has_ingested);
/* Close and delete the files of load `number`, including those that an earlier process has left. */
void rocks_load_discard(struct rocks_load *load, const struct rocks_db *db, uint32_t number);
