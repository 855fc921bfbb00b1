/* txn/commit/vote.h - checks the parts of an attempt, locks their keys, and votes.
 *
 * Only the files of the voter use this header. model/txn_model.py specifies the conditions for a
 * yes (rule 4), how votes are logged (rule 5), attempts in several parts (rule 15) and attempts
 * that only read (rule 16). */
#pragma once

#include "txn/commit/voter.h"

/* Add the part in a MESSAGE_TXN_PREPARE to its entry, and return the entry. Return NULL if the
 * message has been answered or dropped. */
struct entry *vote_on_prepare(struct txn_voter *voter, uint16_t from,
                              const struct message *message);
/* Vote on the open parts of an entry, in order, until one has to wait. The entry may be freed. */
void vote_continue(struct txn_voter *voter, struct entry *entry);
/* Make sure that the entry gives no further yes. The parts that have no vote yet count as a no and
 * lose their locks, but no answer is sent for them. */
void vote_close(struct txn_voter *voter, struct entry *entry);
