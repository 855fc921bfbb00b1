#include "cli/backup/manifest.h"

#include "base/hash.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <openssl/evp.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#define MANIFEST_NAME "MANIFEST"

enum { FORMAT = 1, TEXT_SIZE_MAX = 1024, READ_SIZE = 1 << 20 };

static const char *const NAMES[BACKUP_FILES_COUNT] = {"data.rdb", "siblings.rdb", "users.acl"};

const char *manifest_path(const char *directory, enum backup_file file, struct arena *arena)
{
    return arena_printf(arena, "%s/%s", directory, NAMES[file]);
}

static const char *system_error(const char *verb, const char *path, struct arena *arena)
{
    return arena_printf(arena, "cannot %s %s: %s", verb, path, strerror(errno));
}

static void format_digest(const uint8_t digest[32], char text[MANIFEST_DIGEST_SIZE])
{
    for (size_t i = 0; i < 32; i++) {
        snprintf(text + 2 * i, 3, "%02x", digest[i]);
    }
}

/* Set the size and the digest of one file in `manifest`. */
static const char *measure_file(const char *directory, enum backup_file index,
                                struct manifest *manifest, struct progress *progress,
                                struct arena *arena)
{
    const char *path = manifest_path(directory, index, arena);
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
static struct bytes format_manifest(struct manifest *manifest, struct arena *arena)
{
    struct buf text = arena_buf(arena, TEXT_SIZE_MAX);
    uint8_t digest[32];

    buf_printf(&text,
               "ringfort-backup %d\ncluster %s\ntime-ms %" PRId64 "\nkeys %" PRIu64
               "\nlibraries %" PRIu64 "\n",
               FORMAT, manifest->cluster_id, manifest->wall_ms, manifest->keys,
               manifest->libraries);
    for (unsigned i = 0; i < BACKUP_FILES_COUNT; i++) {
        buf_printf(&text, "file %s %" PRIu64 " %s\n", NAMES[i], manifest->files[i].size,
                   manifest->files[i].digest);
    }
    hash_sha256(buf_bytes(&text), digest);
    format_digest(digest, manifest->checksum);
    buf_printf(&text, "checksum %s\n", manifest->checksum);
    return buf_bytes(&text);
}

/* -- Writing. */

const char *manifest_write_file(const char *path, struct bytes contents, struct arena *arena)
{
    int file = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    ssize_t written = 0;

    if (file < 0) {
        return system_error("create", path, arena);
    }
    for (size_t at = 0; at < contents.size && written >= 0; at += (size_t)written) {
        written = write(file, contents.data + at, contents.size - at);
    }
    const char *problem =
        written < 0 || fsync(file) != 0 ? system_error("write", path, arena) : NULL;
    close(file);
    return problem;
}

static const char *sync_directory(const char *path, struct arena *arena)
{
    int file = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

    if (file < 0) { /* A parent directory need not be readable. */
        return errno == EACCES ? NULL : system_error("open", path, arena);
    }
    const char *problem = fsync(file) != 0 ? system_error("sync", path, arena) : NULL;
    close(file);
    return problem;
}

const char *manifest_write(const char *directory, struct manifest *manifest,
                           struct progress *progress, struct arena *arena)
{
    const char *problem = sync_directory(directory, arena);

    for (unsigned i = 0; i < BACKUP_FILES_COUNT && problem == NULL; i++) {
        problem = measure_file(directory, i, manifest, progress, arena);
    }
    if (problem == NULL) {
        problem = manifest_write_file(arena_printf(arena, "%s/" MANIFEST_NAME, directory),
                                      format_manifest(manifest, arena), arena);
    }
    problem = problem != NULL ? problem : sync_directory(directory, arena);
    return problem != NULL ? problem
                           : sync_directory(arena_printf(arena, "%s/..", directory), arena);
}

void manifest_remove_files(const char *directory, struct arena *arena)
{
    (void)unlink(arena_printf(arena, "%s/" MANIFEST_NAME, directory));
    for (unsigned i = 0; i < BACKUP_FILES_COUNT; i++) {
        (void)unlink(manifest_path(directory, i, arena));
    }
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
 * checksum, by formatting the result again. Return the format. */
static int64_t parse_manifest(const char *at, struct manifest *manifest)
{
    int64_t format = next_number(&at, 1);

    (void)next_word(&at);
    copy_word(next_word(&at), manifest->cluster_id, sizeof(manifest->cluster_id));
    manifest->wall_ms = next_number(&at, 1);
    manifest->keys = (uint64_t)next_number(&at, 1);
    manifest->libraries = (uint64_t)next_number(&at, 1);
    for (unsigned i = 0; i < BACKUP_FILES_COUNT; i++) {
        manifest->files[i].size = (uint64_t)next_number(&at, 2);
        copy_word(next_word(&at), manifest->files[i].digest, MANIFEST_DIGEST_SIZE);
    }
    return format;
}

static const char *read_manifest(const char *directory, struct manifest *manifest,
                                 struct arena *arena)
{
    const char *path = arena_printf(arena, "%s/" MANIFEST_NAME, directory);
    int file = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    char text[TEXT_SIZE_MAX + 1] = "";

    if (file < 0) {
        return errno == ENOENT ? arena_printf(arena,
                                              "%s does not exist, so the backup is incomplete or "
                                              "is not in this directory",
                                              path)
                               : system_error("read", path, arena);
    }
    ssize_t size = read(file, text, TEXT_SIZE_MAX);
    const char *problem = size < 0 ? system_error("read", path, arena) : NULL;
    close(file);
    if (problem != NULL) {
        return problem;
    }
    if (parse_manifest(text, manifest) > FORMAT) {
        return arena_printf(arena, "%s is damaged, or a newer version of Ringfort wrote it", path);
    }
    if (!bytes_equal(format_manifest(manifest, arena),
                     (struct bytes){(const uint8_t *)text, (size_t)size})) {
        return arena_printf(arena, "%s is damaged: its checksum is wrong", path);
    }
    return NULL;
}

const char *manifest_verify(const char *directory, struct manifest *manifest,
                            struct progress *progress, struct arena *arena)
{
    const char *problem = read_manifest(directory, manifest, arena);
    struct manifest found;

    for (unsigned i = 0; i < BACKUP_FILES_COUNT && problem == NULL; i++) {
        const char *path = manifest_path(directory, i, arena);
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
