/* redis/session/operation.h - starts a call's operations and routes their results back.
 *
 *     operation_start -> [large value: store the chunks] -> operation_submit -> clients_io.start
 *     operation_on_result -> operation_complete -> [large value: read the chunks] -> call->on_op
 *
 * Session guarantees, keyspace events and coalescing attach here, so handlers need not know them.
 * Each callback runs exactly once, possibly before the starting function returns, and the call may
 * be gone by then. If the table of operations is full, the result is OUTCOME_BUSY. Pure. */
#pragma once

#include "redis/session/env.h"

struct invocation;
struct snapshot_reply;

/* Return an operation on the encoded key `key`, which is borrowed, with the call's consistency
 * options. */
struct op operation_for_key(const struct call *call, enum op_kind kind, struct bytes key);
/* Return an operation on the request's only key, with the call's consistency options. */
struct op operation_for_request(const struct invocation *in, enum op_kind kind);
/* Start a read of the request's only key, with `on_op` as its callback, and return RUN_STARTED. */
enum run operation_read_key(struct invocation *in,
                            void (*on_op)(struct call *, uint32_t, const struct op_result *));
/* Start an operation. call->on_op receives `part` and the result. `op` is borrowed for this call.
 */
void operation_start(struct call *call, uint32_t part, const struct op *op);
/* Start an operation like operation_start, but never split its value into chunks. */
void operation_submit(struct call *call, uint32_t part, const struct op *op);
/* Handle the result of clients_io.start. `token` must be in flight. */
void operation_on_result(struct clients *clients, uint64_t token, const struct op_result *result);
/* Deliver a result to the one call that `token` belongs to. `token` must be in flight. */
void operation_complete(struct clients *clients, uint64_t token, const struct op_result *result);

/* Request one page of a key scan. */
void operation_list(struct call *call, const struct list_query *query,
                    void (*on_listed)(struct call *, const struct list_result *));
/* Request the number of keys in each database of the cluster. */
void operation_count(struct call *call, uint32_t timeout_ms,
                     void (*on_counted)(struct call *, const struct count_result *));
/* Take or read the snapshot of the call's session, which must be open. */
void operation_snapshot(struct call *call, const struct snapshot_request *request,
                        void (*on_snapshot)(struct call *, const struct snapshot_reply *));
/* Start a transaction. If the table is full, the outcome is OUTCOME_BUSY. */
void operation_transact(struct call *call, const struct txn_request *request,
                        void (*on_txn)(struct call *, const struct txn_result *));
/* Request the number of subscribers of each channel on the other nodes. The result is NULL if the
 * table is full. */
void operation_count_subscribers(struct call *call, const struct subscribers_query *query,
                                 void (*on_subscribers)(struct call *, const uint64_t *counts));
/* Request the activity reports of the other nodes; see clients_on_reports. If the table is full,
 * there are none. */
void operation_fetch_reports(struct call *call, struct bytes request,
                             void (*on_reports)(struct call *, const struct bytes *, unsigned));

/* Pass a catalog of users to all nodes; see clients_io.share_users. */
void operation_share_users(struct call *call, struct bytes catalog,
                           void (*on_shared)(struct call *, bool is_stored));

/* Free clients->inflight and the calls whose operations will never end. All sessions must be
 * closed.
 */
void operation_abandon_all(struct clients *clients);
