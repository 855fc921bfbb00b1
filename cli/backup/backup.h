/* cli/backup/backup.h - adds snapshots of a running cluster to a backup (layers.h).
 *
 * A snapshot builds on the newest layer, whose cursors tell the reader what has been stored. The
 * backup holds the cluster's dot log from before each snapshot, and moves the hold once the
 * snapshot is stored. A lost hold only costs time, because the reader then takes whole partitions.
 *
 * A new chain begins if the increments of the old one have outgrown its full snapshot, if it has
 * BACKUP_DEPTH_MAX layers, or if it is damaged. The listing shows a file that is missing or has
 * another size. Other damage is found when the chain is read back (read_back.h): before it replaces
 * an older chain, while the cluster's alert for a damaged backup is raised, and from time to time.
 */
#pragma once

#include "cli/backup/cluster_snapshot.h"
#include "cli/backup/dump.h"
#include "cli/backup/location.h"

enum { BACKUP_DEPTH_MAX = 2000 };

/* The pointers are borrowed. */
struct backup_options {
    struct cluster_snapshot_options cluster;
    struct location *location;
    bool is_full;            /* The first snapshot begins a new chain. */
    bool is_last;            /* No snapshot will follow, so the hold is released. */
    int64_t every_ms;        /* The period of the snapshots, or 0 for one snapshot. */
    int64_t retain_ms;       /* For how long the past stays restorable, or 0 to delete nothing. */
    const char *export_path; /* If not NULL, each snapshot is also exported to this file. */
    /* Receives `omissions` and `corrupt_keys` of each snapshot. Only an export finds corrupt keys.
     */
    struct dump_result *result;
};

/* Add a snapshot and print a summary, or do so periodically until an interruption. A periodic
 * backup prints its failures and tries again, unless the location cannot take this cluster's
 * snapshots. Return false after printing an error. */
MUST_CHECK bool backup_run(const struct backup_options *options);
