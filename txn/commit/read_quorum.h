/* txn/commit/read_quorum.h - chooses the voters that an attempt which only reads asks.
 *
 * Such an attempt needs a yes from a quorum of every partition, and gains nothing from further
 * votes (rule 16 of model/txn_model.py). Its other voters therefore begin as *standbys*, and each
 * partition picks among them as the query of a plain read does (quorum/env/read_targets.h). A voter
 * gives one vote for all its keys, so it counts in all its partitions, whichever has picked it.
 *
 * For example, n1 reads a key of the replicas n1, n2 and n3, and one of n3, n4 and n5. The first
 * partition picks n3. The second then needs only n4, and n2 and n5 remain standbys.
 *
 * This module sends nothing. `votes` has the flags of plan.h for each voter of `header`. */
#pragma once

#include "quorum/record/attempt.h"

struct vnodes;

/* Change standbys to IS_AWAITED and IS_DUE, until each partition that lacks a quorum of yes has
 * `extra` more voters than it needs that have said yes or still can. This node's voter counts only
 * once it has said yes, because it may be waiting for a disk that hangs. */
void txn_read_quorum_choose(const struct vnodes *vnodes, const struct attempt_header *header,
                            uint8_t *votes, unsigned extra);
/* Return true if a partition that lacks a quorum of yes has a standby. */
bool txn_read_quorum_can_grow(const struct attempt_header *header, const uint8_t *votes);
