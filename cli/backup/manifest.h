/* cli/backup/manifest.h - the files of a backup directory, and the manifest that lists them.
 *
 * The manifest is written last, so a directory without one is an incomplete backup. It is text:
 *
 *     ringfort-backup 1
 *     cluster HEX
 *     time-ms UNIX-MS
 *     keys COUNT
 *     libraries COUNT
 *     file NAME SIZE SHA-256          once for each enum backup_file
 *     checksum SHA-256                of all earlier lines */
#pragma once

#include "base/arena.h"
#include "cli/bulk/progress.h"

enum backup_file { BACKUP_DATA, BACKUP_SIBLINGS, BACKUP_USERS, BACKUP_FILES_COUNT };

enum { MANIFEST_DIGEST_SIZE = 65 }; /* SHA-256 in hex, and a NUL. */

struct manifest {
    char cluster_id[33];
    int64_t wall_ms; /* When the snapshot was taken, in Unix ms. */
    uint64_t keys, libraries;
    struct {
        uint64_t size;
        char digest[MANIFEST_DIGEST_SIZE];
    } files[BACKUP_FILES_COUNT];
    char checksum[MANIFEST_DIGEST_SIZE]; /* Identifies the backup. */
};

/* Each function that returns a text returns NULL on success. The text names the file and the
 * problem, and is allocated from `arena`. */

/* Return the path of one of the backup's files, allocated from `arena`. */
const char *manifest_path(const char *directory, enum backup_file file, struct arena *arena);
/* Create the file `path` with `contents`, readable only by its owner, and sync it. */
const char *manifest_write_file(const char *path, struct bytes contents, struct arena *arena);
/* Fill in the sizes and checksums from the files, which must be durable, and write the manifest
 * durably. */
const char *manifest_write(const char *directory, struct manifest *manifest,
                           struct progress *progress, struct arena *arena);
/* Read the manifest, and compare every file with its size and checksum. */
const char *manifest_verify(const char *directory, struct manifest *manifest,
                            struct progress *progress, struct arena *arena);
/* Delete the files of a backup that has failed. */
void manifest_remove_files(const char *directory, struct arena *arena);
