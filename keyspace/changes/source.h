/* keyspace/changes/source.h - the replica's side of the change stream: finds the keys that follow a
 * cursor, and reads them.
 *
 * The rules are those of model/changes_model.py:
 *
 *   1. A dot enters the cursor only with its log entry. If the log ends and the cursor still lacks
 *      dots of the version vector, the replica reports a gap.
 *   2. Each key is read with a majority that includes this replica, which may be the only one that
 *      has the write. The read writes the state back, so no later read returns an older one.
 *   3. A listing of all keys uses this replica's records, tombstones included. The cursor first
 *      gives up the dots that the replica lacks, in a page without keys.
 *   4. A listing waits until a majority has the replica's range tombstones, because it does not see
 *      the keys that they have removed.
 *
 * The module stores nothing: the request carries the cursor, and the response the next one. */
#pragma once

#include "base/list.h"
#include "quorum/record/message.h"

struct coordinator;

struct change_source {
    struct env *env;
    struct vnodes *vnodes;
    struct coordinator *coordinator;
    struct list responses; /* Those that are being built. Owned. */
    uint32_t responses_count;
};

/* Initialize the module. The coordinator must outlive it. */
void change_source_init(struct change_source *source, struct coordinator *coordinator);
/* Free the responses that are being built, without sending them. */
void change_source_release(struct change_source *source);
/* Answer a MESSAGE_CHANGES of `from`, which may be this node, possibly before this function
 * returns. The outcome in the response is OUTCOME_NO_QUORUM if the vnode counts toward no quorum,
 * OUTCOME_BUSY with too many responses, OUTCOME_UNREADABLE if a scan fails, or that of a failed
 * read.
 */
void change_source_on_request(struct change_source *source, uint16_t from,
                              const struct message *message);
/* Return true if a cursor that lacks nothing should be stored again, so that it keeps its hold. */
bool change_source_should_renew(const struct vnodes *vnodes, const struct log_cursor *cursor);
/* Return true if work that has `count` operations in flight, and wants at most `count_max`, may
 * start another. Most of requests-max is left to the other clients. */
bool change_source_has_room(const struct env *env, uint32_t count, uint32_t count_max);
/* Return a global operation on the stored key `key`, which is borrowed, with the default R and W,
 * or majorities if these are larger. */
struct op change_source_operation(const struct env *env, enum op_kind kind, struct bytes key);
