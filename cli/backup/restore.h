/* cli/backup/restore.h - loads a snapshot of a backup, or a part of it, into a cluster.
 *
 * A restore writes through ordinary commands, so the size and the layout of the cluster do not
 * matter. A whole restore needs an empty cluster. It first sets RESTORE_MARKER_KEY to the identity
 * of the snapshot, and deletes that key last. A cluster that has the key with the same identity
 * accepts the restore again. A key that has none of the snapshot's values is a client's (survey.h),
 * and the operator must then choose to keep or to replace such keys. */
#pragma once

#include "cli/backup/key_writer.h"
#include "cli/backup/restore_source.h"
#include "cli/backup/restore_users.h"
#include "client/redis_client.h"

#define RESTORE_ANY_DATABASE UINT64_MAX

/* The strings are borrowed. */
struct restore_options {
    const char *subcommand; /* Its name, for messages. */
    const char *host;       /* Any member. */
    int port;
    struct redis_client_options client;
    /* EXISTING_UNUSED makes a whole restore. Otherwise only keys are restored by default. */
    enum existing_keys existing;
    uint64_t database; /* The only one to restore, or RESTORE_ANY_DATABASE. */
    uint64_t into;     /* The database that gets the keys, or RESTORE_ANY_DATABASE for their own. */
    bool is_part;      /* The restore point has a selection, which may leave out keys. */
    bool omits_keys;
    enum restore_mode users, functions;
    bool applies_settings;       /* Otherwise those that differ are only shown. */
    bool is_plan;                /* Show what would happen, and change nothing. */
    const struct layers *layers; /* Those of the backup, or NULL for another source. */
};

struct restore_result {
    struct key_writer_counts counts;
    uint64_t users, libraries;
    uint64_t
        different_count;  /* The keys that are kept with other values, or that a plan has found. */
    bool selects_nothing; /* The snapshot has no key of the part. */
    bool has_failures;    /* The cluster lacks something, or would. That has been printed. */
    struct value_omissions omissions;
    uint64_t corrupt_keys; /* The collections that were printed and left out. */
};

/* Check a snapshot, and restore it. Return false after printing an error or a refusal. */
MUST_CHECK bool restore_run(const struct restore_options *options,
                            const struct restore_source *source, struct restore_result *result);
