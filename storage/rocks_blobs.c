#include "storage/rocks_blobs.h"

#include "storage/rocks_property.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <rocksdb/c.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { NUMBER_TEXT_SIZE = 32 };

struct rocks_blob_totals rocks_blobs_totals(const struct rocks_db *db)
{
    uint64_t garbage = rocks_property(db, STORAGE_DATA, "rocksdb.live-blob-file-garbage-size");
    uint64_t bytes = rocks_property(db, STORAGE_DATA, "rocksdb.live-blob-file-size");

    garbage = MIN(garbage, bytes); /* A compaction may have ended between the two calls. */
    return (struct rocks_blob_totals){
        .files_count = rocks_property(db, STORAGE_DATA, "rocksdb.num-blob-files"),
        .live_bytes = bytes - garbage,
        .garbage_bytes = garbage,
    };
}

uint64_t rocks_blobs_file_size(const struct rocks_db *db)
{
    /* A flush can exceed the write buffer a little, and should still write one file. */
    return db->write_buffer_bytes + db->write_buffer_bytes / 4;
}

/* Return the name of the next blob file, and set *number. Return NULL with errno 0 at the end, and
 * with another errno after a failure. */
static const char *next_file(DIR *dir, uint64_t *number)
{
    for (;;) {
        errno = 0;
        const struct dirent *entry = readdir(dir);
        if (entry == NULL) {
            return NULL;
        }
        char *suffix;
        *number = strtoull(entry->d_name, &suffix, 10);
        if (*number > 0 && strcmp(suffix, ".blob") == 0) {
            return entry->d_name;
        }
    }
}

static int compare_numbers(const void *a, const void *b)
{
    uint64_t left = *(const uint64_t *)a, right = *(const uint64_t *)b;

    return (left > right) - (left < right);
}

enum err rocks_blobs_find(const struct rocks_db *db, struct rocks_blob_files limit,
                          struct rocks_blob_files *out)
{
    DIR *dir = opendir(db->directory);
    if (dir == NULL) {
        return ERR_IO;
    }
    size_t count = 0, capacity = 1;
    uint64_t *numbers = mem_alloc(sizeof(*numbers));
    while (next_file(dir, &numbers[count]) != NULL) {
        count += numbers[count] <= limit.last;
        if (count == capacity) {
            capacity *= 2;
            numbers = mem_resize(numbers, capacity * sizeof(*numbers));
        }
    }
    enum err err = errno == 0 ? OK : ERR_IO;
    closedir(dir);
    if (err == OK) {
        qsort(numbers, count, sizeof(*numbers), compare_numbers);
        out->count = MIN(count, limit.count);
        out->last = out->count > 0 ? numbers[out->count - 1] : 0;
    }
    mem_free(numbers);
    return err;
}

char *rocks_blobs_configure(const struct rocks_db *db, uint64_t moved_count)
{
    static const char *const NAMES[] = {"enable_blob_files", "blob_garbage_collection_age_cutoff"};
    uint64_t count = rocks_property(db, STORAGE_DATA, "rocksdb.num-blob-files");
    /* RocksDB multiplies this fraction by the number of files, and rounds down. */
    double fraction = moved_count == 0 ? 0 : ((double)moved_count + 0.5) / (double)MAX(count, 1);
    char cutoff[NUMBER_TEXT_SIZE], *status = NULL;

    (void)snprintf(cutoff, sizeof(cutoff), "%f", MIN(fraction, 1.0));
    rocksdb_set_options_cf(db->handle, db->families[STORAGE_DATA], ARRAY_COUNT(NAMES), NAMES,
                           (const char *[]){"true", cutoff}, &status);
    return status;
}

bool rocks_blobs_have_wrong_compression(const struct rocks_db *db)
{
    enum { COMPRESSION_OFFSET = 13 };
    DIR *dir = opendir(db->directory);
    bool is_wrong = false;
    uint64_t number;

    if (dir == NULL) {
        return false;
    }
    for (const char *name = next_file(dir, &number); name != NULL; name = next_file(dir, &number)) {
        int fd = openat(dirfd(dir), name, O_RDONLY | O_CLOEXEC);
        uint8_t type;
        if (fd >= 0) {
            is_wrong |=
                pread(fd, &type, 1, COMPRESSION_OFFSET) == 1 && type != rocksdb_lz4_compression;
            close(fd);
        }
    }
    closedir(dir);
    return is_wrong;
}
