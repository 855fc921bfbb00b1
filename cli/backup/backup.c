#include "cli/backup/backup.h"

#include "cli/backup/dump.h"
#include "cli/bulk/snapshot.h"

#include <dirent.h>
#include <errno.h>
#include <stdio.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

/* Lock an open directory, which may be NULL with errno set, until it is closed, and check that it
 * is empty. Without the lock, a backup that fails would remove the files of a concurrent one. */
static const char *claim(DIR *entries, const char *directory, struct arena *arena)
{
    const struct dirent *entry;
    bool is_empty = true;

    if (entries == NULL) {
        return arena_printf(arena, "cannot use %s: %s", directory, strerror(errno));
    }
    if (flock(dirfd(entries), LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK) {
        return arena_printf(arena, "another backup is writing to %s", directory);
    }
    while (is_empty && (entry = readdir(entries)) != NULL) {
        is_empty = strcmp(entry->d_name, ".") == 0 || strcmp(entry->d_name, "..") == 0 ||
                   strcmp(entry->d_name, "lost+found") == 0;
    }
    return is_empty
               ? NULL
               : arena_printf(arena, "%s is not empty; each backup needs a directory of its own",
                              directory);
}

/* Return true if `problem` is NULL. Otherwise print it. */
static bool check(const char *problem)
{
    if (problem != NULL) {
        fprintf(stderr, "ringfort backup: %s\n", problem);
    }
    return problem == NULL;
}

struct backup {
    const char *directory;
    struct manifest *manifest;
    struct arena *arena;
    struct buf users;
};

static bool write_users_and_manifest(void *context, const struct dump_result *result)
{
    struct backup *backup = context;
    struct manifest *manifest = backup->manifest;
    struct arena *arena = backup->arena;
    struct progress progress = {0};

    *manifest = (struct manifest){
        .wall_ms = result->wall_ms, .keys = result->keys, .libraries = result->libraries};
    for (size_t i = 0; i < sizeof(result->cluster_id); i++) {
        snprintf(manifest->cluster_id + 2 * i, 3, "%02x", result->cluster_id[i]);
    }
    return check(manifest_write_file(manifest_path(backup->directory, BACKUP_USERS, arena),
                                     buf_bytes(&backup->users), arena)) &&
           check(manifest_write(backup->directory, manifest, &progress, arena));
}

static bool write_files(const struct cluster_snapshot_options *cluster, const char *directory,
                        struct manifest *manifest, uint64_t *corrupt_keys, struct arena *arena)
{
    struct backup backup = {.directory = directory, .manifest = manifest, .arena = arena};
    struct dump_result result;

    buf_init(&backup.users, SIZE_MAX);
    const struct dump_options options = {
        .cluster = *cluster,
        .verb = "backing up",
        .data_path = manifest_path(directory, BACKUP_DATA, arena),
        .siblings_path = manifest_path(directory, BACKUP_SIBLINGS, arena),
        .users = &backup.users,
        .complete = write_users_and_manifest,
        .context = &backup,
    };
    bool is_ok = dump_cluster(&options, &result);
    *corrupt_keys = is_ok ? result.corrupt_keys : 0;
    buf_release(&backup.users);
    return is_ok;
}

bool backup_create(const struct cluster_snapshot_options *cluster, const char *directory,
                   struct manifest *manifest, uint64_t *corrupt_keys)
{
    struct arena arena;
    bool is_created = mkdir(directory, 0700) == 0;

    if (!is_created && errno != EEXIST) {
        fprintf(stderr, "ringfort backup: cannot create %s: %s\n", directory, strerror(errno));
        return false;
    }
    arena_init(&arena, 4096);
    DIR *entries = opendir(directory);
    bool is_ok = check(claim(entries, directory, &arena));
    if (is_ok && !write_files(cluster, directory, manifest, corrupt_keys, &arena)) {
        is_ok = false;
        manifest_remove_files(directory, &arena);
        if (is_created) {
            (void)rmdir(directory);
        }
    }
    if (entries != NULL) {
        closedir(entries);
    }
    arena_release(&arena);
    return is_ok;
}

static const char *verify_structure(const char *path, struct arena *arena)
{
    struct snapshot *file = snapshot_open(path);

    if (file == NULL) {
        return arena_printf(arena, "cannot read %s: %s", path, strerror(errno));
    }
    const char *problem = snapshot_verify(file, NULL);
    problem = problem == NULL ? NULL : arena_printf(arena, "%s: %s", path, problem);
    snapshot_free(file);
    return problem;
}

const char *backup_verify(const char *directory, struct manifest *manifest, struct arena *arena)
{
    struct progress progress = {0};
    const char *problem = manifest_verify(directory, manifest, &progress, arena);

    if (problem == NULL) {
        problem = verify_structure(manifest_path(directory, BACKUP_DATA, arena), arena);
    }
    if (problem == NULL) {
        problem = verify_structure(manifest_path(directory, BACKUP_SIBLINGS, arena), arena);
    }
    return problem;
}
