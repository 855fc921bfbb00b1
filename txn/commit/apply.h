/* txn/commit/apply.h - turns the items of a committed attempt into versions.
 *
 * An item has its value and its rank from the PREPARE, but it can be stored only with a dot. After
 * a commit, one voter of each partition, its *issuer*, gives out the dots and sends them to the
 * others, so that all replicas store the same version (rule 10 of model/txn_model.py, on applying).
 *
 * If no dot arrives, a voter that has said yes issues its own. The key then has two copies of one
 * version, with different dots and the same rank, which is harmless. The locks are released when
 * all items have been applied, or at once after an abort. */
#pragma once

#include "txn/commit/voter.h"

struct message_txn_learn;

/* Record the outcome of an entry. `issuers` lists `count` members. After a commit, the issuer of a
 * partition is the first of them that can issue its dots (attempt_group_may_issue). If that is
 * another node, the items of the partition wait for its dots. If it is this node, or if there is
 * none, they do not wait. apply_continue then does the work. */
void apply_learn(struct txn_voter *voter, struct entry *entry, enum txn_verdict outcome,
                 const uint16_t *issuers, uint32_t count);
/* Record the dots that `from` has issued. Dots are issued only after a commit, so they also tell
 * the entry its outcome. */
void apply_take_dots(struct txn_voter *voter, struct entry *entry, uint16_t from,
                     const struct message_txn_learn *learn);
/* Stop waiting for the dots of other voters. The items that have a yes will get dots of this node,
 * and the others are skipped. */
void apply_stop_waiting(struct txn_voter *voter, struct entry *entry);
/* Return true if storing the version of a written item would change `object`, because it outranks
 * the record or replaces a sibling. The replica must have locked the key. Otherwise it may have
 * collected a later tombstone, which the record no longer shows. */
bool apply_is_news(const struct attempt_item *it, const struct object *object);
/* Store the items that need not wait for a dot, as many as fit one turn. When none is left, or
 * after an abort, release the locks and confirm the outcome to the sender of the LEARN. The dots
 * that this node issues are appended to `voter->dots`, and the checksums of their kept values to
 * `voter->kept`. If the confirmation goes to this node itself, the entry may be freed before the
 * call returns. */
void apply_continue(struct txn_voter *voter, struct entry *entry);
