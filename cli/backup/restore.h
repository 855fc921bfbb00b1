/* cli/backup/restore.h - loads a backup into an empty cluster.
 *
 * A restore writes through ordinary commands, so the size and the layout of the cluster do not
 * matter. It first sets RESTORE_MARKER_KEY (dump.h) to the backup's checksum, and deletes that key
 * last. A cluster that has the key with the same checksum accepts the restore again, and every key
 * is then replaced. */
#pragma once

#include "cli/backup/manifest.h"
#include "node/io/redis_client.h"

/* The strings are borrowed. */
struct restore_options {
    const char *host; /* Any member. */
    int port;
    struct redis_client_options client;
    const char *directory;
};

struct restore_result {
    uint64_t keys, libraries, users;
    uint64_t expired; /* The keys that were skipped because they had expired. */
};

/* Restore a backup that backup_verify has accepted. The user `default` and the user that runs the
 * restore keep their rules. Return false after printing an error. */
MUST_CHECK bool restore_run(const struct restore_options *options, const struct manifest *manifest,
                            struct restore_result *result);
