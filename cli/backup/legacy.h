/* cli/backup/legacy.h - reads the backups of release 1.0.
 *
 * Such a backup is a directory with one snapshot. data.rdb has the keys and function libraries,
 * siblings.rdb has each sibling of the keys of causal writes, oldest first, and users.acl has the
 * users. MANIFEST is text:
 *
 *     ringfort-backup 1
 *     cluster HEX
 *     time-ms UNIX-MS
 *     keys COUNT
 *     libraries COUNT
 *     file NAME SIZE SHA-256          once for each enum legacy_file
 *     checksum SHA-256                of all earlier lines */
#pragma once

#include "cli/backup/converter.h"

#define LEGACY_MANIFEST "MANIFEST"

enum legacy_file { LEGACY_DATA, LEGACY_SIBLINGS, LEGACY_USERS, LEGACY_FILES_COUNT };

enum { LEGACY_DIGEST_SIZE = 65 }; /* SHA-256 in hex, and a NUL. */

/* The manifest. */
struct legacy {
    char cluster_id[33];
    int64_t wall_ms; /* When the snapshot was taken, in Unix ms. */
    uint64_t keys, libraries;
    struct {
        uint64_t size;
        char digest[LEGACY_DIGEST_SIZE];
    } files[LEGACY_FILES_COUNT];
    char checksum[LEGACY_DIGEST_SIZE]; /* Identifies the backup. */
};

/* Each function returns NULL on success. Otherwise it returns a text from `arena` that names the
 * file and the problem. */

/* Read the manifest. */
const char *legacy_open(const char *directory, struct legacy *manifest, struct arena *arena);
/* Compare every file with its size and checksum. */
const char *legacy_check(const char *directory, const struct legacy *manifest,
                         struct progress *progress, struct arena *arena);
/* Pass the values of a checked backup to the reader, and show the progress with `verb`. The text is
 * empty if the reader has ended the reading. */
const char *legacy_read(const char *directory, const struct legacy *manifest, const char *verb,
                        struct value_reader *reader, struct arena *arena);
/* Set `*users` to the lines of RF.USERS in a checked backup, with memory from `arena`. */
const char *legacy_read_users(const char *directory, const struct legacy *manifest,
                              struct arena *arena, struct bytes *users);
