#include "storage/rocks_compaction.h"

#include <rocksdb/c.h>
#include <string.h>

#include "storage/rocks_db.h"
#include "storage/rocks_drop.h"
#include "storage/rocks_property.h"

enum {
    BOTTOMMOST_SKIP = 0, /* rocksdb::BottommostLevelCompaction. */
    BOTTOMMOST_FORCE_OPTIMIZED = 3,
    STEPS_MIN = 16, /* Steps per family, if it has that many files. */
    STEP_BUFFERS_MAX = 32,
    /* Any step may rewrite level 0 and the next level, which hold this many write buffers. */
    UPPER_BUFFERS = 24,
    /* A range is compacted when it has shrunk by this part of its files. While deletions go on at
     * more than 1/SHRINKING_PACE of their sum per call, waiting saves repeated work. */
    SHRUNK_DIVISOR = 8,
    SHRINKING_DIVISOR = 2,
    SHRINKING_PACE = 100,
    DELETED_DIVISOR = 4, /* The divisor for the entries of the other families. */
    /* The garbage that may stay in blob files, as a part of the data family: usually, after a mass
     * deletion, and on a full disk. A byte of garbage costs up to so many bytes of writes. */
    GARBAGE_DIVISOR = 3,
    GARBAGE_SHRUNK_DIVISOR = 2 * SHRUNK_DIVISOR,
    GARBAGE_FULL_DIVISOR = 100,
    /* A sweep rewrites all table files, so it should empty blob files of several times their size.
     * The smallest sweep fits in the space that any compaction needs. */
    SWEEP_TABLES_FACTOR = 4,
    SWEEP_BUFFERS_MIN = UPPER_BUFFERS / 2,
    SMALL_FILES_MAX = 128,
    ARENA_SIZE = 4096,
};

static void plan_init(struct rocks_plan *plan)
{
    *plan = (struct rocks_plan){0};
    arena_init(&plan->arena, ARENA_SIZE);
}

void rocks_plan_release(struct rocks_plan *plan)
{
    mem_free(plan->steps);
    arena_release(&plan->arena);
}

static void plan_add(struct rocks_plan *plan, struct rocks_step step)
{
    plan->steps = mem_resize(plan->steps, (plan->count + 1) * sizeof(step));
    plan->steps[plan->count++] = step;
    plan->bytes += step.bytes;
}

/* End `step` with the last key of `file`, add it, and make it the start of the next step. */
static void plan_cut(struct rocks_plan *plan, struct rocks_step *step,
                     rocksdb_sst_file_metadata_t *file)
{
    size_t size = 0;
    char *key = rocksdb_sst_file_metadata_get_largestkey(file, &size);
    uint8_t *copy = arena_alloc(&plan->arena, size + 1);

    memcpy(copy, key, size);
    copy[size] = 0; /* The next possible key. */
    rocksdb_free(key);
    step->last = (struct bytes){copy, size};
    plan_add(plan, *step);
    *step = (struct rocks_step){.family = step->family, .first = {copy, size + 1}};
}

/* Add steps that cover a family. They end where files of the last level end, because that level has
 * most of the data. The other levels are assumed to be spread like it. */
static void plan_family(struct rocks_plan *plan, const struct rocks_db *db,
                        enum storage_family family, uint64_t steps_min)
{
    rocksdb_column_family_metadata_t *all =
        rocksdb_get_column_family_metadata_cf(db->handle, db->families[family]);
    rocksdb_level_metadata_t *level = rocksdb_column_family_metadata_get_level_metadata(
        all, rocksdb_column_family_metadata_get_level_count(all) - 1);
    uint64_t total = rocksdb_column_family_metadata_get_size(all), planned = 0;
    uint64_t step_bytes = MIN(total / steps_min, STEP_BUFFERS_MAX * db->write_buffer_bytes);
    double scale = (double)total / (double)MAX(rocksdb_level_metadata_get_size(level), 1);
    struct rocks_step step = {.family = family};

    for (size_t i = 0; i + 1 < rocksdb_level_metadata_get_file_count(level); i++) {
        rocksdb_sst_file_metadata_t *file = rocksdb_level_metadata_get_sst_file_metadata(level, i);
        step.bytes += (uint64_t)(scale * (double)rocksdb_sst_file_metadata_get_size(file));
        if (step.bytes >= step_bytes) {
            planned += step.bytes;
            plan_cut(plan, &step, file);
        }
        rocksdb_sst_file_metadata_destroy(file);
    }
    step.bytes = total - MIN(planned, total);
    plan_add(plan, step);
    rocksdb_level_metadata_destroy(level);
    rocksdb_column_family_metadata_destroy(all);
}

/* Change the bytes of the steps in proportion, so that their sum is about `bytes`. */
static void plan_scale(struct rocks_plan *plan, uint64_t bytes)
{
    double scale = (double)bytes / (double)MAX(plan->bytes, 1);

    plan->bytes = 0;
    for (size_t i = 0; i < plan->count; i++) {
        plan->steps[i].bytes = (uint64_t)(scale * (double)plan->steps[i].bytes);
        plan->bytes += plan->steps[i].bytes;
    }
}

static bool has_last_level(const struct rocks_db *db, enum storage_family family)
{
    char *files =
        rocksdb_property_value_cf(db->handle, db->families[family], "rocksdb.num-files-at-level6");
    bool has_files = files == NULL || strcmp(files, "0") != 0;

    rocksdb_free(files);
    return has_files;
}

void rocks_plan_all(struct storage *storage, bool rewrites_all, struct rocks_plan *plan)
{
    const struct rocks_db *db = rocks_db_of(storage);

    plan_init(plan);
    plan->gc.files = ROCKS_BLOB_FILES_ALL;
    for (enum storage_family family = 0; family < STORAGE_FAMILIES_COUNT; family++) {
        /* A file that overlaps no other is only moved down, with its deletion markers. */
        bool rewrites = rewrites_all || !has_last_level(db, family);
        size_t first = plan->count;
        plan_family(plan, db, family, STEPS_MIN);
        for (size_t i = first; i < plan->count; i++) {
            plan->steps[i].rewrites_all = rewrites;
        }
    }
}

/* The ranges of STORAGE_RANGES_COUNT that a step overlaps, inclusive. */
struct span {
    size_t first, last;
};

static size_t range_of(struct bytes key, size_t if_open)
{
    if (key.size == 0) {
        return if_open;
    }
    size_t prefix = (size_t)key.data[0] << 8 | (key.size > 1 ? key.data[1] : 0);
    return MIN(prefix >> STORAGE_RANGE_SHIFT, (size_t)STORAGE_RANGES_COUNT - 1);
}

static struct span span_of(const struct rocks_step *step)
{
    return (struct span){range_of(step->first, 0), range_of(step->last, STORAGE_RANGES_COUNT - 1)};
}

/* Keep the steps that have shrunk by 1/divisor, and take their part out of `shrinkage`. A range
 * that several steps overlap is divided equally among them. */
static void keep_shrunk(struct rocks_plan *plan, uint64_t *shrinkage, uint64_t divisor)
{
    uint32_t sharers[STORAGE_RANGES_COUNT] = {0};
    size_t count = plan->count;

    for (size_t i = 0; i < count; i++) {
        struct span span = span_of(&plan->steps[i]);
        for (size_t range = span.first; range <= span.last; range++) {
            sharers[range]++;
        }
    }
    plan->count = plan->bytes = 0;
    for (size_t i = 0; i < count; i++) {
        struct rocks_step step = plan->steps[i];
        struct span span = span_of(&step);
        uint64_t shrunk = 0;
        for (size_t range = span.first; range <= span.last; range++) {
            shrunk += shrinkage[range] / sharers[range];
        }
        if (shrunk <= step.bytes / divisor) {
            continue;
        }
        for (size_t range = span.first; range <= span.last; range++) {
            shrinkage[range] -= shrinkage[range] / sharers[range];
            sharers[range]--;
        }
        plan->steps[plan->count++] = step;
        plan->bytes += step.bytes;
    }
}

static uint64_t sum_of(const uint64_t *shrinkage)
{
    uint64_t sum = 0;

    for (size_t range = 0; range < STORAGE_RANGES_COUNT; range++) {
        sum += shrinkage[range];
    }
    return sum;
}

static void plan_data(struct rocks_plan *plan, const struct rocks_db *db,
                      struct rocks_planner *planner, uint64_t *shrinkage)
{
    uint64_t sum = sum_of(shrinkage), left[STORAGE_RANGES_COUNT];
    bool is_shrinking = sum > planner->shrinkage + sum / SHRINKING_PACE;
    uint64_t divisor = is_shrinking ? SHRINKING_DIVISOR : SHRUNK_DIVISOR;
    uint64_t blob_bytes = rocks_blobs_totals(db).live_bytes;
    uint64_t size = blob_bytes + rocks_property(db, STORAGE_DATA, "rocksdb.live-sst-files-size") +
                    rocks_property(db, STORAGE_DATA, "rocksdb.cur-size-all-mem-tables");
    uint64_t least = MIN(size, UPPER_BUFFERS * db->write_buffer_bytes) / divisor;
    bool is_unchanged = planner->is_settled && sum == planner->shrinkage;

    planner->shrinkage = sum;
    planner->is_settled = !is_shrinking;
    if (is_unchanged || sum <= least) {
        return;
    }
    memcpy(left, shrinkage, sizeof(left));
    plan_family(plan, db, STORAGE_DATA, STEPS_MIN);
    plan_scale(plan, plan->bytes + blob_bytes);
    keep_shrunk(plan, left, divisor);
    uint64_t shrunk = sum - sum_of(left);
    if (shrunk <= least) {
        plan->count = plan->bytes = 0;
        return;
    }
    memcpy(shrinkage, left, sizeof(left));
    planner->shrinkage = sum - shrunk;
    plan->gc.files = ROCKS_BLOB_FILES_ALL;
    plan->gc.garbage_bytes_max = (size - MIN(shrunk, size)) / GARBAGE_SHRUNK_DIVISOR;
}

void rocks_plan_shrunk(struct storage *storage, struct rocks_planner *planner,
                       uint64_t shrinkage[STORAGE_RANGES_COUNT], struct rocks_plan *plan)
{
    const struct rocks_db *db = rocks_db_of(storage);

    plan_init(plan);
    plan_data(plan, db, planner, shrinkage);
    for (enum storage_family family = STORAGE_DATA + 1; family < STORAGE_FAMILIES_COUNT; family++) {
        uint64_t deletes = rocks_count_deletes(storage, family);
        bool has_paused = deletes == planner->deletes_seen[family];
        planner->deletes_seen[family] = deletes;
        if (has_paused && rocks_count_bytes(storage, family) >= db->write_buffer_bytes &&
            deletes - planner->deletes_planned[family] >
                rocks_property(db, family, "rocksdb.estimate-num-keys") / DELETED_DIVISOR) {
            planner->deletes_planned[family] = deletes;
            plan_family(plan, db, family, STEPS_MIN);
        }
    }
}

/* A flush writes a blob file even for one value, so the files can multiply without any garbage.
 * Return true if they are too many for a data family of `size` bytes. A sweep merges them. */
static bool has_small_files(const struct rocks_db *db, struct rocks_blob_totals blobs,
                            uint64_t size)
{
    return blobs.files_count > SMALL_FILES_MAX + 2 * size / db->write_buffer_bytes;
}

bool rocks_plan_garbage(struct storage *storage, struct rocks_planner *planner,
                        uint64_t spare_bytes, struct rocks_plan *plan)
{
    const struct rocks_db *db = rocks_db_of(storage);
    struct rocks_blob_totals blobs = rocks_blobs_totals(db);
    uint64_t size = rocks_count_bytes(storage, STORAGE_DATA);
    uint64_t allowed = MAX(size / GARBAGE_DIVISOR, SWEEP_BUFFERS_MIN * db->write_buffer_bytes);

    allowed = MAX(MIN(allowed, spare_bytes), size / GARBAGE_FULL_DIVISOR);
    if (!planner->has_live_bytes_min || blobs.live_bytes < planner->live_bytes_min) {
        planner->has_live_bytes_min = true;
        planner->live_bytes_min = blobs.live_bytes;
    }
    /* References are too small to fill a level, so among many small keys a new one may not meet the
     * one that it replaces for a long time. Any growth may therefore be garbage. */
    uint64_t growth = blobs.live_bytes - planner->live_bytes_min;
    if (blobs.garbage_bytes + growth <= allowed && !has_small_files(db, blobs, size)) {
        return false;
    }
    planner->has_live_bytes_min = false;
    plan_init(plan);
    /* Writes may add garbage as fast as it is removed, and other plans must get their turn. */
    plan->gc = (struct rocks_gc){.files = ROCKS_BLOB_FILES_ALL,
                                 .files_max = blobs.files_count / 2,
                                 .garbage_bytes_max = allowed};
    if (blobs.garbage_bytes == 0) {
        /* The store may only be growing, which a compaction shows without moving any value. */
        plan_family(plan, db, STORAGE_DATA, 1 /* steps_min */);
    } else {
        plan->gc.suspected_bytes = growth;
    }
    return true;
}

/* Return how many blob files a sweep may empty. RocksDB is told only a fraction of the files, and
 * goes on to the next ones when the oldest are gone, so every file is assumed to be full. */
static uint64_t sweep_files_max(const struct rocks_db *db, struct rocks_blob_totals blobs,
                                uint64_t spare_bytes)
{
    uint64_t tables = rocks_property(db, STORAGE_DATA, "rocksdb.live-sst-files-size");
    uint64_t total = blobs.live_bytes + blobs.garbage_bytes;
    uint64_t bytes = MIN(SWEEP_TABLES_FACTOR * tables, MIN(tables + total, spare_bytes) / 2);
    uint64_t file_size = MAX(rocks_blobs_file_size(db), total / blobs.files_count);

    bytes = MAX(bytes, SWEEP_BUFFERS_MIN * db->write_buffer_bytes);
    return blobs.live_bytes <= bytes ? UINT64_MAX : MAX(bytes / file_size, 1);
}

enum err rocks_plan_sweep(struct storage *storage, struct rocks_gc *gc, uint64_t spare_bytes,
                          struct rocks_plan *plan)
{
    const struct rocks_db *db = rocks_db_of(storage);
    struct rocks_blob_totals blobs = rocks_blobs_totals(db);
    bool is_wasteful = blobs.garbage_bytes + gc->suspected_bytes > gc->garbage_bytes_max ||
                       has_small_files(db, blobs, rocks_count_bytes(storage, STORAGE_DATA));

    plan_init(plan);
    gc->suspected_bytes = 0;
    if (gc->files.count == 0 || blobs.files_count == 0 || !is_wasteful) {
        gc->files = (struct rocks_blob_files){0};
        return OK;
    }
    enum err err = rocks_blobs_find(db, gc->files, &gc->files);
    if (err != OK || gc->files.count <= gc->files_max) {
        return err;
    }
    struct rocks_blob_files swept = {sweep_files_max(db, blobs, spare_bytes), gc->files.last};
    err = rocks_blobs_find(db, swept, &swept);
    if (err != OK || swept.count == 0) {
        return err;
    }
    plan_family(plan, db, STORAGE_DATA, 1 /* steps_min */);
    plan_scale(plan, (blobs.live_bytes + blobs.garbage_bytes) / blobs.files_count * swept.count);
    for (size_t i = 0; i < plan->count; i++) {
        plan->steps[i].rewrites_all = true;
        plan->steps[i].blob_last = swept.last;
    }
    return OK;
}

static enum err compact_range(const struct rocks_db *db, const struct rocks_step *step)
{
    uint64_t errors = rocks_property(db, STORAGE_DATA, "rocksdb.background-errors");
    rocksdb_compactoptions_t *options = rocksdb_compactoptions_create();

    rocksdb_compactoptions_set_bottommost_level_compaction(
        options, step->rewrites_all ? BOTTOMMOST_FORCE_OPTIMIZED : BOTTOMMOST_SKIP);
    rocksdb_compactoptions_set_exclusive_manual_compaction(options, 0);
    rocksdb_compact_range_cf_opt(db->handle, db->families[step->family], options,
                                 (const char *)step->first.data, step->first.size,
                                 (const char *)step->last.data, step->last.size);
    rocksdb_compactoptions_destroy(options);
    /* The C function returns no status, so only the error counter reveals a failure. */
    return rocks_property(db, STORAGE_DATA, "rocksdb.background-errors") == errors ? OK : ERR_IO;
}

enum err rocks_compaction_run(struct storage *storage, const struct rocks_step *step)
{
    const struct rocks_db *db = rocks_db_of(storage);

    if (step->blob_last != 0) {
        /* Files come and go during a sweep, so each step computes their fraction again. */
        struct rocks_blob_files files = {.count = UINT64_MAX, .last = step->blob_last};
        enum err err = rocks_blobs_find(db, files, &files);
        if (err != OK || files.count == 0) {
            return err;
        }
        if (rocks_configure_blobs(storage, files.count) != OK) {
            return ERR_IO;
        }
    }
    return compact_range(db, step);
}

bool rocks_has_due_drop(struct storage *storage, bool has_space)
{
    struct rocks_dropped range;

    rocks_drops_set_space(rocks_drops_of(storage), has_space);
    return rocks_drops_next(rocks_drops_of(storage), rocks_db_of(storage), &range);
}

void rocks_plan_after_drops(struct storage *storage, struct rocks_plan *plan)
{
    plan_init(plan);
    plan->gc.files = ROCKS_BLOB_FILES_ALL;
    plan->gc.garbage_bytes_max = rocks_count_bytes(storage, STORAGE_DATA) / GARBAGE_SHRUNK_DIVISOR;
}

/* RocksDB compacts a range only down to the lowest level that has a key in it, but removes a range
 * deletion only in the last level. Extend `step` to a key of that level, if there is one. Return
 * that key, which the caller frees. */
static char *reach_last_level(const struct rocks_db *db, struct rocks_step *step)
{
    rocksdb_column_family_metadata_t *all =
        rocksdb_get_column_family_metadata_cf(db->handle, db->families[step->family]);
    rocksdb_level_metadata_t *level = rocksdb_column_family_metadata_get_level_metadata(
        all, rocksdb_column_family_metadata_get_level_count(all) - 1);
    struct bytes key = {NULL, 0};
    char *copy = NULL;

    for (size_t i = 0;
         i < rocksdb_level_metadata_get_file_count(level) && bytes_compare(key, step->first) <= 0;
         i++) {
        rocksdb_sst_file_metadata_t *file = rocksdb_level_metadata_get_sst_file_metadata(level, i);
        rocksdb_free(copy);
        copy = rocksdb_sst_file_metadata_get_largestkey(file, &key.size);
        key.data = (const uint8_t *)copy;
        rocksdb_sst_file_metadata_destroy(file);
    }
    if (copy != NULL && bytes_compare(key, step->first) < 0) {
        step->first = key;
    } else if (copy != NULL && bytes_compare(key, step->last) > 0) {
        step->last = key;
    }
    rocksdb_level_metadata_destroy(level);
    rocksdb_column_family_metadata_destroy(all);
    return copy;
}

enum err rocks_compaction_run_drop(struct storage *storage)
{
    const struct rocks_db *db = rocks_db_of(storage);
    struct rocks_dropped range;
    uint8_t first[2], end[2];

    if (!rocks_drops_next(rocks_drops_of(storage), db, &range)) {
        return ERR_NOT_FOUND;
    }
    /* The compaction of a neighbour may have done the work. Under writes, another would not be
     * free: a new file of level 0 spans all keys, and draws in the files below it. A flush alone
     * can remove all keys of the range too, but keeps its range deletion. */
    if (range.follows_another && !rocks_dropped_has_entries(db, range)) {
        rocks_drops_on_compacted(rocks_drops_of(storage), range);
        return OK;
    }
    be16_set(first, range.first);
    be16_set(end, range.end);
    struct rocks_step step = {.family = STORAGE_DATA, .first = {first, 2}, .last = {end, 2}};
    struct rocks_step wide = step;
    char *key = reach_last_level(db, &wide);
    enum err err = compact_range(db, &wide);
    rocksdb_free(key);
    /* A file that overlaps no other was only moved down. Usually this finds nothing to do. */
    step.rewrites_all = true;
    if (err == OK) {
        err = compact_range(db, &step);
    }
    if (err == OK) {
        rocks_drops_on_compacted(rocks_drops_of(storage), range);
    }
    return err;
}

enum err rocks_compaction_end_sweep(struct storage *storage)
{
    return rocks_configure_blobs(storage, 0 /* moved_count */);
}

void rocks_compaction_abort(struct storage *storage)
{
    rocksdb_disable_manual_compaction(rocks_db_of(storage)->handle);
}

void rocks_compaction_wake(struct storage *storage)
{
    const struct rocks_db *db = rocks_db_of(storage);

    /* Releasing a snapshot makes RocksDB look for bottommost files with droppable tombstones. */
    rocksdb_release_snapshot(db->handle, rocksdb_create_snapshot(db->handle));
}

void rocks_compaction_resume_flush(struct storage *storage)
{
    const struct rocks_db *db = rocks_db_of(storage);
    char *status = NULL;

    /* Only the data family lets full memtables wait for each other. */
    if (rocks_property(db, STORAGE_DATA, "rocksdb.num-immutable-mem-table") == 0 ||
        rocks_property(db, STORAGE_DATA, "rocksdb.num-running-flushes") > 0 ||
        rocks_property(db, STORAGE_DATA, "rocksdb.num-running-compactions") > 0) {
        return;
    }
    rocksdb_flushoptions_t *options = rocksdb_flushoptions_create();
    rocksdb_flushoptions_set_wait(options, 0);
    rocksdb_flush_cf(db->handle, options, db->families[STORAGE_DATA], &status);
    rocksdb_flushoptions_destroy(options);
    rocksdb_free(status); /* The next sync reports a failure. */
}

void rocks_reclaim_space(struct storage *storage)
{
    const struct rocks_db *db = rocks_db_of(storage);

    /* A flush could block behind a running compaction. */
    if (rocks_property(db, STORAGE_DATA, "rocksdb.num-running-compactions") > 0) {
        return;
    }
    rocksdb_flushoptions_t *options = rocksdb_flushoptions_create();
    rocksdb_flushoptions_set_wait(options, 0);
    for (size_t i = 0; i < STORAGE_FAMILIES_COUNT; i++) {
        char *flush_status = NULL, *status = NULL;
        if (rocks_property(db, (enum storage_family)i, "rocksdb.compaction-pending") > 0) {
            continue;
        }
        rocksdb_suggest_compact_range_cf(db->handle, db->families[i], NULL, 0, NULL, 0, &status);
        rocksdb_flush_cf(db->handle, options, db->families[i], &flush_status);
        rocksdb_free(status);
        rocksdb_free(flush_status);
    }
    rocksdb_flushoptions_destroy(options);
    rocks_compaction_wake(storage);
}

enum err rocks_compact(struct storage *storage)
{
    enum err err = rocks_flush(storage);

    for (enum storage_family family = 0; family < STORAGE_FAMILIES_COUNT && err == OK; family++) {
        err = rocks_compaction_run(storage,
                                   &(struct rocks_step){.family = family, .rewrites_all = true});
    }
    return err;
}
