#include "storage/rocks_manifest.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/hash.h"
#include "storage/directory.h"
#include "storage/file.h"
#include "storage/rocks_log.h"

enum {
    COPY_SIZE = 64 * 1024,
    FILE_MODE = 0600,
    MARK_SIZE_AT = 8,
    MARK_CHECKSUM_AT = 16,
    MARK_FILE_SIZE = 24,
};

static const char MARK_NAME[] = "manifest-mark";

/* Build the path of the current MANIFEST. CURRENT contains its name and a newline. */
static bool manifest_path(const char *directory, char *path, size_t path_size)
{
    struct buf name;
    buf_init(&name, SIZE_MAX);
    int size = snprintf(path, path_size, "%s/CURRENT", directory);
    bool found = size > 0 && (size_t)size < path_size && file_read_all(path, &name) &&
                 name.size > 10 && name.size < NAME_MAX && memcmp(name.data, "MANIFEST-", 9) == 0 &&
                 name.data[name.size - 1] == '\n' && memchr(name.data, '/', name.size) == NULL;
    if (found) {
        size = snprintf(path, path_size, "%s/%.*s", directory, (int)name.size - 1,
                        (const char *)name.data);
        found = size > 0 && (size_t)size < path_size;
    }
    buf_release(&name);
    return found;
}

bool rocks_manifest_read_file(const char *directory, struct buf *out)
{
    char path[PATH_MAX];

    return manifest_path(directory, path, sizeof(path)) && file_read_all(path, out);
}

bool rocks_manifest_is_torn(const char *directory, char *path, size_t path_size, uint64_t *at)
{
    struct buf data;
    bool torn = false;

    buf_init(&data, SIZE_MAX);
    if (manifest_path(directory, path, path_size) && file_read_all(path, &data)) {
        struct rocks_log log = {.file = buf_bytes(&data), .verifies = true};
        struct bytes head;
        while (rocks_log_next(&log, &head)) {
        }
        torn = log.is_torn && log.end > 0;
        if (torn) {
            *at = log.end;
        }
    }
    buf_release(&data);
    return torn;
}

int rocks_manifest_truncate(const char *path, uint64_t at)
{
    int fd = open(path, O_WRONLY | O_CLOEXEC);
    if (fd < 0) {
        return errno;
    }
    int error = ftruncate(fd, (off_t)at) != 0 || fsync(fd) != 0 ? errno : 0;
    close(fd);
    return error;
}

static unsigned long long number_of(const char *name)
{
    return strncmp(name, "MANIFEST-", 9) == 0 ? strtoull(name + 9, NULL, 10) : 0;
}

/* Set *end to the end of the last whole record of the current MANIFEST, and `path` to that file.
 * With `is_live`, RocksDB is using the file, so only damage can look like a torn record. The end is
 * then that of the file, which no later check can reach. */
static bool find_end(const char *directory, bool is_live, char path[PATH_MAX],
                     struct rocks_manifest_mark *end)
{
    struct buf data;

    buf_init(&data, SIZE_MAX);
    bool is_read = manifest_path(directory, path, PATH_MAX) && file_read_all(path, &data);
    if (is_read) {
        struct rocks_log log = {.file = buf_bytes(&data), .verifies = !is_live};
        struct bytes head;
        while (rocks_log_next(&log, &head)) {
        }
        *end = (struct rocks_manifest_mark){number_of(strrchr(path, '/') + 1),
                                            is_live && log.is_torn ? data.size : log.end};
    }
    buf_release(&data);
    return is_read;
}

static int open_mark(const char *directory, int flags)
{
    char path[PATH_MAX + sizeof(MARK_NAME) + 1];

    (void)snprintf(path, sizeof(path), "%s/%s", directory, MARK_NAME);
    return open(path, flags | O_CLOEXEC, FILE_MODE);
}

/* Make the MANIFEST `path` durable up to `end`, and then the mark in `fd`. With `is_new`, the
 * directory entries of the mark and of CURRENT may not be durable yet. */
static int write_mark(int fd, const char *path, struct rocks_manifest_mark end, bool is_new)
{
    uint8_t file[MARK_FILE_SIZE];
    int manifest = open(path, O_RDONLY | O_CLOEXEC);
    int error = manifest < 0 || fdatasync(manifest) != 0 ? errno : 0;

    if (manifest >= 0) {
        close(manifest);
    }
    if (error == 0 && is_new) {
        error = directory_sync_parent(path);
    }
    if (error != 0) {
        return error;
    }
    be64_set(file, end.number);
    be64_set(file + MARK_SIZE_AT, end.size);
    be64_set(file + MARK_CHECKSUM_AT, hash_xxh3((struct bytes){file, MARK_CHECKSUM_AT}));
    errno = ENOSPC; /* A short write sets none. */
    return pwrite(fd, file, sizeof(file), 0) != MARK_FILE_SIZE || fdatasync(fd) != 0 ? errno : 0;
}

static int try_set_mark(const char *directory, struct rocks_manifest_mark *mark)
{
    char path[PATH_MAX];
    struct rocks_manifest_mark end;

    errno = EIO; /* A malformed CURRENT sets none. */
    if (!find_end(directory, true /* is_live */, path, &end)) {
        return errno;
    }
    if (end.number == mark->number && end.size <= mark->size) {
        return 0;
    }
    int fd = open_mark(directory, O_WRONLY | O_CREAT);
    if (fd < 0) {
        return errno;
    }
    int error = write_mark(fd, path, end, end.number != mark->number);
    close(fd);
    if (error == 0) {
        *mark = end;
    }
    return error;
}

int rocks_manifest_set_mark(const char *directory, struct rocks_manifest_mark *mark)
{
    int error = try_set_mark(directory, mark);

    /* RocksDB may just have replaced a full MANIFEST. */
    return error == ENOENT ? try_set_mark(directory, mark) : error;
}

bool rocks_manifest_is_short(const char *directory)
{
    char path[PATH_MAX];
    uint8_t file[MARK_FILE_SIZE];
    struct rocks_manifest_mark end;
    int fd = open_mark(directory, O_RDONLY);

    if (fd < 0) {
        return false;
    }
    bool has_mark =
        read(fd, file, sizeof(file)) == MARK_FILE_SIZE &&
        be64_at(file + MARK_CHECKSUM_AT) == hash_xxh3((struct bytes){file, MARK_CHECKSUM_AT});
    close(fd);
    return has_mark && find_end(directory, false /* is_live */, path, &end) &&
           (end.number < be64_at(file) ||
            (end.number == be64_at(file) && end.size < be64_at(file + MARK_SIZE_AT)));
}

/* Apply one record. It is a series of tagged fields, of which those about table files come last
 * ("MANIFEST" in the RocksDB wiki). */
static void apply_record(struct bytes head, struct rocks_manifest_state *state)
{
    enum { COMPARATOR = 1, LOG = 2, NEXT_FILE = 3, LAST_SEQUENCE = 4 };
    enum { PREVIOUS_LOG = 9, WAL_MIN = 10, FAMILY_MAX = 203, DATABASE_ID = 8193 };
    struct reader in = reader_of(head);

    for (;;) {
        uint64_t tag = reader_varint(&in), value = reader_varint(&in);
        if (in.failed) {
            return;
        }
        if (tag == COMPARATOR || tag == DATABASE_ID) {
            (void)reader_bytes(&in, (size_t)value);
        } else if (tag == WAL_MIN) {
            state->wal_min = MAX(state->wal_min, value);
        } else if (tag == LOG) {
            state->wal_flushed = MAX(state->wal_flushed, value);
        } else if (tag == LAST_SEQUENCE) {
            state->last_sequence = MAX(state->last_sequence, value);
        } else if (tag != NEXT_FILE && tag != PREVIOUS_LOG && tag != FAMILY_MAX) {
            return;
        }
    }
}

bool rocks_manifest_read(const char *directory, struct rocks_manifest_state *out)
{
    char path[PATH_MAX];
    struct buf data;

    buf_init(&data, SIZE_MAX);
    bool is_valid = manifest_path(directory, path, sizeof(path)) && file_read_all(path, &data);
    if (is_valid) {
        struct rocks_log log = {.file = buf_bytes(&data), .verifies = true};
        struct rocks_manifest_state state = {.number = number_of(strrchr(path, '/') + 1)};
        struct bytes head;
        while (rocks_log_next(&log, &head)) {
            apply_record(head, &state);
        }
        is_valid = !log.is_torn && log.end > 0;
        if (is_valid) {
            *out = state;
        }
    }
    buf_release(&data);
    return is_valid;
}

bool rocks_manifest_has_previous(const char *directory, char *path, size_t path_size)
{
    unsigned long long newest = 0, current = 0;
    if (manifest_path(directory, path, path_size)) {
        current = number_of(strrchr(path, '/') + 1);
    }
    DIR *dir = current > 0 ? opendir(directory) : NULL;

    for (struct dirent *entry = dir == NULL ? NULL : readdir(dir); entry != NULL;
         entry = readdir(dir)) {
        unsigned long long number = number_of(entry->d_name);
        if (number > newest && number < current &&
            snprintf(path, path_size, "%s/%s", directory, entry->d_name) > 0) {
            newest = number;
        }
    }
    if (dir != NULL) {
        closedir(dir);
    }
    return newest > 0;
}

bool rocks_manifest_is_first(const char *directory)
{
    char path[PATH_MAX];

    return manifest_path(directory, path, sizeof(path)) && number_of(strrchr(path, '/') + 1) == 1;
}

int rocks_manifest_set_current(const char *directory, const char *path)
{
    char current[PATH_MAX], line[NAME_MAX + 2];

    if (snprintf(current, sizeof(current), "%s/CURRENT", directory) >= (int)sizeof(current)) {
        return ENAMETOOLONG;
    }
    snprintf(line, sizeof(line), "%s\n", strrchr(path, '/') + 1);
    return file_replace(current, bytes_of(line));
}

static int copy_file(const char *from, const char *to)
{
    uint8_t part[COPY_SIZE];
    int in = open(from, O_RDONLY | O_CLOEXEC);
    int out = in < 0 ? -1 : open(to, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, FILE_MODE);
    int error = out < 0 ? errno : 0;
    ssize_t size = 1;

    while (error == 0 && size > 0) {
        size = read(in, part, sizeof(part));
        error = size < 0 ? errno : file_write_all(out, (struct bytes){part, (size_t)size});
    }
    if (error == 0 && fsync(out) != 0) {
        error = errno;
    }
    if (out >= 0) {
        close(out);
    }
    if (in >= 0) {
        close(in);
    }
    return error;
}

int rocks_manifest_back_up(const char *from, const char *to)
{
    char source[PATH_MAX], target[PATH_MAX];
    int error = directory_make(to);
    DIR *dir = error == 0 ? opendir(from) : NULL;

    if (error == 0 && dir == NULL) {
        error = errno;
    }
    for (struct dirent *entry = dir == NULL ? NULL : readdir(dir); entry != NULL && error == 0;
         entry = readdir(dir)) {
        const char *name = entry->d_name;
        if (strcmp(name, ".") == 0 || strcmp(name, "..") == 0 || strcmp(name, "LOCK") == 0) {
            continue;
        }
        if (snprintf(source, sizeof(source), "%s/%s", from, name) >= (int)sizeof(source) ||
            snprintf(target, sizeof(target), "%s/%s", to, name) >= (int)sizeof(target)) {
            error = ENAMETOOLONG;
        } else if (strncmp(name, "MANIFEST-", 9) == 0 || strcmp(name, MARK_NAME) == 0) {
            error = copy_file(source, target);
        } else if (link(source, target) != 0) {
            error = errno;
        }
    }
    if (dir != NULL) {
        closedir(dir);
    }
    /* Sync the directory `to`, by naming any entry in it. */
    return error == 0 && snprintf(target, sizeof(target), "%s/CURRENT", to) > 0
               ? directory_sync_parent(target)
               : error;
}
