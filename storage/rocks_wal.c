#include "storage/rocks_wal.h"

#include <dirent.h>
#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "storage/directory.h"
#include "storage/file.h"
#include "storage/rocks_log.h"
#include "storage/rocks_manifest.h"

enum { BATCH_HEADER_SIZE = 12 }; /* Sequence number u64, count u32; both little-endian. */

static const char DROPPED_PREFIX[] = "after-gap.";

/* The numbers of WAL files, in ascending order. */
struct wal_files {
    uint64_t *numbers;
    size_t count;
};

static int compare_numbers(const void *a, const void *b)
{
    uint64_t left = *(const uint64_t *)a, right = *(const uint64_t *)b;

    return (left > right) - (left < right);
}

/* List the WAL files from number `first` on. The caller frees `numbers`, even after an error.
 * Return 0 or an errno value. */
static int list_files(const char *directory, uint64_t first, struct wal_files *files)
{
    DIR *dir = opendir(directory);

    *files = (struct wal_files){0};
    if (dir == NULL) {
        return errno;
    }
    errno = 0;
    for (struct dirent *entry; (entry = readdir(dir)) != NULL; errno = 0) {
        char *end;
        uint64_t number = strtoull(entry->d_name, &end, 10);
        if (end != entry->d_name && strcmp(end, ".log") == 0 && number >= first) {
            files->numbers = mem_resize(files->numbers, (files->count + 1) * sizeof(number));
            files->numbers[files->count++] = number;
        }
    }
    int error = errno;
    closedir(dir);
    if (files->count > 1) {
        qsort(files->numbers, files->count, sizeof(files->numbers[0]), compare_numbers);
    }
    return error;
}

static void path_of(const char *directory, uint64_t number, char path[PATH_MAX])
{
    (void)snprintf(path, PATH_MAX, "%s/%06" PRIu64 ".log", directory, number);
}

static uint64_t little_endian(const uint8_t *at, unsigned size)
{
    uint64_t value = 0;

    while (size-- > 0) {
        value = value << 8 | at[size];
    }
    return value;
}

/* Return true if only zeros follow the last record that `log` has returned. */
static bool has_only_zeros_left(const struct rocks_log *log)
{
    for (uint64_t at = log->end; at < log->file.size; at++) {
        if (log->file.data[at] != 0) {
            return false;
        }
    }
    return true;
}

/* Follow the batches of one file. *next is the sequence number that must come next, or 0 before
 * the first batch. RocksDB itself stops at a record with a wrong checksum. */
static struct rocks_wal_gap follow_file(const struct rocks_manifest_state *manifest,
                                        uint64_t number, struct bytes file, uint64_t *next)
{
    struct rocks_log log = {.file = file};
    struct bytes head;

    for (uint64_t offset = 0; rocks_log_next(&log, &head) && head.size >= BATCH_HEADER_SIZE;
         offset = log.end) {
        uint64_t sequence = little_endian(head.data, 8);
        bool is_flushed = sequence <= manifest->last_sequence;
        /* A start sets `wal_min` to a number without a file, and then creates a WAL and a MANIFEST
         * in this order. A flush sets it to the number of a WAL. */
        bool follows = *next != 0   ? sequence <= *next
                       : is_flushed ? number <= MAX(manifest->wal_min, manifest->number)
                                    : sequence == manifest->last_sequence + 1;
        if (!follows) {
            bool is_synced = *next != 0 ? *next <= manifest->last_sequence : is_flushed;
            return (struct rocks_wal_gap){is_synced ? ROCKS_WAL_SYNCED_GAP : ROCKS_WAL_UNSYNCED_GAP,
                                          number, offset};
        }
        *next = MAX(*next, sequence + little_endian(head.data + 8, 4));
    }
    if (log.end < file.size && file.size % ROCKS_LOG_BLOCK_SIZE != 0 && has_only_zeros_left(&log)) {
        return (struct rocks_wal_gap){ROCKS_WAL_PARTIAL_ZEROS, number, log.end};
    }
    return (struct rocks_wal_gap){ROCKS_WAL_COMPLETE, 0, 0};
}

/* Return true if a family was flushed while others still needed the earlier WAL files. These files
 * are synced and not empty, and they reach to the last flushed sequence number. */
static bool needs_synced_files(const struct rocks_manifest_state *manifest)
{
    return manifest->wal_flushed > MAX(manifest->wal_min, manifest->number);
}

struct rocks_wal_gap rocks_wal_find_gap(const char *directory)
{
    struct rocks_wal_gap gap = {ROCKS_WAL_COMPLETE, 0, 0};
    struct rocks_manifest_state manifest;
    struct wal_files files = {0};
    struct buf contents;
    uint64_t next = 0, flushed_end = 0; /* `next` after the files below `wal_flushed`. */
    bool is_readable = rocks_manifest_read(directory, &manifest) &&
                       list_files(directory, manifest.wal_min, &files) == 0;

    buf_init(&contents, SIZE_MAX);
    for (size_t i = 0; is_readable && i < files.count && gap.state == ROCKS_WAL_COMPLETE; i++) {
        char path[PATH_MAX];
        path_of(directory, files.numbers[i], path);
        buf_clear(&contents);
        is_readable = file_read_all(path, &contents);
        if (is_readable) {
            gap = follow_file(&manifest, files.numbers[i], buf_bytes(&contents), &next);
            if (files.numbers[i] < manifest.wal_flushed) {
                flushed_end = next;
            }
        }
    }
    /* The batches show no gap if the later files are empty, or begin right after a table file. */
    if (is_readable && gap.state != ROCKS_WAL_PARTIAL_ZEROS && needs_synced_files(&manifest) &&
        flushed_end <= manifest.last_sequence) {
        gap.state = ROCKS_WAL_SYNCED_GAP;
    }
    buf_release(&contents);
    mem_free(files.numbers);
    return gap;
}

bool rocks_wal_is_intact(const char *directory)
{
    struct wal_files files;
    struct buf contents;
    bool is_intact = list_files(directory, 0, &files) == 0;

    buf_init(&contents, SIZE_MAX);
    for (size_t i = 0; is_intact && i < files.count; i++) {
        char path[PATH_MAX];
        struct bytes head;
        path_of(directory, files.numbers[i], path);
        buf_clear(&contents);
        is_intact = file_read_all(path, &contents);
        struct rocks_log log = {.file = buf_bytes(&contents), .verifies = true};
        while (rocks_log_next(&log, &head)) {
        }
        is_intact = is_intact && (!log.is_torn || has_only_zeros_left(&log));
    }
    buf_release(&contents);
    mem_free(files.numbers);
    return is_intact;
}

bool rocks_wal_find_newest(const char *directory, char path[PATH_MAX])
{
    struct wal_files files;
    bool is_found = list_files(directory, 0, &files) == 0 && files.count > 0;

    if (is_found) {
        path_of(directory, files.numbers[files.count - 1], path);
    }
    mem_free(files.numbers);
    return is_found;
}

int rocks_wal_cut(const char *directory, struct rocks_wal_gap gap)
{
    char path[PATH_MAX], aside[PATH_MAX];
    struct wal_files files;

    if (gap.state == ROCKS_WAL_PARTIAL_ZEROS) {
        path_of(directory, gap.number, path);
        return rocks_manifest_truncate(path, gap.offset);
    }
    ASSERT(gap.state == ROCKS_WAL_UNSYNCED_GAP);
    int error = list_files(directory, gap.number + (gap.offset > 0), &files);
    /* Any part of this work leaves either no gap or one that the next start finds. */
    for (size_t i = 0; i < files.count && error == 0; i++) {
        path_of(directory, files.numbers[i], path);
        (void)snprintf(aside, sizeof(aside), "%s/%s%zu", directory, DROPPED_PREFIX, i);
        error = rename(path, aside) != 0 ? errno : 0;
    }
    mem_free(files.numbers);
    path_of(directory, gap.number, path);
    if (error == 0 && gap.offset > 0) {
        error = rocks_manifest_truncate(path, gap.offset);
    }
    return error != 0 ? error : directory_sync_parent(path);
}

void rocks_wal_delete_dropped(const char *directory, uint64_t until_s)
{
    DIR *dir = opendir(directory);

    if (dir == NULL) {
        return;
    }
    for (struct dirent *entry; (entry = readdir(dir)) != NULL;) {
        struct stat status;
        /* The change time is that of the rename. */
        if (strncmp(entry->d_name, DROPPED_PREFIX, strlen(DROPPED_PREFIX)) == 0 &&
            fstatat(dirfd(dir), entry->d_name, &status, 0) == 0 &&
            (uint64_t)status.st_ctime <= until_s) {
            (void)unlinkat(dirfd(dir), entry->d_name, 0);
        }
    }
    closedir(dir);
}
