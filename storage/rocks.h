/* storage/rocks.h - the RocksDB implementation of storage.h, through the C API.
 *
 * A node has one database, with a column family per storage family and one write-ahead log (WAL),
 * so commits are atomic. A commit writes the batch to the operating system, and a sync calls
 * fdatasync on the WAL. Neither waits for the other, so one thread can sync while another
 * writes. Each memtable starts a new WAL file, and the previous file is synced by the next
 * sync or flush. After a power failure before then, point-in-time recovery continues into the new
 * file if the previous one ends at a record boundary.
 *
 * Memory use is 11 MB when idle, plus the filters and indexes (rocks_filters.h),
 * plus the memtables, which grow on demand in proportion to write_buffer_bytes (rocks_db.c).
 *
 * A commit blocks during a write stall, when flushes or compactions fall behind; storage_stats
 * gives advance warning. RocksDB's threads do not survive fork(2), so fork before rocks_open.
 *
 * RocksDB does not notice when the disk loses the synced tail of the WAL, in any recovery mode. The
 * node's commit marker detects that (node/io/commit_marker.h). */
#pragma once

#include "storage/storage.h"

enum {
    ROCKS_MESSAGE_SIZE_MIN = 4096,
    ROCKS_WRITE_BUFFER_BYTES = 32 << 20,
    ROCKS_WRITE_BUFFER_BYTES_MIN = 64 << 10,
};

/* Ends the message of an abort if the error of the failed write is no longer known. */
#define ROCKS_CAUSE_UNKNOWN "cause unknown"

/* A process-wide callback for when RocksDB aborts after a failed write instead of returning an
 * error (rocks_failure.c). It receives a log message, on any thread, and should end the process.
 * The process aborts if the callback returns or is NULL. */
struct rocks_watcher {
    void (*on_failed_file)(void *context, const char *message);
    void *context;
};

struct rocks_options {
    const char *directory;   /* Reserved for the store. The parent must exist. */
    size_t cache_bytes;      /* For filters and indexes. */
    unsigned files_open_max; /* Table files that stay open; 0: 512. */
    /* Lowers the limits of rocks_needs_reopen by so many 2048ths. Replicas grow alike, and with
     * equal limits they would all pause at once. */
    uint8_t reopen_jitter;
    unsigned compactions_max;  /* Compactions that may run at once; 0: one. */
    uint64_t disk_bytes;       /* The size of the disk, or of this store's part; 0: unknown. */
    size_t write_buffer_bytes; /* Data buffered before a flush; at least 64 KB. 0: 32 MB. */
    bool create;    /* Create the directory (mode 0700) and the store if they are missing. */
    bool low_space; /* Disk space is low: start with compaction disabled. */
    bool zero_fill; /* Syncs keep zeros ahead of the WAL where that is safe (rocks_zeros.h). */
    struct rocks_watcher watcher;
};

/* Open the store and replay its WAL. Close *out with storage_close. On failure, append one line
 * with the cause and the remedy to `message`, which needs ROCKS_MESSAGE_SIZE_MIN free bytes, and
 * return:
 *   ERR_NOT_FOUND  the parent directory is missing, or the store is and `create` is false
 *   ERR_EXISTS     the store is already open
 *   ERR_DENIED     permission is denied
 *   ERR_INVALID    the path is not a directory
 *   ERR_CORRUPT    the store is corrupt
 *   ERR_IO         any other failure, such as a full disk */
MUST_CHECK enum err rocks_open(const struct rocks_options *options, struct storage **out,
                               struct buf *message);

/* Return why the store ignores the option `zero_fill`, as a constant clause for the log. Return
 * NULL if the option is in effect or was not set. */
const char *rocks_zero_fill_obstacle(struct storage *storage);

/* Return true if the store has outgrown the filters that its files hold, and needs rocks_reopen.
 * That would end its snapshots, so the limits are doubled while it has any. */
bool rocks_needs_reopen(struct storage *storage);
/* Find out whether compaction is so far behind that transfers must wait. Each load does that too.
 * Any thread may call this, and it may wait for the disk. */
void rocks_check_behind(struct storage *storage);
/* Return the latest result of that check, without waiting. */
bool rocks_is_behind(struct storage *storage);
/* Sync the store, and reopen it with its filters in the block cache. Reads, writes and syncs of
 * other threads wait meanwhile, except that reads from memory miss. Nothing else may use the store.
 * The WAL is replayed, so flush first.
 * The open batch is kept, but scans of earlier snapshots fail with ERR_IO. A failure ends the
 * process through the store's watcher. */
void rocks_reopen(struct storage *storage);
/* Return true if RocksDB takes no more writes because a compaction has met a corrupt file. */
bool rocks_is_stopped_by_corruption(struct storage *storage);
/* Make such a store take writes again, by reopening it without compaction. Compaction then stays
 * off until the store is closed. The conditions and effects are those of rocks_reopen. */
void rocks_reopen_corrupt(struct storage *storage);
/* Return true if the store may have whole filters that its files do not hold. Uncached reads can
 * then be slow until all files are rewritten. */
bool rocks_needs_rewrite(struct storage *storage);
/* Record that all files have been rewritten since the store was last opened or reopened. */
void rocks_on_rewritten(struct storage *storage);
/* Enable or disable automatic compaction. Running compactions finish. Return OK or ERR_IO. */
MUST_CHECK enum err rocks_set_compaction(struct storage *storage, bool on);
/* Let at most `count` compactions run at once, which is at least 1, and no more than the option
 * `compactions_max` allows. Running compactions finish. The stores of a process share this limit.
 */
void rocks_limit_compactions(struct storage *storage, unsigned count);
/* Keep large values in blob files (rocks_blobs.h) until the store is closed. The change delays
 * commits, so it is made only once a large value has been put. Call this periodically. The
 * next sync reports a failure. */
void rocks_allow_blobs(struct storage *storage);
/* Flush all memtables to table files and wait. Return OK or ERR_IO. */
MUST_CHECK enum err rocks_flush(struct storage *storage);
/* Return the size of a family's table and blob files, excluding its memtables and the WAL. */
uint64_t rocks_count_bytes(struct storage *storage, enum storage_family family);
/* Return the number of deletes in a family since the store was opened. */
uint64_t rocks_count_deletes(struct storage *storage, enum storage_family family);
/* For the modules of storage/: call rocks_blobs_configure. Return OK or ERR_IO. A failure counts as
 * a background error, after which all commits and syncs fail. */
MUST_CHECK enum err rocks_configure_blobs(struct storage *storage, uint64_t moved_count);
/* Return the database behind a store (rocks_db.h). Only the modules of storage/ use it. */
const struct rocks_db *rocks_db_of(struct storage *storage);
/* Return the dropped ranges of a store (rocks_drop.h). Only the modules of storage/ use them. */
struct rocks_drops *rocks_drops_of(struct storage *storage);
