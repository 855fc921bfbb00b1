/* redis/command/data/changes.h - RF.CHANGES, and the subcommands of RF.SNAPSHOT that hold and read
 * the dot log for a backup. quorum/changes/consumers.h does the work.
 *
 * A token is the base64url encoding of the cursors that an acknowledgement stores:
 *
 *     token    (partition u16 | varint length, cursor)... | XXH3-64 of that, seeded by the name
 *
 * Every handler can fail with -ERR for an invalid name, and the errors of an operation.
 */
#pragma once

#include "redis/session/env.h"

/* RF.CHANGES CREATE name [NOW]. Errors: -BUSYCONSUMER; -ERR with too many consumers. Every
 * subcommand fails with -NOPERM unless the user may see all strings of all databases, and if the
 * consumer belongs to another user and this one is no administrator. */
enum run run_rf_changes_create(struct invocation *in);
/* RF.CHANGES READ name [COUNT count] [BLOCK ms] [SIBLINGS]: reply with a token, the number of
 * partitions that may have more, and the entries. Errors: -NOCONSUMER. */
enum run run_rf_changes_read(struct invocation *in);
/* RF.CHANGES ACK name token. Errors: -ERR for a token that was not issued to this consumer. */
enum run run_rf_changes_ack(struct invocation *in);
/* RF.CHANGES VERIFY name token, for a token that has been acknowledged. Errors: those of ACK;
 * -NOCONSUMER; -ROLLBACK if the cluster has lost the acknowledgement. */
enum run run_rf_changes_verify(struct invocation *in);
/* RF.CHANGES DELETE name: reply with 1 if the consumer existed, or else 0. */
enum run run_rf_changes_delete(struct invocation *in);
/* RF.CHANGES LIST: reply with the name, kind, lag, whole partitions and age of each backup, and
 * of each consumer that the user may use. */
enum run run_rf_changes_list(struct invocation *in);

/* RF.SNAPSHOT HOLD name [partition dot-set ...]: move and renew these holds of a backup. Without
 * any, hold the whole log of each partition that has no hold of this name. Errors: -ERR for an
 * invalid partition or dot set, or with too many names. */
enum run run_rf_snapshot_hold(struct invocation *in);
/* RF.SNAPSHOT RELEASE name: end the holds of a backup. */
enum run run_rf_snapshot_release(struct invocation *in);
/* RF.SNAPSHOT LOG partition dot-set position: reply with the next position, or -1 at the end, and
 * the entries of a struct log_page. Errors: -ERR for an invalid argument, and -BUSY. */
enum run run_rf_snapshot_log(struct invocation *in);
