#include "storage/rocks.h"

#include <pthread.h>
#include <rocksdb/c.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/mutant.h"
#include "base/prefix_filter.h"
#include "base/time_units.h"
#include "storage/rocks_blobs.h"
#include "storage/rocks_db.h"
#include "storage/rocks_drop.h"
#include "storage/rocks_failure.h"
#include "storage/rocks_filters.h"
#include "storage/rocks_load.h"
#include "storage/rocks_manifest.h"
#include "storage/rocks_property.h"
#include "storage/rocks_zeros.h"

enum {
    BLOCK_CACHE_TIER = 1,      /* rocksdb::ReadTier::kBlockCacheTier. */
    BATCH_KEEP_SIZE = 4 << 20, /* A larger batch is recreated to free its memory. */
    SCAN_ENTRIES_FIRST = 32,
    SNAPSHOTS_COUNT = STORAGE_SNAPSHOTS_MAX + STORAGE_FILL_SNAPSHOTS_MAX,
    FILL_PERIOD = 32, /* One disk read in so many fills the block cache, to restore indexes. */
};

struct rocks_counters {
    atomic_uint_least64_t gets, gets_missed_memory, puts, commits, syncs, scans;
    atomic_uint_least64_t deletes[STORAGE_FAMILIES_COUNT];
    atomic_uint_least64_t commit_bytes;
    atomic_uint_least64_t failed_writes; /* Of drops, marks and rocks_configure_blobs. */
};

struct rocks {
    struct storage storage;
    struct rocks_db db;
    pthread_rwlock_t db_lock; /* Reads, writes and syncs share it; rocks_reopen excludes them. */
    rocksdb_readoptions_t *read_all, *read_filling, *read_memory;
    atomic_uint disk_reads;
    rocksdb_writeoptions_t *write;
    rocksdb_writebatch_t *batch; /* The open batch. One thread at a time uses it. */
    const rocksdb_snapshot_t *_Atomic snapshots[SNAPSHOTS_COUNT]; /* By number - 1; NULL: none. */
    atomic_bool has_large_values, writes_blobs;                   /* See rocks_allow_blobs. */
    struct rocks_counters counters;
    struct rocks_failures failures;
    struct rocks_zeros zeros;
    struct rocks_load loads[STORAGE_LOADS_MAX];
    struct rocks_drops drops;
    pthread_mutex_t mark_mutex;
    struct rocks_manifest_mark mark;
    atomic_uint_least64_t compactions_failed; /* Background errors attributed to a full disk. */
    atomic_bool is_stopped_by_corruption;
    atomic_bool is_behind; /* The latest result of check_behind. */
};

static struct rocks *rocks_of(struct storage *storage)
{
    return CONTAINER_OF(storage, struct rocks, storage);
}

static void count(atomic_uint_least64_t *counter, uint64_t by)
{
    atomic_fetch_add_explicit(counter, by, memory_order_relaxed);
}

/* A read may open a file, and recent versions of RocksDB then pin its partitions only if the read
 * fills the cache. While files pin them, the cache keeps nothing else, so every read can do so. */
static bool always_fills(const struct rocks *rocks)
{
    return rocks->db.filters == ROCKS_FILTERS_HELD;
}

/* Return the options for a read that may use the disk. The block cache is meant for indexes and
 * filters: keys are hashed, so the neighbours of a record are unrelated, and the node's record
 * cache makes better use of the memory. But a read that caches no data block caches no index
 * partition either, so one read in FILL_PERIOD fills the cache, which brings evicted partitions
 * back. */
static const rocksdb_readoptions_t *read_from_disk(struct rocks *rocks)
{
    unsigned number = atomic_fetch_add_explicit(&rocks->disk_reads, 1, memory_order_relaxed);

    return always_fills(rocks) || number % FILL_PERIOD == FILL_PERIOD - 1 ? rocks->read_filling
                                                                          : rocks->read_all;
}

static enum err get_locked(struct rocks *rocks, enum storage_family family, struct bytes key,
                           enum storage_tier tier, struct buf *value)
{
    char *status = NULL;

    count(&rocks->counters.gets, 1);
    /* A pinned read copies a cached value only once, into the caller's buffer. */
    rocksdb_pinnableslice_t *slice = rocksdb_get_pinned_cf(
        rocks->db.handle, tier == STORAGE_TIER_MEMORY ? rocks->read_memory : read_from_disk(rocks),
        rocks->db.families[family], (const char *)key.data, key.size, &status);
    if (status != NULL) {
        ASSERT(slice == NULL);
        enum err err = rocks_failure_on_read(&rocks->failures, "get", status);
        count(&rocks->counters.gets_missed_memory, err == ERR_WOULD_BLOCK);
        ASSERT(err != ERR_WOULD_BLOCK || tier == STORAGE_TIER_MEMORY);
        return err;
    }
    if (slice == NULL) {
        return ERR_NOT_FOUND;
    }
    size_t size = 0;
    const char *data = rocksdb_pinnableslice_value(slice, &size);
    /* For a table file that is not open yet, RocksDB 7.8.3 answers a cache-only read with OK and an
     * empty value (TableCache::Get). Treat an empty value as a cache miss. */
    bool is_unknown = size == 0 && tier == STORAGE_TIER_MEMORY;
    if (is_unknown) {
        count(&rocks->counters.gets_missed_memory, 1);
    }
    enum err err = is_unknown ? ERR_WOULD_BLOCK : buf_append(value, data, size);
    rocksdb_pinnableslice_destroy(slice);
    return err;
}

static enum err get(struct storage *storage, enum storage_family family, struct bytes key,
                    enum storage_tier tier, struct buf *value)
{
    struct rocks *rocks = rocks_of(storage);

    if (tier == STORAGE_TIER_ALL) {
        pthread_rwlock_rdlock(&rocks->db_lock);
    } else if (pthread_rwlock_tryrdlock(&rocks->db_lock) != 0) {
        return ERR_WOULD_BLOCK; /* The store is being reopened. */
    }
    enum err err = get_locked(rocks, family, key, tier, value);
    pthread_rwlock_unlock(&rocks->db_lock);
    return err;
}

static void get_many(struct storage *storage, enum storage_family family,
                     struct storage_read *reads, size_t reads_count)
{
    struct rocks *rocks = rocks_of(storage);
    const char *keys[STORAGE_READS_MAX] = {0};
    size_t key_sizes[STORAGE_READS_MAX] = {0};
    rocksdb_pinnableslice_t *slices[STORAGE_READS_MAX];
    char *statuses[STORAGE_READS_MAX];

    if (rocks->db.avoids_batched_reads) {
        for (size_t i = 0; i < reads_count; i++) {
            reads[i].err = get(storage, family, reads[i].key, STORAGE_TIER_ALL, &reads[i].value);
        }
        return;
    }
    count(&rocks->counters.gets, reads_count);
    for (size_t i = 0; i < reads_count; i++) {
        keys[i] = (const char *)reads[i].key.data;
        key_sizes[i] = reads[i].key.size;
    }
    pthread_rwlock_rdlock(&rocks->db_lock);
    rocksdb_batched_multi_get_cf(rocks->db.handle, read_from_disk(rocks),
                                 rocks->db.families[family], reads_count, keys, key_sizes, slices,
                                 statuses, false);
    for (size_t i = 0; i < reads_count; i++) {
        if (statuses[i] != NULL) {
            reads[i].err = rocks_failure_on_read(&rocks->failures, "get", statuses[i]);
        } else if (slices[i] == NULL) {
            reads[i].err = ERR_NOT_FOUND;
        } else {
            size_t size = 0;
            const char *data = rocksdb_pinnableslice_value(slices[i], &size);
            reads[i].err = buf_append(&reads[i].value, data, size);
            rocksdb_pinnableslice_destroy(slices[i]);
        }
    }
    pthread_rwlock_unlock(&rocks->db_lock);
}

static void put(struct storage *storage, enum storage_family family, struct bytes key,
                struct bytes value)
{
    struct rocks *rocks = rocks_of(storage);

    pthread_rwlock_rdlock(&rocks->db_lock);
    rocksdb_writebatch_put_cf(rocks->batch, rocks->db.families[family], (const char *)key.data,
                              key.size, (const char *)value.data, value.size);
    pthread_rwlock_unlock(&rocks->db_lock);
    count(&rocks->counters.puts, 1);
    if (family == STORAGE_DATA && value.size >= ROCKS_BLOB_SIZE_MIN) {
        rocks->has_large_values = true;
    }
}

static void del(struct storage *storage, enum storage_family family, struct bytes key)
{
    struct rocks *rocks = rocks_of(storage);

    pthread_rwlock_rdlock(&rocks->db_lock);
    rocksdb_writebatch_delete_cf(rocks->batch, rocks->db.families[family], (const char *)key.data,
                                 key.size);
    pthread_rwlock_unlock(&rocks->db_lock);
    count(&rocks->counters.deletes[family], 1);
}

/* Empty the open batch and return its previous size in bytes. */
static size_t batch_clear(struct rocks *rocks)
{
    size_t size = 0;
    (void)rocksdb_writebatch_data(rocks->batch, &size);
    if (size > BATCH_KEEP_SIZE) {
        rocksdb_writebatch_destroy(rocks->batch);
        rocks->batch = rocksdb_writebatch_create();
    } else {
        rocksdb_writebatch_clear(rocks->batch);
    }
    return size;
}

/* Handle and free the `status` of a write that RocksDB has rejected. Return ERR_CORRUPT if the
 * cause is a corrupt file that a compaction has read, which leaves the WAL intact. Any other
 * failure is permanent, and so is corruption that stops the writes even without compaction. */
static enum err on_rejected_write(struct rocks *rocks, const char *what, char *status)
{
    if (strstr(status, "Corruption: ") == NULL || rocks->db.has_corrupt_file) {
        return rocks_failure_on_write(&rocks->failures, what, status);
    }
    rocks_failure_note(&rocks->failures, "compaction", status);
    rocksdb_free(status);
    atomic_store(&rocks->is_stopped_by_corruption, true);
    return ERR_CORRUPT;
}

static enum err commit(struct storage *storage)
{
    struct rocks *rocks = rocks_of(storage);
    char *status = NULL;

    if (rocks_failure_is_fatal(&rocks->failures)) {
        batch_clear(rocks);
        return ERR_IO;
    }
    if (rocksdb_writebatch_count(rocks->batch) == 0) {
        return OK;
    }
    pthread_rwlock_rdlock(&rocks->db_lock);
    rocksdb_write(rocks->db.handle, rocks->write, rocks->batch, &status);
    enum err err = status == NULL ? OK : on_rejected_write(rocks, "write", status);
    pthread_rwlock_unlock(&rocks->db_lock);
    if (err == ERR_CORRUPT) {
        return err;
    }
    size_t size = batch_clear(rocks);
    if (err != OK) {
        return MUTANT(disk_write_error_ignored) ? OK : err;
    }
    count(&rocks->counters.commits, 1);
    count(&rocks->counters.commit_bytes, size);
    return OK;
}

static uint64_t property(struct rocks *rocks, enum storage_family family, const char *name)
{
    return rocks_property(&rocks->db, family, name);
}

/* Check for failed flushes and compactions, which the C API only counts. After most such failures
 * RocksDB rejects writes, so an empty write reveals the cause. The exception is a compaction that
 * ran out of space: its inputs are intact and RocksDB retries it later (db/error_handler.cc). */
static enum err check_background(struct rocks *rocks)
{
    uint64_t errors = property(rocks, STORAGE_DATA, "rocksdb.background-errors");

    if (errors == atomic_load(&rocks->compactions_failed)) {
        return OK;
    }
    char *status = NULL;
    rocksdb_writebatch_t *nothing = rocksdb_writebatch_create();
    rocksdb_writebatch_put_log_data(nothing, "", 0);
    rocksdb_write(rocks->db.handle, rocks->write, nothing, &status);
    rocksdb_writebatch_destroy(nothing);
    if (status != NULL) {
        return on_rejected_write(rocks, "flush or compaction", status);
    }
    if (rocks->db.has_corrupt_file) { /* No compaction runs, and RocksDB may ignore the error. */
        rocks_failure_set_fatal(&rocks->failures, "flush", ROCKS_CAUSE_UNKNOWN);
        return ERR_IO;
    }
    atomic_store(&rocks->compactions_failed, errors);
    return OK;
}

static enum err sync_locked(struct rocks *rocks)
{
    char *status = NULL;

    if (rocks_failure_is_fatal(&rocks->failures)) {
        return ERR_IO;
    }
    rocks_zeros_before_sync(&rocks->zeros, &rocks->db, atomic_load(&rocks->counters.commit_bytes));
    rocks_failure_set_syncing(true);
    rocksdb_flush_wal(rocks->db.handle, true /* sync */, &status);
    rocks_failure_set_syncing(false);
    if (status != NULL) {
        enum err err = rocks_failure_on_write(&rocks->failures, "sync", status);
        return MUTANT(disk_sync_error_ignored) ? OK : err;
    }
    count(&rocks->counters.syncs, 1);
    enum err err = check_background(rocks);
    if (err == ERR_IO) { /* A corrupt table file does not affect the WAL that was just synced. */
        return err;
    }
    /* A concurrent commit may have failed. No sync may succeed after that, including this one. */
    return rocks_failure_is_fatal(&rocks->failures) ? ERR_IO : OK;
}

static enum err sync(struct storage *storage)
{
    struct rocks *rocks = rocks_of(storage);

    pthread_rwlock_rdlock(&rocks->db_lock);
    enum err err = sync_locked(rocks);
    pthread_rwlock_unlock(&rocks->db_lock);
    return err;
}

/* Scan results. The array grows in an arena, which also keeps the outgrown copies. */
struct scanned {
    struct storage_entry *entries;
    size_t count, capacity, bytes;
    bool more;
};

static void scanned_add(struct scanned *scanned, struct arena *arena, struct bytes key,
                        struct bytes value)
{
    if (scanned->count == scanned->capacity) {
        size_t capacity = MAX((size_t)SCAN_ENTRIES_FIRST, scanned->capacity * 2);
        struct storage_entry *entries = ARENA_ARRAY(arena, struct storage_entry, capacity);
        if (scanned->count > 0) {
            memcpy(entries, scanned->entries, scanned->count * sizeof(*entries));
        }
        scanned->entries = entries;
        scanned->capacity = capacity;
    }
    scanned->entries[scanned->count++] = (struct storage_entry){
        .key = arena_copy_bytes(arena, key),
        .value = arena_copy_bytes(arena, value),
    };
    scanned->bytes += key.size + value.size;
}

/* Append the payload under `key`, if it exists, to the last entry. Return NULL, or the status of a
 * failed read. */
static char *scanned_add_payload(struct scanned *scanned, struct arena *arena, struct rocks *rocks,
                                 const rocksdb_readoptions_t *options, struct bytes key)
{
    char *status = NULL;
    rocksdb_pinnableslice_t *slice =
        rocksdb_get_pinned_cf(rocks->db.handle, options, rocks->db.families[STORAGE_DATA],
                              (const char *)key.data, key.size, &status);

    if (slice != NULL) {
        struct bytes payload;
        payload.data = (const uint8_t *)rocksdb_pinnableslice_value(slice, &payload.size);
        storage_append_payload(&scanned->entries[scanned->count - 1], payload, arena);
        scanned->bytes += payload.size;
        rocksdb_pinnableslice_destroy(slice);
    }
    return status;
}

/* Create an iterator at the start of `range`. It reads a snapshot in total order. It leaves nothing
 * in the block cache, because anti-entropy and scrub scans would evict the blocks that clients
 * read. */
static rocksdb_iterator_t *iterator_of(struct rocks *rocks, const struct storage_range *range,
                                       rocksdb_readoptions_t *options)
{
    rocksdb_readoptions_set_fill_cache(options, always_fills(rocks));
    rocksdb_readoptions_set_total_order_seek(options, 1);
    if (range->snapshot != 0) {
        rocksdb_readoptions_set_snapshot(options, rocks->snapshots[range->snapshot - 1]);
    }
    if (range->to.size > 0) {
        rocksdb_readoptions_set_iterate_upper_bound(options, (const char *)range->to.data,
                                                    range->to.size);
    }
    rocksdb_iterator_t *iterator =
        rocksdb_create_iterator_cf(rocks->db.handle, options, rocks->db.families[range->family]);
    if (range->from.size > 0) {
        rocksdb_iter_seek(iterator, (const char *)range->from.data, range->from.size);
    } else {
        rocksdb_iter_seek_to_first(iterator);
    }
    return iterator;
}

/* Return the bytes to charge to a scan for the RocksDB tombstones that it skipped. Skipping takes
 * time: after a FLUSHALL of a million keys, a scan of a few new keys would take a second and time
 * out. The first two entries are free, so a scan that resumes at its last key always makes
 * progress. */
static size_t skipped_bytes(const struct scanned *scanned, rocksdb_perfcontext_t *context,
                            uint64_t skipped_before)
{
    enum { FREE = 1024, BYTES_FOR_EACH = 128 };
    uint64_t skipped =
        rocksdb_perfcontext_metric(context, rocksdb_internal_delete_skipped_count) - skipped_before;

    return scanned->count < 2 || skipped < FREE ? 0 : skipped * BYTES_FOR_EACH;
}

/* Move the iterator to the next key that the filter selects. Return false if there is none. */
static bool find_selected(rocksdb_iterator_t *iterator, struct prefix_filter *filter)
{
    while (rocksdb_iter_valid(iterator)) {
        struct bytes key;
        key.data = (const uint8_t *)rocksdb_iter_key(iterator, &key.size);
        enum prefix_match match = prefix_filter_test(filter, key);
        if (match != PREFIX_IS_AHEAD) {
            return match == PREFIX_MATCHES;
        }
        rocksdb_iter_seek(iterator, (const char *)filter->prefix.data, filter->prefix.size);
    }
    return false;
}

/* Finding the end of an unreadable range.
 *
 * An iterator cannot step over a corrupt block, and RocksDB does not tell which keys the block
 * holds. But a seek fails only if it needs that block, so a search finds the first position after
 * it. The position of a key is its first eight bytes, which in STORAGE_DATA include its hash. */

enum { UNREADABLE_END_SIZE = 32 };

static uint64_t position_of(struct bytes key)
{
    uint8_t prefix[sizeof(uint64_t)] = {0};

    for (size_t i = 0; i < MIN(key.size, sizeof(prefix)); i++) {
        prefix[i] = key.data[i];
    }
    return be64_at(prefix);
}

static bool can_seek(struct rocks *rocks, struct storage_range range,
                     rocksdb_readoptions_t *options, uint64_t position)
{
    uint8_t key[sizeof(position)];
    char *status = NULL;

    be64_set(key, position);
    range.from = (struct bytes){key, sizeof(key)};
    rocksdb_iterator_t *iterator = iterator_of(rocks, &range, options);
    rocksdb_iter_get_error(iterator, &status);
    rocksdb_iter_destroy(iterator);
    bool has_succeeded = status == NULL;
    rocksdb_free(status);
    return has_succeeded;
}

/* Add the end of the unreadable range that follows the scanned entries, using at most 128 seeks.
 * Return false if it reaches the end of `range`. */
static bool scanned_add_unreadable_end(struct scanned *scanned, struct arena *arena,
                                       struct rocks *rocks, const struct storage_range *range,
                                       rocksdb_readoptions_t *options)
{
    struct bytes last = scanned->count > 0 ? scanned->entries[scanned->count - 1].key : range->from;
    uint64_t limit = range->to.size > 0 ? position_of(range->to) : UINT64_MAX;
    uint64_t inside = position_of(last), after = limit;
    uint8_t end[UNREADABLE_END_SIZE];

    /* The steps begin small, so that they seldom pass over readable keys into another unreadable
     * range. */
    for (uint64_t step = 1; after - inside > 1; step *= 2) {
        step = MIN(step, (after - inside) / 2);
        if (can_seek(rocks, *range, options, inside + step)) {
            after = inside + step;
        } else {
            inside += step;
        }
    }
    memset(end, 0xff, sizeof(end));
    be64_set(end, inside);
    if (after == limit || bytes_compare((struct bytes){end, sizeof(end)}, last) <= 0) {
        return false;
    }
    scanned_add(scanned, arena, (struct bytes){end, sizeof(end)}, (struct bytes){NULL, 0});
    return true;
}

/* Read the entries of `range` into `scanned`. The results are those of storage_scan. */
static enum err scan_locked(struct rocks *rocks, const struct storage_range *range,
                            rocksdb_readoptions_t *options, struct arena *arena,
                            struct scanned *scanned)
{
    rocksdb_perfcontext_t *context = rocksdb_perfcontext_create(); /* Of this thread. */
    uint64_t skipped = rocksdb_perfcontext_metric(context, rocksdb_internal_delete_skipped_count);
    rocksdb_iterator_t *iterator = iterator_of(rocks, range, options);
    struct prefix_filter filter = prefix_filter_of(range->prefixes);
    char *status = NULL;

    while (status == NULL && find_selected(iterator, &filter) &&
           scanned->count < range->entries_max &&
           scanned->bytes + skipped_bytes(scanned, context, skipped) <= range->bytes_max) {
        struct bytes key = {0}, value = {0};
        key.data = (const uint8_t *)rocksdb_iter_key(iterator, &key.size);
        value.data = (const uint8_t *)rocksdb_iter_value(iterator, &value.size);
        scanned_add(scanned, arena, key, value);
        struct bytes payload_key =
            storage_payload_key(range, &scanned->entries[scanned->count - 1], arena);
        if (payload_key.size > 0) {
            status = scanned_add_payload(scanned, arena, rocks, options, payload_key);
        }
        uint8_t next[STORAGE_SKIP_SIZE];
        if (storage_skips_after(range, key, next)) {
            rocksdb_iter_seek(iterator, (const char *)next, sizeof(next));
        } else {
            rocksdb_iter_next(iterator);
        }
    }
    bool lacks_payload = status != NULL;
    scanned->more = find_selected(iterator, &filter);
    /* An iterator becomes invalid both at the end and at a corrupt block. */
    rocksdb_iter_get_error(iterator, &status);
    rocksdb_iter_destroy(iterator);
    rocksdb_perfcontext_destroy(context);
    enum err err = status == NULL ? OK : rocks_failure_on_read(&rocks->failures, "scan", status);
    if (err == ERR_CORRUPT) {
        /* The key of an unreadable payload is an unreadable range by itself, and is the last entry
         * already. */
        scanned->more =
            lacks_payload || scanned_add_unreadable_end(scanned, arena, rocks, range, options);
    } else if (err != OK) {
        *scanned = (struct scanned){0};
    }
    return err;
}

static enum err scan(struct storage *storage, const struct storage_range *range,
                     struct arena *arena, struct storage_entry **entries, size_t *entries_count,
                     bool *more)
{
    struct rocks *rocks = rocks_of(storage);
    struct scanned scanned = {0};

    count(&rocks->counters.scans, 1);
    if (range->to.size > 0 && bytes_compare(range->from, range->to) >= 0) {
        return OK;
    }
    pthread_rwlock_rdlock(&rocks->db_lock);
    if (range->snapshot != 0 && rocks->snapshots[range->snapshot - 1] == NULL) {
        pthread_rwlock_unlock(&rocks->db_lock);
        return ERR_IO; /* rocks_reopen has ended the snapshot. */
    }
    rocksdb_readoptions_t *options = rocksdb_readoptions_create();
    /* The payloads are read beside the iterator, and must be from the same commit. */
    const rocksdb_snapshot_t *snapshot =
        range->snapshot == 0 && range->family == STORAGE_DATA && !range->omits_payloads
            ? rocksdb_create_snapshot(rocks->db.handle)
            : NULL;
    rocksdb_readoptions_set_snapshot(options, snapshot);
    enum err err = scan_locked(rocks, range, options, arena, &scanned);
    if (snapshot != NULL) {
        rocksdb_release_snapshot(rocks->db.handle, snapshot);
    }
    pthread_rwlock_unlock(&rocks->db_lock);
    rocksdb_readoptions_destroy(options);
    *entries = scanned.entries;
    *entries_count = scanned.count;
    *more = scanned.more;
    return err;
}

static bool has_snapshot(const struct rocks *rocks)
{
    for (size_t i = 0; i < STORAGE_SNAPSHOTS_MAX; i++) {
        if (rocks->snapshots[i] != NULL) {
            return true;
        }
    }
    return false;
}

/* Note a change of the table files that the WAL does not have, before any commit can rely on it.
 * Return false after a failure, which is permanent like that of a sync. */
static bool mark_manifest(struct rocks *rocks)
{
    pthread_mutex_lock(&rocks->mark_mutex);
    int error = rocks_manifest_set_mark(rocks->db.directory, &rocks->mark);
    pthread_mutex_unlock(&rocks->mark_mutex);
    if (error != 0) {
        rocks_failure_set_fatal(&rocks->failures, "sync of the MANIFEST", strerror(error));
        count(&rocks->counters.failed_writes, 1);
    }
    return error == 0;
}

static enum storage_dropped drop(struct storage *storage, const struct storage_drop *slots)
{
    struct rocks *rocks = rocks_of(storage);
    enum storage_dropped result = STORAGE_DROP_FAILED;
    char *status = NULL;

    if (rocks_failure_is_fatal(&rocks->failures)) {
        return result;
    }
    pthread_rwlock_rdlock(&rocks->db_lock);
    bool has_changed_files = false;
    if (!slots->only_checks) {
        uint64_t bytes = rocks_count_bytes(storage, STORAGE_DATA);
        status = rocks_drops_delete(&rocks->drops, &rocks->db, slots, has_snapshot(rocks));
        has_changed_files = rocks_count_bytes(storage, STORAGE_DATA) != bytes;
    }
    if (status != NULL) {
        count(&rocks->counters.failed_writes,
              on_rejected_write(rocks, "deletion of a range", status) == ERR_IO);
    } else if (!has_changed_files || mark_manifest(rocks)) {
        result = rocks_drops_state(&rocks->drops, &rocks->db, slots, has_snapshot(rocks));
    }
    pthread_rwlock_unlock(&rocks->db_lock);
    return result;
}

/* RocksDB offers this property only as text. */
static uint64_t level0_files(struct rocks *rocks)
{
    char *text = rocksdb_property_value_cf(rocks->db.handle, rocks->db.families[STORAGE_DATA],
                                           "rocksdb.num-files-at-level0");
    int64_t files = 0;

    if (text != NULL) {
        (void)bytes_to_i64(bytes_of(text), &files);
        rocksdb_free(text);
    }
    return (uint64_t)files;
}

/* Return true if compaction is half way to a write stall. The other half is for the writes of
 * clients, and for the files that are under way. A corrupt file turns compaction off, and with it
 * the limits of RocksDB; `stats` has the limit that applies then. */
static bool check_behind(struct rocks *rocks)
{
    const struct rocks_db *db = &rocks->db;

    if (db->has_corrupt_file) {
        rocks->is_behind = level0_files(rocks) >= db->options.files_open_max / 4;
    } else {
        rocks->is_behind =
            level0_files(rocks) >= ROCKS_LEVEL0_DELAY_FILES / 2 ||
            property(rocks, STORAGE_DATA, "rocksdb.estimate-pending-compaction-bytes") >=
                rocks_db_debt_delay_bytes(db->options.disk_bytes) / 2;
    }
    return rocks->is_behind;
}

void rocks_check_behind(struct storage *storage)
{
    struct rocks *rocks = rocks_of(storage);

    pthread_rwlock_rdlock(&rocks->db_lock);
    (void)check_behind(rocks);
    pthread_rwlock_unlock(&rocks->db_lock);
}

bool rocks_is_behind(struct storage *storage)
{
    return rocks_of(storage)->is_behind;
}

/* A file lands in level 0 if every other level has a file that spans its range. */
static enum err load(struct storage *storage, const struct storage_load *part, bool *is_behind)
{
    struct rocks *rocks = rocks_of(storage);

    if (rocks_failure_is_fatal(&rocks->failures)) {
        return ERR_IO;
    }
    for (size_t i = 0; i < part->entries_count; i++) {
        if (part->entries[i].value.size >= ROCKS_BLOB_SIZE_MIN) {
            rocks->has_large_values = true; /* A compaction moves the value to a blob file. */
        }
    }
    pthread_rwlock_rdlock(&rocks->db_lock);
    bool has_ingested;
    char *status = rocks_load_add(&rocks->loads[part->number], &rocks->db, part, &has_ingested);
    bool has_failed = status == NULL && has_ingested && !mark_manifest(rocks);
    *is_behind = check_behind(rocks);
    pthread_rwlock_unlock(&rocks->db_lock);
    if (status == NULL) {
        return has_failed ? ERR_IO : OK;
    }
    rocks_failure_note(&rocks->failures, "ingestion", status);
    rocksdb_free(status);
    return ERR_IO;
}

static void discard_loads(struct rocks *rocks)
{
    for (uint32_t number = 0; number < STORAGE_LOADS_MAX; number++) {
        rocks_load_discard(&rocks->loads[number], &rocks->db, number);
    }
}

/* Return the size of level 0 and of the next level in use, unless that is the last one. One
 * compaction rewrites both. Neither has a size limit: while compaction is behind, RocksDB prefers
 * level 0, so the other level keeps growing. */
static uint64_t upper_levels_bytes(struct rocks *rocks, enum storage_family family)
{
    enum { HEADER_LINES = 2, LAST_LEVEL = 6, MEGABYTE_SHIFT = 20 };
    /* A table with the columns level, files and MB. */
    char *text = rocksdb_property_value_cf(rocks->db.handle, rocks->db.families[family],
                                           "rocksdb.levelstats");
    char *at = text;
    uint64_t megabytes = 0;

    for (int line = 0; line < HEADER_LINES && at != NULL; line++) {
        at = strchr(at + (line > 0), '\n');
    }
    for (int level = 0; level < LAST_LEVEL && at != NULL; level++) {
        (void)strtoull(at, &at, 10);
        uint64_t files = strtoull(at, &at, 10);
        megabytes += strtoull(at, &at, 10);
        if (level > 0 && files > 0) {
            break;
        }
    }
    rocksdb_free(text);
    return megabytes << MEGABYTE_SHIFT;
}

static void stats(struct storage *storage, struct storage_stats *out)
{
    struct rocks *rocks = rocks_of(storage);
    struct rocks_counters *counters = &rocks->counters;

    *out = (struct storage_stats){
        .gets = atomic_load(&counters->gets),
        .gets_missed_memory = atomic_load(&counters->gets_missed_memory),
        .puts = atomic_load(&counters->puts),
        .commits = atomic_load(&counters->commits),
        .syncs = atomic_load(&counters->syncs),
        .scans = atomic_load(&counters->scans),
        .commit_bytes = atomic_load(&counters->commit_bytes),
        .background_errors = property(rocks, STORAGE_DATA, "rocksdb.background-errors") +
                             atomic_load(&counters->failed_writes),
        .compactions_failed = atomic_load(&rocks->compactions_failed),
        .write_stopped = property(rocks, STORAGE_DATA, "rocksdb.is-write-stopped") != 0,
        .write_delayed_rate = property(rocks, STORAGE_DATA, "rocksdb.actual-delayed-write-rate"),
        .compactions_running = property(rocks, STORAGE_DATA, "rocksdb.num-running-compactions"),
        .level0_files = level0_files(rocks),
        .has_corrupt_file = rocks->db.has_corrupt_file,
        .corrupt_reads = atomic_load(&rocks->failures.corrupt_reads),
        .cache_bytes = rocks_filters_count_bytes(&rocks->db),
        .blob_bytes = property(rocks, STORAGE_DATA, "rocksdb.live-blob-file-size"),
        .garbage_bytes = property(rocks, STORAGE_DATA, "rocksdb.live-blob-file-garbage-size"),
        .unflushed_bytes = property(rocks, STORAGE_DATA, "rocksdb.cur-size-all-mem-tables"),
    };
    /* Without compaction, RocksDB lets level 0 grow, although every scan opens all its files. */
    if (rocks->db.has_corrupt_file && out->level0_files >= rocks->db.options.files_open_max / 2) {
        out->write_stopped = true;
    }
    rocks_drop_locate(&rocks->db, rocks_failure_message(&rocks->failures), out);
    out->memory_bytes = out->cache_bytes;
    for (enum storage_family family = 0; family < STORAGE_FAMILIES_COUNT; family++) {
        out->deletes += atomic_load(&counters->deletes[family]);
        out->disk_bytes += rocks_count_bytes(storage, family);
        uint64_t debt = property(rocks, family, "rocksdb.estimate-pending-compaction-bytes");
        uint64_t upper = debt > 0 ? upper_levels_bytes(rocks, family) : 0;
        out->compaction_debt_bytes += debt;
        out->compaction_space_bytes = MAX(out->compaction_space_bytes, MIN(upper, debt));
        out->memory_bytes += property(rocks, family, "rocksdb.cur-size-all-mem-tables");
    }
}

static const char *failure(struct storage *storage)
{
    return rocks_failure_message(&rocks_of(storage)->failures);
}

static void set_snapshot_locked(struct rocks *rocks, uint32_t number, bool is_held)
{
    ASSERT(number - 1 < SNAPSHOTS_COUNT);
    if (rocks->snapshots[number - 1] != NULL) {
        rocksdb_release_snapshot(rocks->db.handle, rocks->snapshots[number - 1]);
    }
    rocks->snapshots[number - 1] = is_held ? rocksdb_create_snapshot(rocks->db.handle) : NULL;
}

static void set_snapshot(struct storage *storage, uint32_t number, bool is_held)
{
    struct rocks *rocks = rocks_of(storage);

    pthread_rwlock_rdlock(&rocks->db_lock);
    set_snapshot_locked(rocks, number, is_held);
    pthread_rwlock_unlock(&rocks->db_lock);
}

static void release_snapshots(struct storage *storage)
{
    for (uint32_t number = 1; number <= SNAPSHOTS_COUNT; number++) {
        set_snapshot_locked(rocks_of(storage), number, false);
    }
}

bool rocks_needs_reopen(struct storage *storage)
{
    struct rocks *rocks = rocks_of(storage);

    return rocks->db.filters == ROCKS_FILTERS_HELD &&
           rocks_filters_exceed(&rocks->db, has_snapshot(rocks) ? 2 : 1);
}

static void reopen(struct storage *storage, enum rocks_filters filters)
{
    struct rocks *rocks = rocks_of(storage);
    struct buf message;

    pthread_rwlock_wrlock(&rocks->db_lock);
    if (sync_locked(rocks) != OK) {
        rocks_failure_exit(failure(storage));
    }
    release_snapshots(storage);
    buf_init(&message, ROCKS_MESSAGE_SIZE_MIN);
    rocks->db.has_corrupt_file |= atomic_exchange(&rocks->is_stopped_by_corruption, false);
    if (rocks_db_reopen(&rocks->db, filters, &message) != OK) {
        char text[ROCKS_MESSAGE_SIZE_MIN];
        (void)snprintf(text, sizeof(text), "%.*s", (int)message.size, (const char *)message.data);
        rocks_failure_exit(text);
    }
    buf_release(&message);
    rocks->writes_blobs = false;
    atomic_store(&rocks->compactions_failed, 0); /* RocksDB's count of errors has restarted. */
    pthread_rwlock_unlock(&rocks->db_lock);
}

void rocks_reopen(struct storage *storage)
{
    reopen(storage, ROCKS_FILTERS_REWRITING);
}

bool rocks_is_stopped_by_corruption(struct storage *storage)
{
    return atomic_load(&rocks_of(storage)->is_stopped_by_corruption);
}

void rocks_reopen_corrupt(struct storage *storage)
{
    ASSERT(rocks_is_stopped_by_corruption(storage));
    reopen(storage, rocks_of(storage)->db.filters);
}

bool rocks_needs_rewrite(struct storage *storage)
{
    return rocks_of(storage)->db.filters == ROCKS_FILTERS_REWRITING;
}

void rocks_on_rewritten(struct storage *storage)
{
    if (rocks_needs_rewrite(storage)) {
        rocks_filters_set(&rocks_of(storage)->db, ROCKS_FILTERS_CACHED);
    }
}

static void rocks_close(struct storage *storage)
{
    struct rocks *rocks = rocks_of(storage);

    release_snapshots(storage);
    discard_loads(rocks);
    pthread_rwlock_destroy(&rocks->db_lock);
    pthread_mutex_destroy(&rocks->mark_mutex);
    rocks_drops_release(&rocks->drops);
    rocksdb_writebatch_destroy(rocks->batch);
    rocks_db_close(&rocks->db);
    rocksdb_readoptions_destroy(rocks->read_all);
    rocksdb_readoptions_destroy(rocks->read_filling);
    rocksdb_readoptions_destroy(rocks->read_memory);
    rocksdb_writeoptions_destroy(rocks->write);
    mem_free(rocks);
}

static const struct storage_functions rocks_functions = {
    .get = get,
    .get_many = get_many,
    .put = put,
    .del = del,
    .commit = commit,
    .sync = sync,
    .scan = scan,
    .drop = drop,
    .load = load,
    .set_snapshot = set_snapshot,
    .stats = stats,
    .failure = failure,
    .close = rocks_close,
};

/* Without the preference, overlapping reads could keep a reopening waiting for ever. */
static void init_lock(pthread_rwlock_t *lock)
{
    pthread_rwlockattr_t attributes;

    pthread_rwlockattr_init(&attributes);
    pthread_rwlockattr_setkind_np(&attributes, PTHREAD_RWLOCK_PREFER_WRITER_NONRECURSIVE_NP);
    pthread_rwlock_init(lock, &attributes);
    pthread_rwlockattr_destroy(&attributes);
}

enum err rocks_open(const struct rocks_options *options, struct storage **out, struct buf *message)
{
    struct rocks_db db;

    ASSERT(message->size_max - message->size >= ROCKS_MESSAGE_SIZE_MIN);
    rocks_failure_watch(options->watcher);
    enum err err = rocks_db_open(&db, options, message);
    if (err != OK) {
        return err;
    }
    struct rocks *rocks = mem_alloc_zero(1, sizeof(*rocks));
    rocks->storage.functions = &rocks_functions;
    rocks->db = db;
    init_lock(&rocks->db_lock);
    pthread_mutex_init(&rocks->mark_mutex, NULL);
    rocks_drops_init(&rocks->drops);
    rocks->read_all = rocksdb_readoptions_create();
    rocks->read_filling = rocksdb_readoptions_create();
    rocks->read_memory = rocksdb_readoptions_create();
    rocksdb_readoptions_set_verify_checksums(rocks->read_all, 1);
    rocksdb_readoptions_set_verify_checksums(rocks->read_memory, 1);
    rocksdb_readoptions_set_fill_cache(rocks->read_all, 0);
    rocksdb_readoptions_set_read_tier(rocks->read_memory, BLOCK_CACHE_TIER);
    rocks->write = rocksdb_writeoptions_create();
    rocksdb_writeoptions_set_sync(rocks->write, 0);
    rocks->batch = rocksdb_writebatch_create();
    discard_loads(rocks);
    if (options->zero_fill) {
        rocks_zeros_enable(&rocks->zeros, db.directory);
    }
    *out = &rocks->storage;
    return OK;
}

const char *rocks_zero_fill_obstacle(struct storage *storage)
{
    return rocks_of(storage)->zeros.obstacle;
}

static enum err set_option(struct storage *storage, const char *key, const char *value)
{
    struct rocks *rocks = rocks_of(storage);
    char *status = NULL;

    for (size_t i = 0; i < STORAGE_FAMILIES_COUNT && status == NULL; i++) {
        rocksdb_set_options_cf(rocks->db.handle, rocks->db.families[i], 1, &key, &value, &status);
    }
    bool is_done = status == NULL;
    rocksdb_free(status);
    return is_done ? OK : ERR_IO;
}

enum err rocks_set_compaction(struct storage *storage, bool on)
{
    rocks_of(storage)->db.options.low_space = !on;
    return set_option(storage, "disable_auto_compactions", on ? "false" : "true");
}

void rocks_limit_compactions(struct storage *storage, unsigned count)
{
    ASSERT(count > 0);
    rocks_db_set_compaction_threads(MIN(count, rocks_of(storage)->db.options.compactions_max));
}

enum err rocks_configure_blobs(struct storage *storage, uint64_t moved_count)
{
    struct rocks *rocks = rocks_of(storage);
    char *status = rocks_blobs_configure(&rocks->db, moved_count);

    if (status == NULL) {
        return OK;
    }
    /* RocksDB also appends to its MANIFEST here, and does not count a failure of that write. */
    if (on_rejected_write(rocks, "change of options", status) == ERR_IO) {
        atomic_fetch_add(&rocks->counters.failed_writes, 1);
    }
    return ERR_IO;
}

void rocks_allow_blobs(struct storage *storage)
{
    struct rocks *rocks = rocks_of(storage);

    if (rocks->has_large_values && !rocks->writes_blobs) {
        rocks->writes_blobs = rocks_configure_blobs(storage, 0 /* moved_count */) == OK;
    }
}

/* Wait until a flush that is due has started, because it would cancel a request for another (see
 * rocks_compaction_resume_flush). The C API has no event for that. */
static void wait_for_due_flush(struct rocks *rocks)
{
    enum { POLL_NS = NS_PER_MS };
    uint64_t errors = atomic_load(&rocks->compactions_failed);

    while (property(rocks, STORAGE_DATA, "rocksdb.mem-table-flush-pending") != 0 &&
           property(rocks, STORAGE_DATA, "rocksdb.background-errors") == errors &&
           !rocks_failure_is_fatal(&rocks->failures)) {
        nanosleep(&(struct timespec){.tv_nsec = POLL_NS}, NULL);
    }
}

enum err rocks_flush(struct storage *storage)
{
    struct rocks *rocks = rocks_of(storage);
    char *status = NULL;

    ASSERT(storage->functions == &rocks_functions);
    wait_for_due_flush(rocks);
    rocksdb_flushoptions_t *options = rocksdb_flushoptions_create();
    rocksdb_flushoptions_set_wait(options, 1);
    for (size_t i = 0; i < STORAGE_FAMILIES_COUNT && status == NULL; i++) {
        rocksdb_flush_cf(rocks->db.handle, options, rocks->db.families[i], &status);
    }
    rocksdb_flushoptions_destroy(options);
    if (status != NULL) {
        rocks_failure_note(&rocks->failures, "flush", status);
        rocksdb_free(status);
        return ERR_IO;
    }
    return OK;
}

uint64_t rocks_count_bytes(struct storage *storage, enum storage_family family)
{
    ASSERT(storage->functions == &rocks_functions);
    return property(rocks_of(storage), family, "rocksdb.live-sst-files-size") +
           property(rocks_of(storage), family, "rocksdb.live-blob-file-size");
}

uint64_t rocks_count_deletes(struct storage *storage, enum storage_family family)
{
    ASSERT(storage->functions == &rocks_functions);
    return atomic_load(&rocks_of(storage)->counters.deletes[family]);
}

const struct rocks_db *rocks_db_of(struct storage *storage)
{
    ASSERT(storage->functions == &rocks_functions);
    return &rocks_of(storage)->db;
}

struct rocks_drops *rocks_drops_of(struct storage *storage)
{
    ASSERT(storage->functions == &rocks_functions);
    return &rocks_of(storage)->drops;
}
