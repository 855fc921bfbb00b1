/* quorum/coordinator/edit.h - the operations on convergent collections: edits and compaction.
 *
 * An edit is a read-modify-write. The join of the query's result, the command and the local write
 * happen in one step, on the local record of that moment, so the edits of one coordinator follow
 * each other without a lock. Edits of different coordinators are concurrent (record/convergent.h).
 */
#pragma once

#include "quorum/coordinator/operation.h"

/* The `build` step of a TTL update: the joined value of a collection, which expires at `expiry_ms`
 * (Unix ms; 0: never). */
struct new_version edit_build_ttl(struct coordinator *coordinator, struct request *request,
                                  const struct query_result *found, int64_t expiry_ms);

extern const struct operation OPERATION_EDIT;    /* SADD, HSET, ZADD and related commands. */
extern const struct operation OPERATION_COMPACT; /* OP_DELETE_EXPIRED with `compacts`. */
