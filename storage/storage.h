/* storage/storage.h - the interface to a node's local store: ordered keys, atomic batches, group
 * commit.
 *
 * storage/rocks.h implements the interface on RocksDB, and tests/lib/fakes/memory.h in memory.
 *
 * Threads: one thread at a time calls put, delete and commit. Any thread may call get, scan, drop
 * and sync. Every call may wait for the disk, except a get from STORAGE_TIER_MEMORY.
 *
 * Durability: a commit is atomic, and visible to every get and scan that starts after it returns.
 * It is durable once a sync that started after it returns OK. A killed process loses no commit. A
 * power failure can lose the newest unsynced commits, but never keeps a commit without all earlier
 * ones (rocks_wal.h). Everything present when the store opens is durable.
 *
 * Failures: the next sync reports a failed flush or compaction as ERR_IO. After the first ERR_IO
 * from a commit or sync, all later commits and syncs fail too. The caller must acknowledge nothing
 * more and stop the process. A compaction that meets a corrupt file is no such failure, because it
 * has changed nothing: see storage_commit. */
#pragma once

#include "base/arena.h"
#include "base/bytes.h"

enum storage_family {
    STORAGE_DATA, /* The record of each user key. */
    STORAGE_LOG,  /* The dot log: writes that some replica may still lack. */
    STORAGE_HINT, /* Hinted handoff: writes held for replicas that are down. */
    STORAGE_META, /* Node identity, clean-shutdown marker, checkpoints and similar. */
    STORAGE_DUE,  /* The due index: records that need a visit, by time. */
    STORAGE_FAMILIES_COUNT,
};

enum storage_tier {
    STORAGE_TIER_MEMORY, /* Memtables and block cache only; a miss is ERR_WOULD_BLOCK. */
    STORAGE_TIER_ALL,
};

struct storage_entry {
    struct bytes key, value;
};

/* The snapshots from 1 to STORAGE_SNAPSHOTS_MAX are for backups and exports. Each of the following
 * ones is for a partition that is being sent, and protects no other from storage_drop. */
enum { STORAGE_SNAPSHOTS_MAX = 4, STORAGE_FILL_SNAPSHOTS_MAX = 4 };

/* Deleted bytes are counted per range of STORAGE_DATA. The range of a key is its first two bytes,
 * which are its slot and STORAGE_PAYLOAD_BIT, shifted right. */
enum { STORAGE_RANGES_COUNT = 2048, STORAGE_RANGE_SHIFT = 4 };

/* A value of STORAGE_DATA that begins with STORAGE_METADATA has a separate payload. The key of that
 * payload is the same, but has STORAGE_PAYLOAD_BIT in its first byte. */
enum { STORAGE_METADATA = 2, STORAGE_PAYLOAD_BIT = 0x40 };

/* One key of storage_get_many. */
struct storage_read {
    struct bytes key;
    struct buf value; /* The value is appended. */
    enum err err;     /* The result, as for storage_get. */
};

enum { STORAGE_READS_MAX = 32 }; /* RocksDB processes this many keys together. */

struct storage_range {
    enum storage_family family;
    uint32_t snapshot;     /* The number of a snapshot, or 0 for the latest commit. */
    struct bytes from;     /* First key, inclusive. */
    struct bytes to;       /* Exclusive. Empty means the end of the family. */
    struct bytes prefixes; /* Only the keys that this list selects (base/prefix_filter.h). */
    size_t entries_max;    /* Maximum number of entries; greater than 0. */
    /* The scan stops once keys and values exceed this size (> 0). It may stop sooner, after at
     * least two entries, if it skips thousands of deleted keys. */
    size_t bytes_max;
    /* A key of STORAGE_DATA begins with its slot u16 and its database u8. Of this database, from 1
     * to 254, the scan reads only the first key that it meets in each slot. That key is returned,
     * so that the limits bound the number of seeks. 0: none. */
    uint8_t skipped_database;
    /* Unless this is set, a separate payload that exists is appended to its metadata. Both are from
     * the same commit. */
    bool omits_payloads;
    /* The result has at most one entry. Its key is the last one that was read, and its value holds
     * all that was read: key size varint | key | value size varint | value | ... After an error,
     * there is no entry. */
    bool is_packed;
};

enum { STORAGE_LOADS_MAX = 4 };

/* One part of a *load*, which adds sorted entries to an empty range of STORAGE_DATA. */
struct storage_load {
    uint32_t number; /* Below STORAGE_LOADS_MAX. */
    /* The records ascend throughout the load, and so do the separate payloads. */
    const struct storage_entry *entries;
    size_t entries_count;
    bool is_first; /* The entries of earlier parts that are not in the store yet are discarded. */
    bool is_last;
};

enum { STORAGE_SKIP_SIZE = 3, STORAGE_KEY_COST = 1024 };

/* The records and separate payloads of STORAGE_DATA in a range of slots. */
struct storage_drop {
    uint32_t first_slot, end_slot; /* The end is exclusive. */
    bool only_checks; /* An earlier call has deleted them, and this one asks for its progress. */
    /* If this is higher than `end_slot`, later calls will drop the slots up to it. This one may
     * already delete some of their records, and so a file that spans several of those ranges. */
    uint32_t files_end_slot;
    /* A range below this size, with STORAGE_KEY_COST more for each key, is deleted key by key. That
     * needs no flush, but its deletions stay in the store even after STORAGE_DROP_CLEAR. */
    uint64_t small_bytes;
};

/* The results of storage_drop. */
enum storage_dropped {
    STORAGE_DROP_FAILED,     /* Some records may remain, and the drop must be repeated. */
    STORAGE_DROP_COMPACTING, /* The records are deleted, and their space is being freed. */
    STORAGE_DROP_POSTPONED,  /* The latter waits for a snapshot, for disk space or for a repair. */
    STORAGE_DROP_CLEAR,      /* No memtable or file has a key or a deletion in the range. */
};

/* Counters since the store was opened, and current gauges. */
struct storage_stats {
    uint64_t gets, gets_missed_memory, puts, deletes, commits, syncs, scans;
    uint64_t commit_bytes;
    uint64_t background_errors; /* rocksdb.background-errors */
    /* Background errors that were compactions out of space. These lose no data. */
    uint64_t compactions_failed;
    uint64_t disk_bytes; /* Size of the table and blob files in use. */
    uint64_t blob_bytes; /* The part of disk_bytes in blob files, which hold the large records. */
    uint64_t garbage_bytes;   /* The part of disk_bytes that is known garbage in blob files. */
    uint64_t unflushed_bytes; /* Size of the STORAGE_DATA memtables. */
    uint64_t memory_bytes;    /* Memtables, block cache and index blocks. */
    uint64_t cache_bytes;     /* The part of memory_bytes that is not memtables. */
    uint64_t compaction_debt_bytes; /* What compaction must rewrite to restore the level sizes. */
    /* The free space that the largest due or running compaction may need, to the nearest MB. */
    uint64_t compaction_space_bytes;
    uint64_t compactions_running;
    uint64_t
        level0_files;   /* Of the data family. A flush adds one, and a compaction removes them. */
    bool write_stopped; /* Compaction is so far behind that the store should get no more writes. */
    bool has_corrupt_file;       /* A compaction or the opening has met one. Compaction is off. */
    uint64_t corrupt_reads;      /* The gets and scans that have met a corrupt file. */
    uint64_t write_delayed_rate; /* Write rate limit in bytes per second; 0 if not throttled. */
    /* A drop of these slots would delete the last corrupt file that was met. The end is exclusive.
     * Both are 0 if there is no such file, or if no drop can delete it. */
    uint32_t corrupt_first_slot, corrupt_end_slot;
};

struct storage;

/* The methods of an implementation. The storage_ functions below document them. */
struct storage_functions {
    enum err (*get)(struct storage *, enum storage_family, struct bytes key, enum storage_tier,
                    struct buf *value);
    void (*get_many)(struct storage *, enum storage_family, struct storage_read *, size_t count);
    void (*put)(struct storage *, enum storage_family, struct bytes key, struct bytes value);
    void (*del)(struct storage *, enum storage_family, struct bytes key);
    enum err (*commit)(struct storage *);
    enum err (*sync)(struct storage *);
    enum err (*scan)(struct storage *, const struct storage_range *, struct arena *,
                     struct storage_entry **entries, size_t *entries_count, bool *more);
    enum storage_dropped (*drop)(struct storage *, const struct storage_drop *);
    enum err (*load)(struct storage *, const struct storage_load *, bool *is_behind);
    void (*set_snapshot)(struct storage *, uint32_t number, bool is_held);
    void (*stats)(struct storage *, struct storage_stats *);
    const char *(*failure)(struct storage *);
    void (*close)(struct storage *);
};

struct storage {
    const struct storage_functions *functions;
};

/* Append the value of the non-empty `key` to `value`. Return OK, ERR_NOT_FOUND, ERR_WOULD_BLOCK
 * (memory tier only), ERR_IO, ERR_CORRUPT (checksum mismatch) or ERR_TOO_LARGE (`value` is
 * full). */
MUST_CHECK enum err storage_get(struct storage *storage, enum storage_family family,
                                struct bytes key, enum storage_tier tier, struct buf *value);
/* Read 1 to STORAGE_READS_MAX keys from STORAGE_TIER_ALL, at a lower cost than separate calls of
 * storage_get. Each key has its own result. */
void storage_get_many(struct storage *storage, enum storage_family family,
                      struct storage_read *reads, size_t count);
/* Add a put to the open batch, copying `key` and `value`. The put is invisible until the commit. */
void storage_put(struct storage *storage, enum storage_family family, struct bytes key,
                 struct bytes value);
/* Add a delete to the open batch, copying `key`. The key need not exist. */
void storage_delete(struct storage *storage, enum storage_family family, struct bytes key);
/* Write the open batch atomically, without syncing it. Return OK, ERR_IO or ERR_CORRUPT.
 * The latter means that a compaction has met a corrupt file. Nothing is written then, and the batch
 * stays open, to be committed after rocks_reopen_corrupt. */
MUST_CHECK enum err storage_commit(struct storage *storage);
/* Make every commit that returned before this call durable. Return OK or ERR_IO. */
MUST_CHECK enum err storage_sync(struct storage *storage);
/* Read a range in key order, copying the entries into `arena`. Set *more if the range has further
 * entries. Return OK, ERR_IO or ERR_CORRUPT; an error never appears as a short result.
 *
 * ERR_CORRUPT means that the scan has reached an unreadable range of keys. The entries are then
 * those before it. If *more is set, one further entry follows, which is not a record. Its key is
 * the end of the unreadable range, after which another scan can continue. Otherwise the unreadable
 * range may reach the end of `range`. After ERR_IO, there are no entries. */
MUST_CHECK enum err storage_scan(struct storage *storage, const struct storage_range *range,
                                 struct arena *arena, struct storage_entry **entries,
                                 size_t *entries_count, bool *more);
/* Delete the committed records of a range of slots, at a cost that hardly depends on their number.
 * Earlier snapshots keep them. Nothing may write to the range during the call.
 *
 * The deletion is durable like a commit, but it is not atomic. During the call, and after a failure
 * or crash, reads can find any of the records, or older versions of them. A power failure can keep
 * a part of the deletion and lose earlier commits that were not synced. After an I/O error, all
 * later commits and syncs fail. */
MUST_CHECK enum storage_dropped storage_drop(struct storage *storage,
                                             const struct storage_drop *drop);
/* Add a part to a load, outside any batch. The entries become visible and durable in groups, at the
 * latest with the last part, and in no order relative to unsynced commits. Older snapshots see them
 * too. The range must have no key and no deletion, as after STORAGE_DROP_CLEAR, and nothing else
 * may write to it. Any thread may call this, one at a time for each number.
 *
 * Return OK, or ERR_IO if the range is not empty or a file cannot be written. Such an error leaves
 * the store usable, with any subset of the entries, unless the sync that follows a group has
 * failed. Set *is_behind if compaction lags so much that the next part should wait. */
MUST_CHECK enum err storage_load(struct storage *storage, const struct storage_load *part,
                                 bool *is_behind);
/* Take or release a snapshot. It holds the commits so far, and keeps their disk space in use. No
 * scan of it may be running when it is released. */
void storage_set_snapshot(struct storage *storage, uint32_t number, bool is_held);
/* For implementations: return true if a scan of `range` skips the keys that follow `key`, and set
 * `next` to the key at which it continues. */
bool storage_skips_after(const struct storage_range *range, struct bytes key,
                         uint8_t next[STORAGE_SKIP_SIZE]);
/* For implementations: return the key of the payload that a scan of `range` appends to `entry`,
 * allocated from `arena`, or no bytes if it appends none. */
struct bytes storage_payload_key(const struct storage_range *range,
                                 const struct storage_entry *entry, struct arena *arena);
/* For implementations: replace the value of `entry` by a copy in `arena` that `payload` follows. */
void storage_append_payload(struct storage_entry *entry, struct bytes payload, struct arena *arena);
/* Fill in *out. */
void storage_stats(struct storage *storage, struct storage_stats *out);
/* Return a log message for the last failure, borrowed from the store and never NULL. */
const char *storage_failure(struct storage *storage);
/* Return a static remedy for the failure `message`: one sentence without a full stop. */
const char *storage_advice(const char *message);
/* Close and free the store, without flushing or syncing. */
void storage_close(struct storage *storage);
