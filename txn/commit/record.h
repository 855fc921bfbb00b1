/* txn/commit/record.h - a key's state as a transaction sees it.
 *
 * The store holds an *object* for each key, which may have several versions, tombstones and
 * counters. These functions reduce it to a struct txn_record: one value, or the fact that the key
 * is absent. The record's *stamp* identifies that state, and changes with every write. A voter
 * compares stamps to find out whether a key still is what the coordinator read, and EXEC compares
 * them for WATCH. quorum/record/txn_step.h defines both structs. */
#pragma once

#include "quorum/record/txn_step.h"

struct arena;
struct env;
struct object;

enum { TXN_STAMP_SIZE = 40 };

/* Return what `object`, the record of `key`, shows at `wall_ms`. The value and the siblings are
 * borrowed from the object or allocated from `arena`. */
struct txn_record txn_record_of(struct bytes key, const struct object *object, int64_t wall_ms,
                                struct arena *arena);
/* As txn_record_of, with one difference for the key of an idempotency token: if this node's wall
 * clock has jumped ahead, the token does not expire early. */
struct txn_record txn_record_at(struct env *env, struct bytes key, const struct object *object,
                                int64_t wall_ms, struct arena *arena);
/* Return true if both stamps are equal. */
bool txn_stamp_equal(const struct txn_stamp *a, const struct txn_stamp *b);
/* Return true if both records are absent, or if both are live and have the same stamp. */
bool txn_record_same(const struct txn_record *a, const struct txn_record *b);
/* Return true if `record`, which must be absent, shows a later delete than the one in `stamp`.
 * Return false if `stamp` is not that of an absent key. */
bool txn_record_has_later_delete(const struct txn_record *record, const struct txn_stamp *stamp);
/* Return true if the key of `record` has certainly not been written since it had `stamp`. The
 * result is false if a tombstone may have been collected and forgotten since then (absence.h). */
bool txn_record_is_unchanged(const struct txn_record *record, const struct txn_stamp *stamp);
/* Return the stamp of a key that is absent at `wall_ms`, with the rank of `stamp`. */
struct txn_stamp txn_stamp_absent(const struct txn_stamp *stamp, int64_t wall_ms);
/* Append the TXN_STAMP_SIZE bytes of a stamp. */
void txn_stamp_encode(const struct txn_stamp *stamp, struct buf *out);
/* Read a stamp. `in->failed` is set if the input is too short. */
struct txn_stamp txn_stamp_decode(struct reader *in);
