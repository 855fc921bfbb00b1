#include "storage/rocks_drop.h"

#include <rocksdb/c.h>
#include <string.h>

#include "storage/rocks_property.h"

enum {
    PAYLOADS_OFFSET = STORAGE_PAYLOAD_BIT << 8,
    SMALL_BYTES_MAX = 16 << 20, /* Bounds the batch that deletes a small range. */
    SKIPPED_KEYS_MAX = 4096,    /* A range with so many deletions in a row is not small. */
};

void rocks_drops_init(struct rocks_drops *drops)
{
    *drops = (struct rocks_drops){0};
    pthread_mutex_init(&drops->mutex, NULL);
}

void rocks_drops_release(struct rocks_drops *drops)
{
    pthread_mutex_destroy(&drops->mutex);
    mem_free(drops->ranges);
    mem_free(drops->small);
}

/* -- The list of ranges. The caller holds the mutex. */

static struct rocks_dropped *find(struct rocks_drops *drops, uint32_t first, uint32_t end)
{
    for (size_t i = 0; i < drops->count; i++) {
        if (drops->ranges[i].first == first && drops->ranges[i].end == end) {
            return &drops->ranges[i];
        }
    }
    return NULL;
}

static void unlist(struct rocks_drops *drops, struct rocks_dropped *range)
{
    drops->count--;
    memmove(range, range + 1, (size_t)(drops->ranges + drops->count - range) * sizeof(*range));
}

static void list_last(struct rocks_drops *drops, struct rocks_dropped range)
{
    struct rocks_dropped *earlier = find(drops, range.first, range.end);

    if (earlier != NULL) {
        unlist(drops, earlier);
    }
    drops->ranges = mem_resize(drops->ranges, (drops->count + 1) * sizeof(range));
    drops->ranges[drops->count++] = range;
}

static void list_small(struct rocks_drops *drops, struct rocks_dropped range)
{
    drops->small = mem_resize(drops->small, (drops->small_count + 1) * sizeof(range));
    drops->small[drops->small_count++] = range;
}

/* Make the small ranges due for their compaction. */
static void list_all_small(struct rocks_drops *drops, uint64_t sequence)
{
    for (size_t i = 0; i < drops->small_count; i++) {
        drops->small[i].sequence = sequence;
        list_last(drops, drops->small[i]);
    }
    drops->small_count = drops->small_bytes = 0;
}

/* -- Deleting. */

/* Return true if the range may have a key or a deletion marker, even under a range deletion. */
static bool has_entries(const struct rocks_db *db, const char from[2], const char to[2])
{
    rocksdb_perfcontext_t *context = rocksdb_perfcontext_create(); /* Of this thread. */
    uint64_t markers = rocksdb_perfcontext_metric(context, rocksdb_internal_delete_skipped_count);
    rocksdb_readoptions_t *options = rocksdb_readoptions_create();
    char *status = NULL;

    rocksdb_readoptions_set_total_order_seek(options, 1);
    rocksdb_readoptions_set_ignore_range_deletions(options, 1);
    rocksdb_readoptions_set_max_skippable_internal_keys(options, 1); /* More cause a status. */
    rocksdb_readoptions_set_iterate_upper_bound(options, to, 2);
    rocksdb_iterator_t *iterator =
        rocksdb_create_iterator_cf(db->handle, options, db->families[STORAGE_DATA]);
    rocksdb_iter_seek(iterator, from, 2);
    rocksdb_iter_get_error(iterator, &status);
    bool is_found =
        rocksdb_iter_valid(iterator) || status != NULL ||
        rocksdb_perfcontext_metric(context, rocksdb_internal_delete_skipped_count) != markers;
    rocksdb_free(status);
    rocksdb_iter_destroy(iterator);
    rocksdb_readoptions_destroy(options);
    rocksdb_perfcontext_destroy(context);
    return is_found;
}

static bool has_blob_files(const struct rocks_db *db)
{
    return rocks_property(db, STORAGE_DATA, "rocksdb.num-blob-files") > 0;
}

/* Run steps 1 and 2 for `range`. Step 1 reaches to `files_end`, and is left out if that is 0. */
static char *delete_range(struct rocks_drops *drops, const struct rocks_db *db,
                          struct rocks_dropped range, uint16_t files_end)
{
    rocksdb_column_family_handle_t *data = db->families[STORAGE_DATA];
    char from[2], to[2], *status = NULL;

    be16_set((uint8_t *)from, range.first);
    be16_set((uint8_t *)to, files_end);
    if (files_end != 0) { /* RocksDB includes the key `to`, but all stored keys are longer. */
        rocksdb_delete_file_in_range_cf(db->handle, data, from, 2, to, 2, &status);
    }
    be16_set((uint8_t *)to, range.end);
    if (status != NULL || !has_entries(db, from, to)) {
        return status;
    }
    rocksdb_writeoptions_t *options = rocksdb_writeoptions_create();
    rocksdb_delete_range_cf(db->handle, options, data, from, 2, to, 2, &status);
    rocksdb_writeoptions_destroy(options);
    if (status == NULL) {
        range.sequence = rocksdb_get_latest_sequence_number(db->handle);
        pthread_mutex_lock(&drops->mutex);
        list_last(drops, range);
        pthread_mutex_unlock(&drops->mutex);
    }
    return status;
}

/* The deletions of single keys that a drop has collected. */
struct small_drop {
    rocksdb_writebatch_t *batch;
    uint64_t cost_left;
    uint64_t bytes[2]; /* Of the records, and of the separate payloads. */
};

/* Add the keys of `range` to `small`. Return false if they are too many, or not all readable. Those
 * under a range deletion count, because a restart may have lost track of its compaction. */
static bool collect_keys(const struct rocks_db *db, struct rocks_dropped range,
                         struct small_drop *small)
{
    rocksdb_column_family_handle_t *data = db->families[STORAGE_DATA];
    rocksdb_readoptions_t *options = rocksdb_readoptions_create();
    bool are_payloads = range.first >= PAYLOADS_OFFSET;
    char from[2], to[2], *status = NULL;

    be16_set((uint8_t *)from, range.first);
    be16_set((uint8_t *)to, range.end);
    rocksdb_readoptions_set_total_order_seek(options, 1);
    rocksdb_readoptions_set_fill_cache(options, 0);
    rocksdb_readoptions_set_ignore_range_deletions(options, 1);
    rocksdb_readoptions_set_max_skippable_internal_keys(options, SKIPPED_KEYS_MAX);
    rocksdb_readoptions_set_iterate_upper_bound(options, to, 2);
    rocksdb_iterator_t *iterator = rocksdb_create_iterator_cf(db->handle, options, data);
    for (rocksdb_iter_seek(iterator, from, 2); rocksdb_iter_valid(iterator);
         rocksdb_iter_next(iterator)) {
        size_t key_size, value_size;
        const char *key = rocksdb_iter_key(iterator, &key_size);
        (void)rocksdb_iter_value(iterator, &value_size);
        uint64_t cost = value_size + (are_payloads ? 0 : (uint64_t)STORAGE_KEY_COST);
        if (cost >= small->cost_left) {
            break;
        }
        small->cost_left -= cost;
        small->bytes[are_payloads] += key_size + value_size;
        rocksdb_writebatch_delete_cf(small->batch, data, key, key_size);
    }
    rocksdb_iter_get_error(iterator, &status);
    bool is_complete = !rocksdb_iter_valid(iterator) && status == NULL;
    rocksdb_free(status);
    rocksdb_iter_destroy(iterator);
    rocksdb_readoptions_destroy(options);
    return is_complete;
}

static struct rocks_dropped range_of(const struct storage_drop *drop, uint32_t offset)
{
    return (struct rocks_dropped){.first = (uint16_t)(drop->first_slot + offset),
                                  .end = (uint16_t)(drop->end_slot + offset)};
}

static char *write_small(struct rocks_drops *drops, const struct rocks_db *db,
                         const struct storage_drop *drop, const struct small_drop *small)
{
    rocksdb_writeoptions_t *options = rocksdb_writeoptions_create();
    char *status = NULL;

    rocksdb_write(db->handle, options, small->batch, &status);
    rocksdb_writeoptions_destroy(options);
    if (status != NULL) {
        return status;
    }
    uint64_t sequence = rocksdb_get_latest_sequence_number(db->handle);
    pthread_mutex_lock(&drops->mutex);
    for (uint32_t i = 0; i < ARRAY_COUNT(small->bytes); i++) {
        if (small->bytes[i] > 0) {
            list_small(drops, range_of(drop, i * PAYLOADS_OFFSET));
            drops->small_bytes += small->bytes[i];
        }
    }
    if (drops->small_bytes >= db->write_buffer_bytes) {
        list_all_small(drops, sequence);
    }
    pthread_mutex_unlock(&drops->mutex);
    return NULL;
}

/* Delete the keys one by one, and set `status`. Return false, and do nothing, unless they are few.
 */
static bool delete_if_small(struct rocks_drops *drops, const struct rocks_db *db,
                            const struct storage_drop *drop, char **status)
{
    struct small_drop small = {.batch = rocksdb_writebatch_create(),
                               .cost_left = MIN(drop->small_bytes, (uint64_t)SMALL_BYTES_MAX)};
    bool is_small = collect_keys(db, range_of(drop, 0), &small) &&
                    collect_keys(db, range_of(drop, PAYLOADS_OFFSET), &small);

    if (is_small && rocksdb_writebatch_count(small.batch) > 0) {
        *status = write_small(drops, db, drop, &small);
    }
    rocksdb_writebatch_destroy(small.batch);
    return is_small;
}

char *rocks_drops_delete(struct rocks_drops *drops, const struct rocks_db *db,
                         const struct storage_drop *drop, bool has_snapshot)
{
    bool deletes_files = !has_snapshot && !has_blob_files(db);
    uint32_t files_end = MAX(drop->end_slot, drop->files_end_slot);
    char *status = NULL;

    if (drop->small_bytes > 0 && delete_if_small(drops, db, drop, &status)) {
        return status;
    }
    for (uint32_t offset = 0; offset <= PAYLOADS_OFFSET && status == NULL;
         offset += PAYLOADS_OFFSET) {
        status = delete_range(drops, db, range_of(drop, offset),
                              deletes_files ? (uint16_t)(files_end + offset) : 0);
    }
    return status;
}

/* Return the first two bytes of a key, or UINT32_MAX if it is shorter. */
static uint32_t prefix_of(const char *key, size_t size)
{
    return size >= 2 ? be16_at((const uint8_t *)key) : UINT32_MAX;
}

static void locate_file(const rocksdb_livefiles_t *files, int index, struct storage_stats *stats)
{
    size_t smallest_size, largest_size;
    const char *smallest = rocksdb_livefiles_smallestkey(files, index, &smallest_size);
    const char *largest = rocksdb_livefiles_largestkey(files, index, &largest_size);
    uint32_t first = prefix_of(smallest, smallest_size), last = prefix_of(largest, largest_size);

    /* A file with both records and payloads lies inside neither range. */
    if (rocksdb_livefiles_level(files, index) > 0 &&
        strcmp(rocksdb_livefiles_column_family_name(files, index), "default") == 0 &&
        last < 2 * PAYLOADS_OFFSET && first / PAYLOADS_OFFSET == last / PAYLOADS_OFFSET) {
        stats->corrupt_first_slot = first % PAYLOADS_OFFSET;
        stats->corrupt_end_slot = last % PAYLOADS_OFFSET + 1;
    }
}

void rocks_drop_locate(const struct rocks_db *db, const char *failure, struct storage_stats *stats)
{
    if (strstr(failure, "Corruption") == NULL || has_blob_files(db)) {
        return;
    }
    const rocksdb_livefiles_t *files = rocksdb_livefiles(db->handle);
    for (int i = 0; i < rocksdb_livefiles_count(files); i++) {
        if (strstr(failure, rocksdb_livefiles_name(files, i)) != NULL) { /* Such as /000012.sst */
            locate_file(files, i, stats);
        }
    }
    rocksdb_livefiles_destroy(files);
}

/* -- Compacting. */

/* Return the sequence number of the oldest snapshot, or UINT64_MAX. Scans take snapshots too. */
static uint64_t oldest_snapshot(const struct rocks_db *db)
{
    uint64_t sequence = rocks_property(db, STORAGE_DATA, "rocksdb.oldest-snapshot-sequence");

    return sequence == 0 ? UINT64_MAX : sequence;
}

enum storage_dropped rocks_drops_state(struct rocks_drops *drops, const struct rocks_db *db,
                                       const struct storage_drop *drop, bool has_snapshot)
{
    uint64_t oldest = has_snapshot ? oldest_snapshot(db) : UINT64_MAX;
    uint64_t sequence = 0;

    pthread_mutex_lock(&drops->mutex);
    for (uint32_t offset = 0; offset <= PAYLOADS_OFFSET; offset += PAYLOADS_OFFSET) {
        const struct rocks_dropped *range =
            find(drops, drop->first_slot + offset, drop->end_slot + offset);
        if (range != NULL) {
            sequence = MAX(sequence, range->sequence);
        }
    }
    bool is_postponed = drops->lacks_space || db->has_corrupt_file || oldest < sequence;
    pthread_mutex_unlock(&drops->mutex);
    if (sequence == 0) {
        return STORAGE_DROP_CLEAR;
    }
    return is_postponed ? STORAGE_DROP_POSTPONED : STORAGE_DROP_COMPACTING;
}

void rocks_drops_set_space(struct rocks_drops *drops, bool has_space)
{
    pthread_mutex_lock(&drops->mutex);
    drops->lacks_space = !has_space;
    pthread_mutex_unlock(&drops->mutex);
}

bool rocks_drops_next(struct rocks_drops *drops, const struct rocks_db *db,
                      struct rocks_dropped *out)
{
    pthread_mutex_lock(&drops->mutex);
    bool has_range = drops->count > 0 && !drops->lacks_space;
    const struct rocks_dropped range = has_range ? drops->ranges[0] : (struct rocks_dropped){0};
    pthread_mutex_unlock(&drops->mutex);
    if (!has_range || oldest_snapshot(db) < range.sequence) {
        return false;
    }
    *out = range;
    return true;
}

bool rocks_dropped_has_entries(const struct rocks_db *db, struct rocks_dropped range)
{
    char from[2], to[2];

    be16_set((uint8_t *)from, range.first);
    be16_set((uint8_t *)to, range.end);
    return has_entries(db, from, to);
}

void rocks_drops_on_compacted(struct rocks_drops *drops, struct rocks_dropped range)
{
    pthread_mutex_lock(&drops->mutex);
    struct rocks_dropped *listed = find(drops, range.first, range.end);
    for (size_t i = 0; i < drops->count; i++) {
        drops->ranges[i].follows_another |= &drops->ranges[i] != listed;
    }
    if (listed != NULL && listed->sequence == range.sequence) { /* It was not dropped again. */
        unlist(drops, listed);
    }
    pthread_mutex_unlock(&drops->mutex);
}
