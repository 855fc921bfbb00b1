/* redis/command/data/changes.h - RF.CHANGES. keyspace/changes/consumers.h does the work.
 *
 * A token is the base64url encoding of the cursors that an acknowledgement stores:
 *
 *     token    (partition u16 | varint length, cursor)... | XXH3-64 of that, seeded by the name
 *
 * Every handler can fail with -ERR for an invalid name, and the errors of an operation.
 */
#pragma once

#include "quorum/record/changes_query.h"
#include "redis/session/env.h"

/* RF.CHANGES CREATE name [NOW]. Errors: -BUSYCONSUMER; -ERR with too many consumers. Every
 * subcommand fails with -NOPERM unless the user may see all strings of all databases, and if the
 * consumer belongs to another user and this one is no administrator. */
enum run run_rf_changes_create(struct invocation *in);
/* RF.CHANGES READ name [COUNT count] [BLOCK ms] [SIBLINGS|WITHSIBLINGS]: reply with a token, the
 * number of partitions that may have more, and the entries. Errors: -NOCONSUMER. */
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

/* -- For RF.SNAPSHOT too. A function that returns false has replied with an error. */

/* Set `name` to the cursor name for argv[2], from the step's arena. Errors: -ERR and -NOPERM. */
bool changes_parse_name(struct invocation *in, enum cursor_kind kind, struct bytes *name);
/* Parse an integer from `min` to `max`. The error, -ERR, calls it `what`. */
bool changes_parse_number(struct invocation *in, struct bytes text, const char *what, int64_t min,
                          int64_t max, int64_t *out);
/* Start the borrowed `query` as the call's user. `on_result` receives a struct changes_result. */
enum run changes_start(struct call *call, const struct changes_query *query,
                       void (*on_result)(struct call *, const void *));
/* Finish the call with OK, or with the error of `result`, a struct changes_result. */
void changes_on_done(struct call *call, const void *result);
