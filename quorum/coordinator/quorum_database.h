/* quorum/coordinator/quorum_database.h - the operations that only a `quorum` database needs:
 * convergent counters and TTL updates.
 *
 * A linearizable database runs these commands as transactions instead. */
#pragma once

#include "quorum/coordinator/operation.h"

/* Return true if this node's counters in `merged` can be compacted now. The request, which has
 * queried all replicas, then becomes an increment by zero. */
bool counter_compact_prepare(struct coordinator *coordinator, struct request *request,
                             const struct merged *merged);
/* Free all remembered compactions. */
void counter_compact_release(struct coordinator *coordinator);
/* Forget the compactions that every replica has applied. */
void counter_compact_prune(struct coordinator *coordinator);

extern const struct operation OPERATION_INCREMENT;      /* INCR and related commands. */
extern const struct operation OPERATION_DELETE_EXPIRED; /* The active expiry of counters. */
extern const struct operation OPERATION_TTL_UPDATE;     /* EXPIRE, PERSIST and GETEX. */
extern const struct operation OPERATION_ANNOUNCE,
    OPERATION_EVICT; /* OP_DELETE_EXPIRED with `evicts`. */
