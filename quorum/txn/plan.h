/* quorum/txn/plan.h - turns the accesses of a commit into an attempt: its voters, and the items
 * that each of them gets (rules 2 and 3 of model/txn_model.py). */
#pragma once

#include "quorum/txn/commit.h"

/* Set the voters and groups of `header`, in `arena`, to those of the accesses that are not direct
 * writes, and `groups[i]` to the group of access i. `header->only_reads` must be set. Return
 * OUTCOME_DONE, or the reason why the partition `*partition` cannot vote now. */
enum outcome txn_plan_voters(struct txn_protocol *protocol, const struct txn_access *accesses,
                             uint32_t count, struct arena *arena, struct attempt_header *header,
                             uint16_t *groups, uint16_t *partition);
/* Return the item of an access, with a rank that the hybrid clock allows now. Its index and group
 * are not set. `has_lead` says that the attempt takes effect at a later time. */
struct attempt_item txn_plan_item(struct env *env, const struct txn_access *access, bool has_lead);
/* Rule 16. Return true if one round cannot prove that these reads held at one instant. */
bool txn_plan_needs_recheck(const struct txn_access *accesses, uint32_t count);
