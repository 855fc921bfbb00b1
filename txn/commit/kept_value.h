/* txn/commit/kept_value.h - lets a transaction change the TTL of a value without sending it.
 *
 * Suppose that a transaction runs EXPIRE on a string of 2 MB, which is stored as a separate
 * payload. The new version has the same value, and the replicas hold that already. The item
 * therefore has no payload, and is said to *keep* the value. The difficulty is that each voter must
 * still have the value when it applies the commit. model/kept_value_model.py is the specification.
 *
 * 1. A voter says yes only if its record has the value that was read.
 * 2. A lock does not keep a plain write, a flush or expiry from removing that value, and the
 *    transaction's version may still outrank them. In that case the voter copies the value into its
 *    log, in the batch that removes it from the record.
 * 3. After a commit, the new version takes the value from the log or from the record. A voter that
 *    has said no may have neither, and leaves the version to anti-entropy. If a voter that has said
 *    yes has neither, it knows that its disk has lost the record.
 * 4. A voter finds the value by its rank. Two values can have the same rank if two quorums have not
 *    met, as while a member has a clone. A dot must still name one value, or the replicas would
 *    never exchange theirs. The issuer therefore sends a checksum of its value with the dot, and a
 *    voter that has found another value leaves the version to anti-entropy.
 *
 * The kept values of a transaction count toward txn-max-bytes, which bounds the copies. */
#pragma once

#include "quorum/vnode/store.h"
#include "txn/commit/entry.h"

/* Have the store report the changes of separate payloads to `entries`, so that a kept value is
 * copied into the log before it is removed (rule 2 above). */
void kept_values_observe(struct entries *entries);
/* Return what must be loaded of the record to apply `it`, an item of `part` that has no payload. */
enum load_need kept_value_need(const struct store *store, const struct entry_part *part,
                               const struct attempt_item *it);
/* Give an item that keeps its value the payload of its record, which has just been loaded as
 * `loaded`. The payload is valid for as long as that object. Return false if the record does not
 * have the value. */
MUST_CHECK bool kept_value_take(struct store *store, struct attempt_item *it,
                                const struct object *loaded);
/* Return the checksum of the value that an item has taken (rule 4 above). It is never 0. */
uint32_t kept_value_checksum(const struct attempt_item *it);
/* Return true if `it`, which is `item` with its value, may be stored under the item's dot. */
bool kept_value_is_issued(const struct entry_item *item, const struct attempt_item *it);
