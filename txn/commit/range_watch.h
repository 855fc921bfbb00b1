/* txn/commit/range_watch.h - isolates scans and flushes from the transactions of other clients.
 *
 * The locks of a commit protect only keys that it names. A scan also depends on the keys that it
 * has not found, so the replicas that list its pages *watch* its range. When the transaction has
 * its locks, each of them must confirm that no key of the range was created or deleted meanwhile.
 *
 * A plain flush cannot be undone after a failed check, so it *locks* its range instead. A voter
 * with such a lock refuses every transaction on those keys.
 *
 * Both are only in the memory of the replicas (watched_ranges.h), and end there soon after the
 * messages of their owner stop. A replica that has lost one does not confirm it. This file is the
 * owner's side. model/range_watch_model.py is the specification. Both need feature level 4. */
#pragma once

#include "base/callback.h"
#include "quorum/record/attempt.h"
#include "quorum/record/key_range.h"
#include "quorum/record/multikey_op.h"

struct txn_protocol;

/* -- The watch of one attempt. All functions ignore the id 0. */

/* Create a watch of no keys, and return its id. Return 0 below feature level 4. */
uint64_t range_watch_new(struct txn_protocol *protocol);
/* End a watch on all members. A check in progress is dropped without a callback. */
void range_watch_end(struct txn_protocol *protocol, uint64_t id);
/* Return the range, which is borrowed until the watch ends. */
const struct key_range *range_watch_range(const struct txn_protocol *protocol, uint64_t id);
/* Add the keys of `database` that begin with `prefix` to the range. */
void range_watch_widen(struct txn_protocol *protocol, uint64_t id, uint8_t database,
                       struct bytes prefix);
/* Have `member` watch the range. Call this before each request that reads the range there. */
void range_watch_open(struct txn_protocol *protocol, uint64_t id, uint16_t member);
/* Record that the result of the scan depends on a response of `member`. */
void range_watch_rely_on(struct txn_protocol *protocol, uint64_t id, uint16_t member);
/* Make the check fail, because the scan has met a write in progress. */
void range_watch_break(struct txn_protocol *protocol, uint64_t id);
/* Return true if the check is known to fail. A replica reports the first write that breaks it. */
bool range_watch_is_broken(const struct txn_protocol *protocol, uint64_t id);
/* Ask those members to confirm the watch, beside the locks of the attempt `own`. `waiter` gets a
 * struct range_result in a later event: OUTCOME_DONE, OUTCOME_CONFLICT or OUTCOME_BLOCKED. */
void range_watch_check(struct txn_protocol *protocol, uint64_t id, struct attempt_id own,
                       struct callback waiter);

/* -- The lock of a flush. */

/* Create the lock that `query` describes, and return its id. Nothing is sent yet. Below feature
 * level 4, call `waiter` at once with OUTCOME_DONE and the id 0, and return 0. */
uint64_t range_lock_new(struct txn_protocol *protocol, const struct range_lock_query *query,
                        struct callback waiter);
/* Take the lock on a quorum of each of its partitions that has one. The waiter then gets a struct
 * range_result. Unless that has OUTCOME_DONE, the lock has ended. */
void range_lock_take(struct txn_protocol *protocol, uint64_t id);
/* End a lock that has been taken. `waiter` gets a struct range_result, with OUTCOME_DONE if a
 * quorum of each partition has held the lock throughout. */
void range_lock_release(struct txn_protocol *protocol, uint64_t id, struct callback waiter);

/* Free all watches and locks of this node, without a message or a callback. */
void range_watches_release(struct txn_protocol *protocol);
