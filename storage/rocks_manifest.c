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

#include "storage/directory.h"

enum {
    BLOCK_SIZE = 32768,
    HEADER_SIZE = 7, /* Masked CRC-32C u32, length u16 (both little-endian), type u8. */
    TYPE_FULL = 1,
    TYPE_FIRST = 2,
    TYPE_MIDDLE = 3,
    TYPE_LAST = 4,
    FILE_SIZE_MAX = 256 * 1024 * 1024,
    COPY_SIZE = 64 * 1024,
    FILE_MODE = 0600,
};

static uint32_t crc32c(const uint8_t *data, size_t size)
{
    uint32_t crc = UINT32_MAX;
    for (size_t i = 0; i < size; i++) {
        crc ^= data[i];
        for (unsigned bit = 0; bit < 8; bit++) {
            crc = crc >> 1 ^ (0x82f63b78U & (0U - (crc & 1)));
        }
    }
    return ~crc;
}

/* Return a record's checksum as RocksDB stores it: the CRC of type and payload, rotated and
 * offset. */
static uint32_t masked_checksum(const uint8_t *record, size_t length)
{
    uint32_t crc = crc32c(record + HEADER_SIZE - 1, length + 1);
    return (crc >> 15 | crc << 17) + 0xa282ead8U;
}

static uint32_t le32_at(const uint8_t *at)
{
    return at[0] | (uint32_t)at[1] << 8 | (uint32_t)at[2] << 16 | (uint32_t)at[3] << 24;
}

/* Return the offset after the last complete logical record. Set *torn if the bytes that follow
 * would make RocksDB report corruption. */
static uint64_t complete_until(const uint8_t *data, uint64_t size, bool *torn)
{
    uint64_t at = 0, complete = 0;
    bool inside = false; /* Between a FIRST fragment and its LAST. */

    *torn = false;
    while (at + HEADER_SIZE <= size) {
        uint64_t left = BLOCK_SIZE - at % BLOCK_SIZE;
        if (left < HEADER_SIZE) {
            at += left; /* Skip the block's zero padding. */
            continue;
        }
        size_t length = data[at + 4] | (size_t)data[at + 5] << 8;
        uint8_t type = data[at + 6];
        if (HEADER_SIZE + length > size - at) {
            return complete; /* RocksDB tolerates a truncated record. */
        }
        bool begins = type == TYPE_FULL || type == TYPE_FIRST;
        bool continues = type == TYPE_MIDDLE || type == TYPE_LAST;
        if (HEADER_SIZE + length > left || (!begins && !continues) || begins == inside ||
            le32_at(data + at) != masked_checksum(data + at, length)) {
            *torn = true;
            return complete;
        }
        at += HEADER_SIZE + length;
        inside = type == TYPE_FIRST || type == TYPE_MIDDLE;
        complete = inside ? complete : at;
    }
    return complete;
}

static bool read_file(const char *path, struct buf *out)
{
    FILE *file = fopen(path, "rbe");
    uint8_t part[4096];
    size_t size = 0;

    if (file == NULL) {
        return false;
    }
    do {
        size = fread(part, 1, sizeof(part), file);
        buf_put(out, part, size);
    } while (size == sizeof(part) && out->size < FILE_SIZE_MAX);
    bool complete = ferror(file) == 0 && out->size < FILE_SIZE_MAX;
    (void)fclose(file); /* Closing a read-only file cannot lose data. */
    return complete;
}

/* Build the path of the current MANIFEST. CURRENT contains its name and a newline. */
static bool manifest_path(const char *directory, char *path, size_t path_size)
{
    struct buf name;
    buf_init(&name, SIZE_MAX);
    int size = snprintf(path, path_size, "%s/CURRENT", directory);
    bool found = size > 0 && (size_t)size < path_size && read_file(path, &name) && name.size > 10 &&
                 name.size < NAME_MAX && memcmp(name.data, "MANIFEST-", 9) == 0 &&
                 name.data[name.size - 1] == '\n' && memchr(name.data, '/', name.size) == NULL;
    if (found) {
        size = snprintf(path, path_size, "%s/%.*s", directory, (int)name.size - 1,
                        (const char *)name.data);
        found = size > 0 && (size_t)size < path_size;
    }
    buf_release(&name);
    return found;
}

bool rocks_manifest_is_torn(const char *directory, char *path, size_t path_size, uint64_t *at)
{
    struct buf data;
    bool torn = false;

    buf_init(&data, SIZE_MAX);
    if (manifest_path(directory, path, path_size) && read_file(path, &data)) {
        uint64_t complete = complete_until(data.data, data.size, &torn);
        torn = torn && complete > 0;
        *at = torn ? complete : *at;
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
    char made[PATH_MAX], current[PATH_MAX];
    const char *name = strrchr(path, '/') + 1;

    /* RocksDB deletes leftover *.dbtmp files. */
    if (snprintf(made, sizeof(made), "%s/000000.dbtmp", directory) >= (int)sizeof(made) ||
        snprintf(current, sizeof(current), "%s/CURRENT", directory) >= (int)sizeof(current)) {
        return ENAMETOOLONG;
    }
    int fd = open(made, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, FILE_MODE);
    if (fd < 0) {
        return errno;
    }
    int size = dprintf(fd, "%s\n", name);
    int error = size < 0 || fsync(fd) != 0 ? errno : 0;
    close(fd);
    if (error == 0 && rename(made, current) != 0) {
        error = errno;
    }
    return error != 0 ? error : directory_sync_parent(current);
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
        if (size < 0 || (size > 0 && write(out, part, (size_t)size) != size)) {
            error = errno == 0 ? EIO : errno;
        }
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

    error = error == 0 && dir == NULL ? errno : error;
    for (struct dirent *entry = dir == NULL ? NULL : readdir(dir); entry != NULL && error == 0;
         entry = readdir(dir)) {
        const char *name = entry->d_name;
        if (strcmp(name, ".") == 0 || strcmp(name, "..") == 0 || strcmp(name, "LOCK") == 0 ||
            /* Chunks of large values, which are not RocksDB files. */
            strcmp(name, "blobs") == 0) {
            continue;
        }
        if (snprintf(source, sizeof(source), "%s/%s", from, name) >= (int)sizeof(source) ||
            snprintf(target, sizeof(target), "%s/%s", to, name) >= (int)sizeof(target)) {
            error = ENAMETOOLONG;
        } else if (strncmp(name, "MANIFEST-", 9) == 0) {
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
