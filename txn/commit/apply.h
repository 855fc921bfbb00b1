/* txn/commit/apply.h - turns the items of a committed attempt into versions (rule 10). */
#pragma once

#include "txn/commit/voter.h"

/* Record the outcome of an entry. After a commit, this node issues the dots of each partition for
 * which it is the first possible issuer among the `count` members in `issuers`, or for which none
 * of them is one. */
void apply_learn(struct txn_voter *voter, struct entry *entry, enum txn_verdict outcome,
                 const uint16_t *issuers, uint32_t count);
/* Record the dots that `from` has issued, which also prove the commit. */
void apply_take_dots(struct txn_voter *voter, struct entry *entry, uint16_t from,
                     struct bytes dots);
/* Stop waiting for the dots of other issuers. */
void apply_stop_waiting(struct txn_voter *voter, struct entry *entry);
/* Return true if the version of a written item would change `object`, the record of a replica that
 * has locked the key and has therefore collected none of its versions since. */
bool apply_is_news(const struct attempt_item *it, const struct object *object);
/* Apply some of the items that are ready, and finish the entry if none is left. The dots that this
 * node issues are appended to `voter->dots`. An answer to this node may free the entry. */
void apply_continue(struct txn_voter *voter, struct entry *entry);
