/* quorum/txn/resolve.h - turns an intent into a version, or removes it (rule 14). */
#pragma once

#include "quorum/record/object.h"

struct message;
struct txn_op;

/* Commit or abort the intent `dot` in `object`, the record of `op`. Return the replicated write for
 * the other replicas, or NULL if the record does not hold the intent. */
struct message *txn_resolve(struct txn_op *op, const struct object *object, struct dot dot,
                            bool commit);
/* Apply the resolution of the valid intent `dot` to `object` alone, without issuing a write. A
 * committed version keeps the dot of the intent. */
void txn_resolve_in_place(struct object *object, struct dot dot, bool commit, struct arena *arena);
