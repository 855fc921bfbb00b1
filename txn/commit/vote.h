/* txn/commit/vote.h - checks the parts of an attempt, locks their keys, and votes (rules 4, 5, 15
 * and 16). Only the voter uses this header. */
#pragma once

#include "txn/commit/voter.h"

/* Add the part in a MESSAGE_TXN_PREPARE to its entry, and return the entry. Return NULL if the
 * message has been answered or dropped. */
struct entry *vote_on_prepare(struct txn_voter *voter, uint16_t from,
                              const struct message *message);
/* Vote on the open parts of an entry, in order, until one has to wait. The entry may be freed. */
void vote_continue(struct txn_voter *voter, struct entry *entry);
/* Say no to the open parts of an entry, and to all later ones. */
void vote_close(struct txn_voter *voter, struct entry *entry);
