/* redis/command/nested.h - runs the ordinary handler of a command from inside a transaction.
 *
 * Scans, flushes and the commands that describe a node, such as INFO, have no `apply` function. A
 * program that calls one is suspended, and the handler runs as usual, for a session that has no
 * connection. The reply of that nested call becomes the reply of the command.
 *
 *     program:  nested_run ... suspended ............................ takes the reply
 *     clients:          nested_start -> timer -> handler -> nested_on_done
 *
 * The transaction moves to the client's node first (txn_view_begin_wait), because the replies and
 * the slots of cluster mode depend on the node. A nested call is repeated with its transaction, so
 * its handler must not change anything but the view. It finds the view in session->nested. Pure. */
#pragma once

#include "redis/session/env.h"
#include "redis/types/data.h"

/* Implement data_host.run_handler. If a scan or a flush fails, the transaction is aborted. */
void nested_run(struct data_call *call);
/* Implement data_host.start_handler. */
void nested_start(struct data_context *context);
/* Resume the program of a nested call, whose reply is complete. */
void nested_on_done(struct call *call);
/* Return the names of all keys of the current database, in data_arena, and set `*count`. If the
 * scan fails, the transaction is aborted. */
const struct bytes *nested_list_keys(struct data_call *call, size_t *count);
/* DBSIZE: count the keys, with those that the transaction has created and deleted. */
void apply_dbsize(struct data_call *call);
