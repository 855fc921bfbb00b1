/* redis/command/admin/snapshot.h - RF.SNAPSHOT, through which `ringfort backup` and `ringfort
 * export` read a node's store. node/snapshot/snapshots.h holds the snapshots. */
#pragma once

#include "redis/session/env.h"

/* RF.SNAPSHOT MEMBERS: reply with the name, client host and client port of each member, and 1 for
 * the node that replies or else 0. The port is 0 while it is unknown. Other routers are left out,
 * because they store nothing. */
enum run run_rf_snapshot_members(struct invocation *in);
/* RF.SNAPSHOT COMPLETE unix-ms: store the time of a backup, which the node also passes to the
 * others in the background. Errors: -ERR for a time that is not positive or in the future, and
 * -BUSY. */
enum run run_rf_snapshot_complete(struct invocation *in);
/* RF.SNAPSHOT DAMAGE count: raise the damage count (node/cluster/last_backup.h) to at least
 * `count`, and reply with it once it is stored. Errors: -ERR for a count that is negative or far
 * above the present one, and -BUSY. */
enum run run_rf_snapshot_damage(struct invocation *in);
/* RF.SNAPSHOT KEYS: reply with what DBSIZE finds in each database, also in cluster mode. Errors:
 * -TRYAGAIN if some partition cannot be counted. */
enum run run_rf_snapshot_keys(struct invocation *in);
/* RF.SNAPSHOT CREATE, RESUME, SCAN and GET, whose variant is an enum snapshot_action: reply
 * with a bulk string (keyspace/snapshot/request.h). Errors: -LOADING, -BUSY with too many
 * snapshots, -TRYAGAIN without a snapshot, and -ERR for an unreadable store. */
enum run run_rf_snapshot(struct invocation *in);
/* RF.SNAPSHOT HOLD name [partition dot-set ...]: move and renew these holds of a backup. Without
 * any, hold the whole log of each partition that has no hold of this name. Errors: -ERR for an
 * invalid partition or dot set, or with too many names. */
enum run run_rf_snapshot_hold(struct invocation *in);
/* RF.SNAPSHOT RELEASE name: end the holds of a backup. */
enum run run_rf_snapshot_release(struct invocation *in);
/* RF.SNAPSHOT LOG partition dot-set position: reply with the next position, or -1 at the end, and
 * the entries of a struct log_page. Errors: -ERR for an invalid argument, and -BUSY. */
enum run run_rf_snapshot_log(struct invocation *in);
