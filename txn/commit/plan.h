/* txn/commit/plan.h - turns the accesses of a commit into an attempt: its voters, and the items
 * that each of them gets (rules 2 and 3 of model/txn_model.py). */
#pragma once

#include "txn/commit/commit.h"

/* Set the voters and groups of `header`, in `arena`, to those of the accesses that are not direct
 * writes, and `groups[i]` to the group of access i. `header->only_reads` must be set. Return
 * OUTCOME_DONE, or the reason why the partition `*partition` cannot vote now. */
enum outcome txn_plan_voters(struct txn_protocol *protocol, struct txn_accesses accesses,
                             struct arena *arena, struct attempt_header *header, uint16_t *groups,
                             uint16_t *partition);
/* Return the item of an access, with a rank that the hybrid clock allows now. Its index and group
 * are not set. `has_lead` says that the attempt takes effect at a later time. */
struct attempt_item txn_plan_item(struct env *env, const struct txn_access *access, bool has_lead);
/* Rule 16. Return true if one round cannot prove that these reads held at one instant. */
bool txn_plan_needs_recheck(struct txn_accesses accesses);

/* -- Large attempts (rule 15). */

/* The order in which accesses are sent: the guards, the direct writes, and then all others. */
struct txn_order {
    uint32_t *indexes;
    uint32_t guards_end, direct_end; /* Positions in `indexes`. */
};

/* Return the order of the accesses, allocated from `arena`. */
struct txn_order txn_plan_order(struct txn_accesses accesses, struct arena *arena);
/* Return the cost of an access (txn_cost). */
uint64_t txn_plan_cost(const struct txn_access *access);
/* Return the cost that each of the node's bulk commits, of which there is at least one, may have in
 * flight now. */
uint64_t txn_plan_window(const struct txn_protocol *protocol);
