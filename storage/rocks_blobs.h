/* storage/rocks_blobs.h - the blob files, in which RocksDB keeps the large values of STORAGE_DATA.
 *
 * A table file has only a reference to such a value, so a compaction does not copy it (Lu et al.,
 * "WiscKey", 2016). When a compaction drops the reference, the value becomes garbage. RocksDB
 * deletes a blob file once all its values are garbage, and can make compactions move the live
 * values out of the oldest files. rocks_compaction.h decides when they do.
 *
 * A newer file has a higher number. The C API does not list blob files, so their numbers come from
 * the directory, which also has those that are being written or are about to be deleted. Any thread
 * may call these functions. */
#pragma once

#include "storage/rocks_db.h"

/* A record of at least this size goes to a blob file. See docs/internals/decisions.md. */
enum { ROCKS_BLOB_SIZE_MIN = 32 * 1024 };

struct rocks_blob_totals {
    uint64_t files_count;
    uint64_t live_bytes; /* Includes the deleted values whose references have not been dropped. */
    uint64_t garbage_bytes;
};

/* Some of the oldest blob files. */
struct rocks_blob_files {
    uint64_t count;
    uint64_t last; /* The highest number. */
};

/* All blob files, as a limit. */
#define ROCKS_BLOB_FILES_ALL ((struct rocks_blob_files){UINT64_MAX, UINT64_MAX})

/* Return the totals of the blob files in use. No file is read. */
struct rocks_blob_totals rocks_blobs_totals(const struct rocks_db *db);
/* Return the size at which RocksDB begins another blob file. */
uint64_t rocks_blobs_file_size(const struct rocks_db *db);
/* Find as many of the oldest files as both fields of `limit` allow. If there is none, both fields
 * of *out are 0. Return OK, or ERR_IO if the directory cannot be read. */
MUST_CHECK enum err rocks_blobs_find(const struct rocks_db *db, struct rocks_blob_files limit,
                                     struct rocks_blob_files *out);
/* Make the flushes and compactions that start from now on write blob files, and make compactions
 * move the values that they meet in the oldest `moved_count` files. Commits wait while RocksDB
 * syncs its file of options. Return NULL, or RocksDB's status of a failure, which the caller frees.
 */
MUST_CHECK char *rocks_blobs_configure(const struct rocks_db *db, uint64_t moved_count);
/* Return true if the header of a blob file, which has no checksum, names another compression than
 * the store uses. A batched read of that file fails an assertion of RocksDB 7.8, whereas a single
 * read reports the corruption. Files that cannot be read are ignored. */
bool rocks_blobs_have_wrong_compression(const struct rocks_db *db);
