/* redis/session/operation.h - starts a call's operations and routes their results back.
 *
 *     operation_start -> clients_io.query
 *     operation_on_result -> operation_complete -> call->on_op
 *
 * Session guarantees, keyspace events and coalescing attach here, so handlers need not know them.
 * Each callback runs exactly once, possibly before the starting function returns, and the call may
 * be gone by then. If the table of operations is full, the result is OUTCOME_BUSY. Pure. */
#pragma once

#include "redis/session/env.h"

struct inflight_entry;
struct invocation;

/* Return an operation on the encoded key `key`, which is borrowed, with the call's consistency
 * options. */
struct op operation_for_key(const struct call *call, enum op_kind kind, struct bytes key);
/* Return an operation on the request's only key, with the call's consistency options. */
struct op operation_for_request(const struct invocation *in, enum op_kind kind);
/* Return true if a value of `size` bytes can be written by an operation, that is, as one record.
 * Otherwise reply with an error that names max-value-bytes or VALUE_RECORD_MAX. */
MUST_CHECK bool operation_check_value(struct invocation *in, uint64_t size);
/* Start a handler's only operation, with `on_op` as its callback, and return RUN_STARTED. */
enum run operation_run(struct invocation *in, const struct op *op,
                       void (*on_op)(struct call *, uint32_t, const struct op_result *));
/* Let a read of `call` omit a separate value of at least `size_min` bytes. Session guarantees need
 * the digest of the value, so they allow that only with call->fetches_omitted. */
void operation_omit_value(const struct call *call, struct op *op, uint32_t size_min);
/* Start an operation. call->on_op receives `part` and the result. `op` is borrowed for this call.
 */
void operation_start(struct call *call, uint32_t part, const struct op *op);
/* Record a use of a key by `call` (redis/types/key_uses.h), unless CLIENT NO-TOUCH excludes it. The
 * operations of this module record their own. */
void operation_record_use(const struct call *call, struct key_use use);
/* Handle the result of the query or operation `token`, whose entry is `entry`. */
void operation_on_result(struct clients *clients, struct inflight_entry *entry, uint64_t token,
                         const void *result);

/* ---- Coalescing: one operation for several commands on the same key ----
 *
 * A session's commands on one key run in order, and each write costs a round trip and a disk sync.
 * The commands that wait behind it are all concurrent from the client's point of view, so they may
 * take effect at one instant without violating linearizability. Of several SETs only the last is
 * written, one read serves several GETs, and one increment adds the sum of several INCRs. Each
 * command gets the reply that it would have got alone.
 *
 *     SET k 1   |  SET k 2, SET k 3, SET k 4  |  INCR k, INCR k
 *     at once   |  second operation           |  third operation
 *
 * key_order.c chooses the commands. */

/* Open a group for at most `capacity` operations of one kind, key and session. Until
 * coalesce_start, operation_start adds to the group instead of starting operations. No other group
 * may be open. */
void coalesce_open(struct clients *clients, enum coalesce_kind kind, uint32_t capacity);
/* Close the open group and start its operation. The group frees itself after the last result. */
void coalesce_start(struct clients *clients);

/* ---- Other queries ---- */

/* Start a query, whose waiter this function sets. `on_result` receives the result that
 * keyspace/cluster_query.h gives for its kind, or `busy` if the table is full. call->session is
 * NULL by then if the client has disconnected. */
void operation_query(struct call *call, struct cluster_query query,
                     void (*on_result)(struct call *, const void *result), const void *busy);
/* Start a handler's only query, whose result is a struct encoded_reply, and return RUN_STARTED. The
 * client receives the error or the body. */
enum run operation_run_encoded(struct invocation *in, struct cluster_query query);
/* Start a transaction with operation_query, unless it writes and its request has waited through a
 * long pause of the process. */
void operation_transact(struct call *call, const struct txn_request *request,
                        void (*on_result)(struct call *, const void *txn_result));

/* Free clients->inflight and the calls whose operations will never end. All sessions must be
 * closed.
 */
void operation_abandon_all(struct clients *clients);
/* Wait for other nodes (node/peer/barrier.h), unless too many queries are in flight. `on_result`
 * gets their struct client_counts, possibly during this call. */
void operation_await_barrier(struct call *call, struct barrier_request request,
                             void (*on_result)(struct call *, const void *));
