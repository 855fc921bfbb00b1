/* quorum/txn/read.h - reads a record for a transaction, at a replica that may be remote.
 *
 * A read goes to this node if it is a ready replica, and is otherwise forwarded
 * (forward/forward.h). commit.h declares txn_read and txn_read_latest. */
#pragma once

#include "quorum/txn/commit.h"

struct message;

/* Serve a MESSAGE_TXN_READ. A message about the wrong kind of key is dropped. */
void txn_read_on_message(struct txn_protocol *protocol, uint16_t from,
                         const struct message *message);
/* Free all reads without a callback. */
void txn_reads_release(struct txn_protocol *protocol);
