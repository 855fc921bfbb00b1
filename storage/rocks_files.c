#include "storage/rocks_files.h"

#include "storage/rocks_log.h"
#include "storage/rocks_manifest.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

/* The tags of the fields in a record ("MANIFEST" in the RocksDB wiki). A release of RocksDB can add
 * only tags with the bit TAG_SKIPPABLE without making its stores unreadable for earlier ones. */
enum {
    TAG_COMPARATOR = 1,
    TAG_LOG = 2,
    TAG_NEXT_FILE = 3,
    TAG_LAST_SEQUENCE = 4,
    TAG_COMPACTION_CURSOR = 5,
    TAG_DELETED_TABLE = 6,
    TAG_PREVIOUS_LOG = 9,
    TAG_WAL_MIN = 10,
    TAG_NEW_TABLE = 103,
    TAG_FAMILY = 200,
    TAG_NEW_FAMILY = 201,
    TAG_FAMILY_MAX = 203,
    TAG_ATOMIC_GROUP = 300,
    TAG_NEW_BLOB_FILE = 400,
    TAG_BLOB_GARBAGE = 401,
    TAG_SKIPPABLE = 8192,
};

enum {
    TABLE_END = 1, /* The tags of the attributes that follow a file. */
    TABLE_OLDEST_BLOB_FILE = 4,
    BLOB_END = 0,
    BLOB_FRAME_SIZE = 30 + 32, /* The header and the footer of a blob file. */
};

/* One change of a file, or the sum of all. A file is in use while its `uses` are positive. A table
 * file has one use, and a blob file has one for each value that is not garbage. */
struct change {
    uint64_t number, size;
    uint64_t oldest_blob_file; /* The oldest one to which a table file refers, or 0. */
    int64_t uses;
    bool is_blob;
};

/* --- Reading the MANIFEST --------------------------------------------------------------------- */

static struct bytes read_string(struct reader *in)
{
    return reader_bytes(in, (size_t)reader_varint(in));
}

static int64_t read_values_count(struct reader *in)
{
    return (int64_t)(reader_varint(in) & UINT32_MAX);
}

static struct change read_new_table(struct reader *in)
{
    struct change change = {.uses = 1};

    (void)reader_varint(in); /* The level. */
    change.number = reader_varint(in);
    change.size = reader_varint(in);
    (void)read_string(in); /* The first and the last key, and their sequence numbers. */
    (void)read_string(in);
    (void)reader_varint(in);
    (void)reader_varint(in);
    for (uint64_t tag = reader_varint(in); tag != TABLE_END && !in->failed;
         tag = reader_varint(in)) {
        struct reader value = reader_of(read_string(in));
        if (tag == TABLE_OLDEST_BLOB_FILE) {
            change.oldest_blob_file = reader_varint(&value);
        }
    }
    return change;
}

static struct change read_blob_file(struct reader *in, bool is_new)
{
    struct change change = {.number = reader_varint(in), .is_blob = true};
    int64_t values_count = read_values_count(in);
    uint64_t values_size = reader_varint(in);

    change.uses = is_new ? values_count : -values_count;
    if (is_new) {
        change.size = BLOB_FRAME_SIZE + values_size;
        (void)read_string(in); /* The method and the value of a checksum. */
        (void)read_string(in);
    }
    while (reader_varint(in) != BLOB_END && !in->failed) {
        (void)read_string(in);
    }
    return change;
}

/* Read one field. Return its change of a file, which has no uses if it concerns none. */
static struct change read_field(struct reader *in)
{
    uint64_t tag = reader_varint(in);

    switch (tag) {
    case TAG_NEW_TABLE:
        return read_new_table(in);
    case TAG_DELETED_TABLE:
        (void)reader_varint(in); /* The level. */
        return (struct change){.number = reader_varint(in), .uses = -1};
    case TAG_NEW_BLOB_FILE:
    case TAG_BLOB_GARBAGE:
        return read_blob_file(in, tag == TAG_NEW_BLOB_FILE);
    case TAG_LOG:
    case TAG_NEXT_FILE:
    case TAG_LAST_SEQUENCE:
    case TAG_PREVIOUS_LOG:
    case TAG_WAL_MIN:
    case TAG_FAMILY:
    case TAG_FAMILY_MAX:
    case TAG_ATOMIC_GROUP:
        (void)reader_varint(in);
        break;
    case TAG_COMPACTION_CURSOR:
        (void)reader_varint(in);
        (void)read_string(in);
        break;
    default:
        (void)read_string(in);
        in->failed |= tag != TAG_COMPARATOR && tag != TAG_NEW_FAMILY && (tag & TAG_SKIPPABLE) == 0;
    }
    return (struct change){0};
}

/* Append each struct change of the current MANIFEST to `changes`. Return false on failure. */
static bool read_changes(const char *directory, struct buf *changes)
{
    struct buf file, record;
    struct bytes head;

    buf_init(&file, SIZE_MAX);
    buf_init(&record, SIZE_MAX);
    bool is_read = rocks_manifest_read_file(directory, &file);
    struct rocks_log log = {.file = buf_bytes(&file), .verifies = true, .whole = &record};
    while (is_read && rocks_log_next(&log, &head)) {
        struct reader in = reader_of(buf_bytes(&record));
        while (!in.failed && reader_left(&in) > 0) {
            struct change change = read_field(&in);
            if (change.uses != 0) {
                buf_put(changes, &change, sizeof(change));
            }
        }
        is_read = !in.failed;
    }
    buf_release(&record);
    buf_release(&file);
    return is_read;
}

/* --- The files in use ------------------------------------------------------------------------- */

static int compare_numbers(const void *a, const void *b)
{
    uint64_t left = ((const struct change *)a)->number, right = ((const struct change *)b)->number;

    return (left > right) - (left < right);
}

/* Replace the changes of each file by their sum, and drop the files that are not in use. Return how
 * many remain. */
static size_t add_up(struct change *changes, size_t count)
{
    size_t kept = 0;

    qsort(changes, count, sizeof(*changes), compare_numbers);
    for (size_t at = 0; at < count;) {
        struct change sum = changes[at++];
        for (; at < count && changes[at].number == sum.number; at++) {
            sum.uses += changes[at].uses;
            sum.size = MAX(sum.size, changes[at].size);
            sum.oldest_blob_file = MAX(sum.oldest_blob_file, changes[at].oldest_blob_file);
        }
        if (sum.uses > 0) {
            changes[kept++] = sum;
        }
    }
    return kept;
}

/* A table file that is deleted without a compaction records no garbage. RocksDB therefore also
 * deletes the blob files that are older than all those to which a table file refers. */
static uint64_t find_oldest_blob_file(const struct change *files, size_t count)
{
    uint64_t oldest = UINT64_MAX;

    for (size_t i = 0; i < count; i++) {
        if (files[i].oldest_blob_file != 0) {
            oldest = MIN(oldest, files[i].oldest_blob_file);
        }
    }
    return oldest;
}

static void check_file(int directory, const struct change *file, struct rocks_files *out)
{
    char name[ROCKS_FILE_NAME_SIZE];
    struct stat status;

    out->bytes += file->size;
    (void)snprintf(name, sizeof(name), "%06llu.%s", (unsigned long long)file->number,
                   file->is_blob ? "blob" : "sst");
    if (fstatat(directory, name, &status, 0) == 0 ? (uint64_t)status.st_size < file->size
                                                  : errno == ENOENT) {
        (void)snprintf(out->lost, sizeof(out->lost), "%s", name);
    }
}

struct rocks_files rocks_files_check(const char *directory)
{
    struct rocks_files result = {0};
    struct buf changes;
    int fd = open(directory, O_PATH | O_DIRECTORY | O_CLOEXEC);

    if (fd < 0) {
        return result;
    }
    buf_init(&changes, SIZE_MAX);
    if (read_changes(directory, &changes) && changes.size > 0) {
        struct change *files = (void *)changes.data;
        size_t count = add_up(files, changes.size / sizeof(*files));
        uint64_t oldest_blob_file = find_oldest_blob_file(files, count);
        for (size_t i = 0; i < count; i++) {
            if (!files[i].is_blob || files[i].number >= oldest_blob_file) {
                check_file(fd, &files[i], &result);
            }
        }
    }
    buf_release(&changes);
    close(fd);
    return result;
}
