/* cli/backup/legacy.c - reads the backups of release 1.0. */
#include "cli/backup/legacy.h"

#include "base/hash.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <openssl/evp.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

enum { FORMAT = 1, TEXT_SIZE_MAX = 1024, READ_SIZE = 1 << 20 };

static const char *const NAMES[LEGACY_FILES_COUNT] = {"data.rdb", "siblings.rdb", "users.acl"};

static const char *path_of(const char *directory, enum legacy_file file, struct arena *arena)
{
    return arena_printf(arena, "%s/%s", directory, NAMES[file]);
}

static const char *system_error(const char *verb, const char *path, struct arena *arena)
{
    return arena_printf(arena, "cannot %s %s: %s", verb, path, strerror(errno));
}

static void format_digest(const uint8_t digest[32], char text[LEGACY_DIGEST_SIZE])
{
    for (size_t i = 0; i < 32; i++) {
        snprintf(text + 2 * i, 3, "%02x", digest[i]);
    }
}

/* Set the size and the digest of one file in `manifest`. */
static const char *measure_file(const char *directory, enum legacy_file index,
                                struct legacy *manifest, struct progress *progress,
                                struct arena *arena)
{
    const char *path = path_of(directory, index, arena);
    int file = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK); /* A FIFO must not block. */
    struct stat status = {0};
    uint8_t digest[32];
    uint64_t size = 0;
    ssize_t got;

    if (file < 0) {
        return system_error("read", path, arena);
    }
    (void)fstat(file, &status);
    uint8_t *block = mem_alloc(READ_SIZE);
    EVP_MD_CTX *state = EVP_MD_CTX_new();
    bool is_hashed = state != NULL && EVP_DigestInit_ex(state, EVP_sha256(), NULL) == 1;
    progress_begin(progress);
    while ((got = read(file, block, READ_SIZE)) > 0 && size <= (uint64_t)status.st_size) {
        is_hashed = is_hashed && EVP_DigestUpdate(state, block, (size_t)got) == 1;
        size += (uint64_t)got;
        progress_update(progress, "computing checksums", 0, size, (uint64_t)status.st_size);
    }
    const char *problem = got < 0 ? system_error("read", path, arena) : NULL;
    is_hashed = is_hashed && EVP_DigestFinal_ex(state, digest, NULL) == 1;
    ASSERT(is_hashed);
    manifest->files[index].size = size;
    format_digest(digest, manifest->files[index].digest);
    progress_clear(progress);
    EVP_MD_CTX_free(state);
    mem_free(block);
    close(file);
    return problem;
}

/* Set manifest->checksum, and return the text of the manifest. */
static struct bytes format_manifest(struct legacy *manifest, struct arena *arena)
{
    struct buf text = arena_buf(arena, TEXT_SIZE_MAX);
    uint8_t digest[32];

    buf_printf(&text,
               "ringfort-backup %d\ncluster %s\ntime-ms %" PRId64 "\nkeys %" PRIu64
               "\nlibraries %" PRIu64 "\n",
               FORMAT, manifest->cluster_id, manifest->wall_ms, manifest->keys,
               manifest->libraries);
    for (unsigned i = 0; i < LEGACY_FILES_COUNT; i++) {
        buf_printf(&text, "file %s %" PRIu64 " %s\n", NAMES[i], manifest->files[i].size,
                   manifest->files[i].digest);
    }
    hash_sha256(buf_bytes(&text), digest);
    format_digest(digest, manifest->checksum);
    buf_printf(&text, "checksum %s\n", manifest->checksum);
    return buf_bytes(&text);
}

/* -- Verifying. */

/* Return the next word of a manifest, and advance `*at` past its separator. */
static struct bytes next_word(const char **at)
{
    const struct bytes word = {(const uint8_t *)*at, strcspn(*at, " \n")};

    *at += word.size + ((*at)[word.size] != '\0');
    return word;
}

/* Skip `skipped` words, and return the next one as a number, or 0. */
static int64_t next_number(const char **at, unsigned skipped)
{
    int64_t number = 0;

    for (unsigned i = 0; i < skipped; i++) {
        (void)next_word(at);
    }
    return bytes_to_i64(next_word(at), &number) ? number : 0;
}

static void copy_word(struct bytes word, char *text, size_t size)
{
    snprintf(text, size, "%.*s", (int)word.size, (const char *)word.data);
}

/* Take the fields by their positions. The caller detects any other text, including a wrong
 * checksum, by formatting the result again. */
static void parse_manifest(const char *at, struct legacy *manifest)
{
    (void)next_number(&at, 1);
    (void)next_word(&at);
    copy_word(next_word(&at), manifest->cluster_id, sizeof(manifest->cluster_id));
    manifest->wall_ms = next_number(&at, 1);
    manifest->keys = (uint64_t)next_number(&at, 1);
    manifest->libraries = (uint64_t)next_number(&at, 1);
    for (unsigned i = 0; i < LEGACY_FILES_COUNT; i++) {
        manifest->files[i].size = (uint64_t)next_number(&at, 2);
        copy_word(next_word(&at), manifest->files[i].digest, LEGACY_DIGEST_SIZE);
    }
}

const char *legacy_open(const char *directory, struct legacy *manifest, struct arena *arena)
{
    const char *path = arena_printf(arena, "%s/" LEGACY_MANIFEST, directory);
    int file = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    char text[TEXT_SIZE_MAX + 1] = "";

    if (file < 0) {
        return system_error("read", path, arena);
    }
    ssize_t size = read(file, text, TEXT_SIZE_MAX);
    const char *problem = size < 0 ? system_error("read", path, arena) : NULL;
    close(file);
    if (problem != NULL) {
        return problem;
    }
    parse_manifest(text, manifest);
    if (!bytes_equal(format_manifest(manifest, arena),
                     (struct bytes){(const uint8_t *)text, (size_t)size})) {
        return arena_printf(arena, "%s is damaged: its checksum is wrong", path);
    }
    return NULL;
}

const char *legacy_check(const char *directory, const struct legacy *manifest,
                         struct progress *progress, struct arena *arena)
{
    const char *problem = NULL;
    struct legacy found;

    for (unsigned i = 0; i < LEGACY_FILES_COUNT && problem == NULL; i++) {
        const char *path = path_of(directory, i, arena);
        problem = measure_file(directory, i, &found, progress, arena);
        if (problem == NULL && found.files[i].size != manifest->files[i].size) {
            problem =
                arena_printf(arena, "%s is damaged: it has %" PRIu64 " bytes instead of %" PRIu64,
                             path, found.files[i].size, manifest->files[i].size);
        } else if (problem == NULL &&
                   strcmp(found.files[i].digest, manifest->files[i].digest) != 0) {
            problem = arena_printf(arena, "%s is damaged: its checksum is wrong", path);
        }
    }
    return problem;
}

/* -- Reading. */

/* Map a file, which is empty or must be unmapped. */
static const char *map_file(const char *path, size_t size, struct arena *arena, struct bytes *out)
{
    int file = open(path, O_RDONLY | O_CLOEXEC);
    void *data = file < 0    ? MAP_FAILED
                 : size == 0 ? NULL
                             : mmap(NULL, size, PROT_READ, MAP_PRIVATE, file, 0);
    const char *problem = data == MAP_FAILED ? system_error("read", path, arena) : NULL;

    *out = problem == NULL ? (struct bytes){data, size} : (struct bytes){0};
    if (file >= 0) {
        close(file);
    }
    return problem;
}

static void unmap_file(struct bytes contents)
{
    if (contents.size > 0) {
        (void)munmap((void *)contents.data, contents.size);
    }
}

/* Drop the mapped pages from this process. The kernel maps a page again when it is used. */
static void drop_pages(void *context, size_t offset)
{
    const struct rdb_file *file = context;

    (void)offset;
    (void)madvise((void *)file->bytes.data, file->bytes.size, MADV_DONTNEED);
}

/* Pass the records of a file to the reader. Those of one key are adjacent, and are its siblings. */
static bool read_records(struct rdb_file *file, bool is_causal, const char *verb,
                         struct value_reader *reader)
{
    struct rdb_record record;
    struct buf siblings;
    struct arena arena;
    bool is_ok = true, has_record;

    buf_init(&siblings, SIZE_MAX);
    arena_init(&arena, 4096);
    do {
        const struct rdb_record *first = (const void *)siblings.data;
        has_record = rdb_file_next(file, &record);
        if (siblings.size > 0 && (!has_record || record.database != first->database ||
                                  !bytes_equal(record.key, first->key))) {
            is_ok = value_reader_take(
                reader, &(struct value){first, (uint32_t)(siblings.size / sizeof(record)), true});
            buf_clear(&siblings);
            arena_reset(&arena);
        }
        if (!has_record || (record.kind == RDB_RECORD_KEY && reader->wants != NULL &&
                            !reader->wants(reader->context, record.database, record.key))) {
            continue;
        }
        if (is_causal) {
            record.key = arena_copy_bytes(&arena, record.key);
            record.body = arena_copy_bytes(&arena, record.body);
            buf_put(&siblings, &record, sizeof(record));
        } else {
            is_ok = value_reader_take(reader, &(struct value){&record, 1, false});
        }
        progress_update(reader->progress, verb, reader->keys, rdb_file_offset(file),
                        file->bytes.size);
    } while (is_ok && has_record);
    arena_release(&arena);
    buf_release(&siblings);
    return is_ok;
}

const char *legacy_read(const char *directory, const struct legacy *manifest, const char *verb,
                        struct value_reader *reader, struct arena *arena)
{
    const char *problem = NULL;

    for (unsigned i = LEGACY_DATA; i <= LEGACY_SIBLINGS && problem == NULL; i++) {
        const char *path = path_of(directory, i, arena);
        struct rdb_file file;
        struct bytes contents;
        if ((problem = map_file(path, manifest->files[i].size, arena, &contents)) != NULL) {
            break;
        }
        rdb_file_init(&file, contents);
        file.on_progress = drop_pages;
        file.context = &file;
        problem = !read_records(&file, i == LEGACY_SIBLINGS, verb, reader) ? ""
                  : file.error != NULL ? arena_printf(arena, "%s: %s", path, file.error)
                                       : NULL;
        rdb_file_release(&file);
        unmap_file(contents);
    }
    return problem;
}

const char *legacy_read_users(const char *directory, const struct legacy *manifest,
                              struct arena *arena, struct bytes *users)
{
    struct bytes contents;
    const char *problem = map_file(path_of(directory, LEGACY_USERS, arena),
                                   manifest->files[LEGACY_USERS].size, arena, &contents);

    *users = arena_copy_bytes(arena, contents);
    unmap_file(contents);
    return problem;
}
