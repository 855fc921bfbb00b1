/* txn/commit/kept_value.h - lets a transaction change the TTL of a separate value without a copy.
 *
 * Such an item has no payload. model/kept_value_model.py is the specification.
 *
 *  1. A voter says yes only if its record has the value that was read.
 *  2. A lock does not keep a plain write, a flush or expiry from replacing that value, and the
 *     transaction may still outrank them. The voter therefore copies the value into its log, in the
 *     batch that removes it from the record.
 *  3. After a commit, the new version takes the value from the log or from the record. A voter that
 *     has said no may have neither, and leaves the version to anti-entropy. One that has said yes
 *     then knows that its disk has lost the record.
 *
 * The kept values of a transaction count toward txn-max-bytes, which bounds the copies. */
#pragma once

#include "quorum/vnode/store.h"
#include "txn/commit/entry.h"

/* Have the store report the changes of separate values to `entries`, for rule 2. */
void kept_values_observe(struct entries *entries);
/* Return what must be loaded of the record to apply `it`, an item of `part` that has no payload. */
enum load_need kept_value_need(const struct store *store, const struct entry_part *part,
                               const struct attempt_item *it);
/* Give such an item the payload in its record, which has just been loaded as `loaded`. The payload
 * is valid for as long as that object. Return false if the record does not have the value. */
MUST_CHECK bool kept_value_take(struct store *store, struct attempt_item *it,
                                const struct object *loaded);
