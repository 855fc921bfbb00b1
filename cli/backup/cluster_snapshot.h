/* cli/backup/cluster_snapshot.h - takes a consistent snapshot of a running cluster, over client
 * connections to its members.
 *
 *     client     CREATE to all ... every reply has arrived ... RESUME to all ... reads
 *     member       [ barrier: at most a quarter of request-timeout-ms ]
 *
 * A member that accepts RESUME has held its barrier since CREATE. All such members have therefore
 * held their barriers at one instant, as model/snapshot_model.py requires. The members release
 * their snapshots when the connections close. */
#pragma once

#include "client/progress.h"
#include "client/redis_client.h"
#include "keyspace/snapshot/reader.h"
#include "quorum/record/key.h"

struct cluster_snapshot;

/* The strings are borrowed. */
struct cluster_snapshot_options {
    const char *subcommand; /* Its name, for messages. */
    const char *host;       /* A member, which supplies the addresses of the others. */
    int port;
    const char *nodes; /* If not NULL: the addresses to use instead, as HOST:PORT,HOST:PORT... */
    struct redis_client_options client;
    bool ignores_interrupt; /* Attempts are repeated also after Ctrl-C. */
};

/* Find the members. `progress` is borrowed, and is cleared before each message. Return NULL after
 * printing an error. */
struct cluster_snapshot *cluster_snapshot_new(const struct cluster_snapshot_options *options,
                                              struct progress *progress);
/* Close the connections and free everything. NULL is allowed. */
void cluster_snapshot_free(struct cluster_snapshot *snapshot);
/* Close the connections, which releases the snapshot. The members stay known. */
void cluster_snapshot_disconnect(struct cluster_snapshot *snapshot);
/* Take a snapshot, which replaces the previous one, and warn of each member that takes no part.
 * Retry for up to retry_limit_ms() if a partition lacks a quorum. Return false after printing an
 * error, or silently after an interruption. */
MUST_CHECK bool cluster_snapshot_take(struct cluster_snapshot *snapshot);
/* Return the reader of the snapshot. It is valid until the next cluster_snapshot_take. */
struct snapshot_reader *cluster_snapshot_reader(struct cluster_snapshot *snapshot);
/* Call snapshot_reader_read. Return false if the visitor did, or after printing why the reader has
 * failed. */
MUST_CHECK bool cluster_snapshot_read(struct cluster_snapshot *snapshot,
                                      const struct bytes *cursors,
                                      struct snapshot_changes_visitor visitor);
/* Print why the reader has failed, if it has. `consequence` ends the message about a lost quorum.
 */
void cluster_snapshot_print_failure(struct cluster_snapshot *snapshot, const char *consequence);
/* Keep the members from releasing the snapshot. The reader does this itself. A visitor that blocks
 * must call this function at least every 30 seconds. */
void cluster_snapshot_keep_alive(struct cluster_snapshot *snapshot);
/* Make the dot logs keep what the next snapshot of the backup `name` needs. Before each snapshot,
 * `cursors` is NULL: a partition without a hold then keeps everything from now on. Once a snapshot
 * is stored, its cursors, by partition, advance the holds; an empty one is skipped. The snapshot
 * may not be readable afterwards. Return false after printing an error. */
MUST_CHECK bool cluster_snapshot_hold(struct cluster_snapshot *snapshot, const char *name,
                                      const struct bytes *cursors);
/* End the holds of the backup `name`. Return false after printing an error. */
MUST_CHECK bool cluster_snapshot_release_hold(struct cluster_snapshot *snapshot, const char *name);
/* Append the rules of all users to `out`, one line of RF.USERS each. Return false after printing an
 * error. */
MUST_CHECK bool cluster_snapshot_list_users(struct cluster_snapshot *snapshot, struct buf *out);
/* Append the settings that CONFIG SET has made to the list `out` (settings.h). Print a warning if
 * no member tells them. */
void cluster_snapshot_list_settings(struct cluster_snapshot *snapshot, struct buf *out);
/* Count the keys that each database has now, without reading them. Return false, without a message,
 * if that is impossible. */
MUST_CHECK bool cluster_snapshot_count_keys(struct cluster_snapshot *snapshot,
                                            uint64_t keys[QUORUM_DATABASES]);
/* Raise the cluster's damage count (node/cluster/last_backup.h) to at least `count`, and return it.
 * The result is 0 if no member replies with one. */
uint64_t cluster_snapshot_damage_count(struct cluster_snapshot *snapshot, uint64_t count);
/* Raise the cluster's alert for a damaged backup, or print a warning. Return the damage count. */
uint64_t cluster_snapshot_report_damage(struct cluster_snapshot *snapshot);
/* Tell the members that were read that the backup of the snapshot, which is from `wall_ms` in Unix
 * ms, is complete. Print a warning if none accepts that. This releases the snapshot. */
void cluster_snapshot_record_backup(struct cluster_snapshot *snapshot, int64_t wall_ms);
