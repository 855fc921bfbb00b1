#include "storage/rocks_filters.h"

#include <fcntl.h>
#include <rocksdb/c.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum {
    LEVELS_COUNT = 7,
    NAME_SIZE = 64,
    /* These parts of the memory and of the open files are left for growth and for compactions. */
    SPARE_BYTES_DIVISOR = 8,
    SPARE_FILES_DIVISOR = 2,
    JITTER_DIVISOR = 2048,
};

static const char MARK[] = "whole-filters";

static bool has_file(const char *directory, const char *name)
{
    char path[PATH_MAX + NAME_SIZE];

    (void)snprintf(path, sizeof(path), "%s/%s", directory, name);
    return access(path, F_OK) == 0;
}

bool rocks_filters_may_be_whole(const char *directory)
{
    return has_file(directory, MARK) || !has_file(directory, "CURRENT");
}

void rocks_filters_set(struct rocks_db *db, enum rocks_filters filters)
{
    char path[PATH_MAX + NAME_SIZE];

    db->filters = filters;
    (void)snprintf(path, sizeof(path), "%s/%s", db->directory, MARK);
    if (filters == ROCKS_FILTERS_CACHED) {
        (void)unlink(path);
        return;
    }
    int fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    if (fd >= 0) {
        close(fd);
    }
}

/* Return the sum of a numeric property over all families. */
static uint64_t sum_of(const struct rocks_db *db, const char *name)
{
    uint64_t sum = 0;

    for (size_t i = 0; i < STORAGE_FAMILIES_COUNT; i++) {
        char *text = rocksdb_property_value_cf(db->handle, db->families[i], name);
        sum += text == NULL ? 0 : strtoull(text, NULL, 10);
        rocksdb_free(text);
    }
    return sum;
}

/* Blob files count, because they share the limit on open files with the table files. Below level 0,
 * only as many files count as compaction would make of the store's bytes. Fills leave a file for
 * each partition, however small, but those are cheap to open, and later compactions merge them. */
static uint64_t count_files(const struct rocks_db *db)
{
    uint64_t compacted = sum_of(db, "rocksdb.live-sst-files-size") / db->write_buffer_bytes;
    uint64_t count = 0;

    for (int level = 1; level < LEVELS_COUNT; level++) {
        char name[NAME_SIZE];
        (void)snprintf(name, sizeof(name), "rocksdb.num-files-at-level%d", level);
        count += sum_of(db, name);
    }
    return MIN(count, compacted) + sum_of(db, "rocksdb.num-files-at-level0") +
           sum_of(db, "rocksdb.num-blob-files");
}

static uint64_t usable_part(const struct rocks_db *db, uint64_t limit, unsigned spare_divisor)
{
    uint64_t usable = limit - limit / spare_divisor;

    return usable - usable * db->options.reopen_jitter / JITTER_DIVISOR;
}

static uint64_t bytes_max(const struct rocks_db *db)
{
    return usable_part(db, db->options.cache_bytes, SPARE_BYTES_DIVISOR);
}

static uint64_t files_max(const struct rocks_db *db)
{
    return usable_part(db, db->options.files_open_max, SPARE_FILES_DIVISOR);
}

/* Add a number of "name=number; ..." to *sum. Return false if no name begins with `name`. */
static bool add_field(const char *text, const char *name, uint64_t *sum)
{
    const char *field = strstr(text, name);
    const char *equals = field == NULL ? NULL : strchr(field, '=');

    if (equals != NULL) {
        *sum += strtoull(equals + 1, NULL, 10);
    }
    return equals != NULL;
}

/* Return the size of the filters and indexes in all table files, or `if_unknown` after an error.
 * RocksDB reads the properties of each file that is not open. */
static uint64_t stored_bytes(const struct rocks_db *db, uint64_t if_unknown)
{
    uint64_t bytes = 0;
    bool is_known = true;

    for (size_t i = 0; i < STORAGE_FAMILIES_COUNT && is_known; i++) {
        char *text = rocksdb_property_value_cf(db->handle, db->families[i],
                                               "rocksdb.aggregated-table-properties");
        is_known = text != NULL && add_field(text, "index block size", &bytes) &&
                   add_field(text, "filter block size", &bytes);
        rocksdb_free(text);
    }
    return is_known ? bytes : if_unknown;
}

bool rocks_filters_should_hold(const struct rocks_db *db)
{
    /* Outgrowing the limits costs a rewrite, so a store begins to hold only with room to double. */
    unsigned divisor = db->filters == ROCKS_FILTERS_HELD ? 1 : 2;

    return count_files(db) <= files_max(db) / divisor &&
           stored_bytes(db, bytes_max(db)) <= bytes_max(db) / divisor;
}

uint64_t rocks_filters_count_bytes(const struct rocks_db *db)
{
    return rocksdb_cache_get_usage(db->cache) + sum_of(db, "rocksdb.estimate-table-readers-mem");
}

bool rocks_filters_exceed(const struct rocks_db *db, unsigned times)
{
    uint64_t used = rocks_filters_count_bytes(db), limit = times * bytes_max(db);

    /* The memory in use includes the data blocks of running reads, so it is only a first test. */
    return count_files(db) > times * files_max(db) ||
           (used > limit && stored_bytes(db, used) > limit);
}
