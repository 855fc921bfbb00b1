/* cli/backup/dump.h - writes the keys and function libraries of a snapshot to an RDB file.
 *
 * The file has the siblings of causal writes in a form that Redis ignores (redis/rdb/file.h), so
 * the keys that have some are named. */
#pragma once

#include "cli/backup/cluster_snapshot.h"
#include "cli/backup/restore_point.h"

struct dump_options {
    struct cluster_snapshot_options cluster;
    const char *verb; /* For the progress line. */
    const char *data_path;
    bool is_for_valkey; /* Field TTLs are written for Valkey 9 instead of Redis 7.4. */
};

struct dump_result {
    uint64_t keys, libraries;
    struct value_omissions omissions;
    uint64_t corrupt_keys; /* The corrupt collections, which were left out. */
    uint64_t keys_with_field_ttls;
    int64_t wall_ms; /* When the snapshot was taken, in Unix ms. */
};

/* Take a snapshot of the cluster and write it durably. If too many members fail meanwhile, start
 * again with a new snapshot. A corrupt collection is printed, counted and left out. Return false
 * after printing an error; no partial file remains. */
MUST_CHECK bool dump_cluster(const struct dump_options *options, struct dump_result *result);
/* Like dump_cluster, for a snapshot that has been taken, and without another attempt. */
MUST_CHECK bool dump_snapshot(const struct dump_options *options, struct cluster_snapshot *snapshot,
                              struct dump_result *result);
/* Like dump_snapshot, for a snapshot in a backup. Of options->cluster, only `subcommand` is
 * used, and result->wall_ms is 0. */
MUST_CHECK bool dump_restore_point(const struct dump_options *options, struct restore_point *point,
                                   struct dump_result *result);
/* Only set `result->omissions.has_marker`, for a snapshot that has been taken. Return false after
 * printing an error. */
MUST_CHECK bool dump_find_marker(struct cluster_snapshot *snapshot, struct dump_result *result);
