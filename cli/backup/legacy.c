/* cli/backup/legacy.c - reads the backups of the versions before 2.0. */
#include "cli/backup/legacy.h"

#include "base/hash.h"
#include "base/hex.h"
#include "cli/backup/scratch.h"

#include <errno.h>
#include <fcntl.h>
#include <openssl/evp.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

enum { TEXT_SIZE_MAX = 1024, READ_SIZE = 1 << 20, SHA256_SIZE = 32 };
enum legacy_file { FILE_DATA, FILE_SIBLINGS, FILE_USERS, FILES_COUNT };

static const char *const NAMES[FILES_COUNT] = {"data.rdb", "siblings.rdb", "users.acl"};

struct legacy {
    struct location *location;
    struct manifest manifest;
    struct {
        uint64_t size;
        uint8_t digest[SHA256_SIZE];
    } files[FILES_COUNT];
    const char *identity;
    bool is_checked;
    struct arena arena;
};

static const char *path_of(struct legacy *legacy, const char *name)
{
    return arena_printf(&legacy->arena, "%s/%s", location_path(legacy->location), name);
}

/* Return a descriptor, or -1 with errno set. A FIFO must not block. */
static int open_file(struct legacy *legacy, const char *name)
{
    return open(path_of(legacy, name), O_RDONLY | O_CLOEXEC | O_NONBLOCK);
}

/* Print errno, and return false. */
static bool report_unreadable(struct legacy *legacy, const char *name)
{
    const char *reason = strerror(errno);

    return location_report(legacy->location, "cannot read %s: %s", path_of(legacy, name), reason);
}

static bool report_damaged(struct legacy *legacy, const char *name, const char *reason)
{
    return location_report(legacy->location, "%s is damaged: %s", path_of(legacy, name), reason);
}

/* Set `*out` to at most `size_max` bytes of a file, in the backup's arena. */
static bool read_whole(struct legacy *legacy, const char *name, uint64_t size_max,
                       struct bytes *out)
{
    int file = open_file(legacy, name);
    struct buf contents;

    buf_init(&contents, SIZE_MAX);
    bool is_read =
        (file >= 0 && file_read(file, 0, size_max, &contents)) || report_unreadable(legacy, name);
    *out = arena_copy_bytes(&legacy->arena, buf_bytes(&contents));
    buf_release(&contents);
    if (file >= 0) {
        close(file);
    }
    return is_read;
}

/* -- The manifest. */

/* Return the next word or an empty one, and pass the byte that follows it. */
static struct bytes next_word(struct reader *in)
{
    size_t size = 0;

    while (size < reader_left(in) && in->at[size] != ' ' && in->at[size] != '\n') {
        size++;
    }
    const struct bytes word = reader_bytes(in, size);
    (void)reader_u8(in);
    return word;
}

static void expect_word(struct reader *in, const char *expected)
{
    in->failed = !bytes_equal(next_word(in), bytes_of(expected)) || in->failed;
}

/* Read `name` and a number. */
static int64_t read_number(struct reader *in, const char *name)
{
    int64_t number = 0;

    expect_word(in, name);
    in->failed = !bytes_to_i64(next_word(in), &number) || number < 0 || in->failed;
    return number;
}

static void read_hex(struct reader *in, uint8_t *out, size_t size)
{
    const struct bytes word = next_word(in);

    in->failed = in->failed || word.size != 2 * size || !hex_decode(word, out);
}

static bool parse_manifest(struct legacy *legacy, struct bytes text)
{
    struct reader in = reader_of(text);
    uint8_t stored[SHA256_SIZE] = {0}, computed[SHA256_SIZE];

    expect_word(&in, "ringfort-backup");
    expect_word(&in, "1");
    expect_word(&in, "cluster");
    read_hex(&in, legacy->manifest.cluster_id, MANIFEST_CLUSTER_ID_SIZE);
    legacy->manifest.wall_ms = read_number(&in, "time-ms");
    (void)read_number(&in, "keys");
    (void)read_number(&in, "libraries");
    for (unsigned i = 0; i < FILES_COUNT; i++) {
        expect_word(&in, "file");
        legacy->files[i].size = (uint64_t)read_number(&in, NAMES[i]);
        read_hex(&in, legacy->files[i].digest, SHA256_SIZE);
    }
    hash_sha256((struct bytes){text.data, text.size - reader_left(&in)}, computed);
    expect_word(&in, "checksum");
    read_hex(&in, stored, SHA256_SIZE);
    legacy->identity = hex_text(&legacy->arena, computed, SHA256_SIZE);
    return reader_done(&in) && memcmp(stored, computed, SHA256_SIZE) == 0;
}

/* -- Checksums. */

static bool check_file(struct legacy *legacy, enum legacy_file index, struct progress *progress)
{
    uint64_t size = 0, expected = legacy->files[index].size;
    int file = open_file(legacy, NAMES[index]);
    uint8_t digest[SHA256_SIZE];
    ssize_t got = 0;

    if (file < 0) {
        return report_unreadable(legacy, NAMES[index]);
    }
    uint8_t *block = mem_alloc(READ_SIZE);
    EVP_MD_CTX *state = EVP_MD_CTX_new();
    bool is_hashed = state != NULL && EVP_DigestInit_ex(state, EVP_sha256(), NULL) == 1;
    progress_begin(progress);
    while (size <= expected && (got = read(file, block, READ_SIZE)) > 0) {
        is_hashed = is_hashed && EVP_DigestUpdate(state, block, (size_t)got) == 1;
        size += (uint64_t)got;
        progress_update(progress, "computing checksums", 0, MIN(size, expected), expected);
    }
    progress_clear(progress);
    bool is_read = got >= 0 || report_unreadable(legacy, NAMES[index]);
    is_hashed = is_hashed && EVP_DigestFinal_ex(state, digest, NULL) == 1;
    ASSERT(is_hashed);
    EVP_MD_CTX_free(state);
    mem_free(block);
    close(file);
    return is_read &&
           ((size == expected && memcmp(digest, legacy->files[index].digest, SHA256_SIZE) == 0) ||
            report_damaged(legacy, NAMES[index], "its size or its checksum is wrong"));
}

bool legacy_check(struct legacy *legacy, struct progress *progress)
{
    legacy->is_checked = legacy->is_checked || (check_file(legacy, FILE_DATA, progress) &&
                                                check_file(legacy, FILE_SIBLINGS, progress));
    return legacy->is_checked;
}

/* -- Opening. */

static bool load(struct legacy *legacy)
{
    struct progress progress = {0};
    struct bytes text;

    if (!location_is_local(legacy->location)) {
        return location_report(legacy->location,
                               "%s is a backup of version 1.0 or earlier; copy it to a directory",
                               location_options(legacy->location)->name);
    }
    if (!read_whole(legacy, LEGACY_MANIFEST, TEXT_SIZE_MAX, &text)) {
        return false;
    }
    if (!parse_manifest(legacy, text)) {
        return report_damaged(legacy, LEGACY_MANIFEST, "its checksum is wrong");
    }
    return check_file(legacy, FILE_USERS, &progress) &&
           read_whole(legacy, NAMES[FILE_USERS], legacy->files[FILE_USERS].size,
                      &legacy->manifest.users);
}

struct legacy *legacy_new(struct location *location)
{
    struct legacy *legacy = mem_alloc_zero(1, sizeof(*legacy));

    legacy->location = location;
    arena_init(&legacy->arena, 4096);
    if (!load(legacy)) {
        legacy_free(legacy);
        return NULL;
    }
    return legacy;
}

void legacy_free(struct legacy *legacy)
{
    if (legacy != NULL) {
        arena_release(&legacy->arena);
        mem_free(legacy);
    }
}

const struct manifest *legacy_manifest(const struct legacy *legacy)
{
    return &legacy->manifest;
}

const char *legacy_identity(const struct legacy *legacy)
{
    return legacy->identity;
}

/* -- Reading. */

struct reading {
    struct legacy *legacy;
    const struct selection *selection;
    const char *verb;
    struct value_reader *reader;
    struct rdb_file file;
    struct buf siblings; /* The records of the current key of siblings.rdb. */
    struct arena arena;  /* Their keys and values. */
};

/* Drop the mapped pages from this process. The kernel maps a page again when it is used. */
static void drop_pages(void *context, size_t offset)
{
    const struct rdb_file *file = context;

    (void)offset;
    (void)madvise((void *)file->bytes.data, file->bytes.size, MADV_DONTNEED);
}

static bool is_selected(const struct reading *reading, const struct rdb_record *record)
{
    const struct value_reader *reader = reading->reader;

    if (record->kind == RDB_RECORD_LIBRARY) {
        return !reading->selection->skips_libraries;
    }
    return record->database < QUORUM_DATABASES &&
           selection_has_key(reading->selection, record->database, record->key) &&
           (reader->wants == NULL || reader->wants(reader->context, record->database, record->key));
}

/* Pass the collected siblings to the reader as one value. RF.SET refuses a value that is too large
 * to be decoded, so of a key with such a value, only the newest is taken, as an ordinary string. */
static bool take_siblings(struct reading *reading)
{
    struct rdb_record *records = (void *)reading->siblings.data;
    uint32_t count = (uint32_t)(reading->siblings.size / sizeof(*records));
    struct value value = {records, count, true};
    struct rdb_record *newest = &records[count - 1];
    struct buf older;

    buf_init(&older, SIZE_MAX);
    for (const struct rdb_record *record = records; record <= newest; record++) {
        if (record->type != VALUE_STRING || record->form != RDB_STRING_DECODED) {
            value = (struct value){newest, 1, false};
        } else if (record != newest) {
            rdb_sibling_put(&older, (struct rdb_sibling){record->expiry_ms, record->body});
        }
    }
    if (value.is_causal) {
        newest->is_causal = true;
        newest->siblings = buf_bytes(&older);
    } else if (count > 1) {
        value_report(location_options(reading->legacy->location)->subcommand,
                     reading->reader->progress, newest->database, newest->key,
                     "the older siblings were left out, because one value is larger than 8 MB");
        reading->reader->omissions.siblings_count++;
    }
    bool goes_on = value_reader_take(reading->reader, &value);
    buf_release(&older);
    buf_clear(&reading->siblings);
    arena_reset(&reading->arena);
    return goes_on;
}

/* The siblings of one key are adjacent. */
static bool add_sibling(struct reading *reading, struct rdb_record record)
{
    const struct rdb_record *first = (const void *)reading->siblings.data;

    if (reading->siblings.size > 0 &&
        (record.database != first->database || !bytes_equal(record.key, first->key)) &&
        !take_siblings(reading)) {
        return false;
    }
    record.key = arena_copy_bytes(&reading->arena, record.key);
    record.body = arena_copy_bytes(&reading->arena, record.body);
    buf_put(&reading->siblings, &record, sizeof(record));
    return true;
}

static bool read_records(struct reading *reading, enum legacy_file index)
{
    struct value_reader *reader = reading->reader;
    struct rdb_file *file = &reading->file;
    bool goes_on = true;

    progress_begin(reader->progress);
    for (struct rdb_record record; goes_on && rdb_file_next(file, &record);) {
        if (is_selected(reading, &record)) {
            goes_on = index == FILE_SIBLINGS
                          ? add_sibling(reading, record)
                          : value_reader_take(reader, &(struct value){&record, 1, false});
        }
        progress_update(reader->progress, reading->verb, reader->keys, rdb_file_offset(file),
                        file->bytes.size);
    }
    progress_clear(reader->progress);
    if (file->error != NULL) {
        return report_damaged(reading->legacy, NAMES[index], file->error);
    }
    return goes_on && (reading->siblings.size == 0 || take_siblings(reading));
}

static bool read_file(struct reading *reading, enum legacy_file index)
{
    size_t size = (size_t)reading->legacy->files[index].size;
    int file = open_file(reading->legacy, NAMES[index]);

    if (file < 0) {
        return report_unreadable(reading->legacy, NAMES[index]);
    }
    void *data = mmap(NULL, size, PROT_READ, MAP_PRIVATE, file, 0);
    bool is_read = data != MAP_FAILED || report_unreadable(reading->legacy, NAMES[index]);
    close(file);
    if (is_read) {
        rdb_file_init(&reading->file, (struct bytes){data, size});
        reading->file.on_progress = drop_pages;
        reading->file.context = &reading->file;
        is_read = read_records(reading, index);
        rdb_file_release(&reading->file);
        (void)munmap(data, size);
    }
    return is_read;
}

bool legacy_read(struct legacy *legacy, const struct selection *selection, const char *verb,
                 struct value_reader *reader)
{
    struct reading reading = {
        .legacy = legacy, .selection = selection, .verb = verb, .reader = reader};

    if (reader->dialect != RDB_REDIS) { /* The values are passed on as they are encoded. */
        return location_report(legacy->location,
                               "a backup of version 1.0 or earlier can be exported only with "
                               "`--format redis`; restore it, and export the cluster instead");
    }
    buf_init(&reading.siblings, SIZE_MAX);
    arena_init(&reading.arena, 4096);
    bool is_read = legacy_check(legacy, reader->progress) && read_file(&reading, FILE_DATA) &&
                   read_file(&reading, FILE_SIBLINGS);
    arena_release(&reading.arena);
    buf_release(&reading.siblings);
    return is_read;
}
