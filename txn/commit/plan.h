/* txn/commit/plan.h - turns the accesses of a commit into an attempt: its voters, and the items
 * that each of them gets.
 *
 * These functions send nothing; commit.c calls them. model/txn_model.py specifies which voters get
 * a PREPARE (rule 2) and the rank of a new version (rule 3). */
#pragma once

#include "txn/commit/commit.h"

/* The flags that say where a voter stands on the latest part of an attempt.
 *
 *     IS_AWAITED  It gets the part, and has not answered.
 *     IS_DUE      It gets the part, which has yet to be sent to it.
 *     IS_OUT      No further yes of it counts: it has said no, was not asked, or its answer
 *                 may be lost.
 *     IS_SPARE    It is out for a reason that a new attempt would probably not meet. For example,
 *                 it was in another epoch, had already answered a recovery, or lacked an upload.
 *     IS_STANDBY  The attempt only reads, and has not needed this voter so far (read_quorum.h). */
enum {
    SAID_YES = 1,
    SAID_NO = 2,
    IS_OUT = 4,
    IS_AWAITED = 8,
    IS_SPARE = 16,
    IS_DUE = 32,
    IS_STANDBY = 64,
};

/* Fill in the voters and groups of `header`, with arrays from `arena`, and set `groups[i]` to the
 * index of the group of access i. Direct writes need no votes, and are left out. The caller must
 * have set `header->only_reads`. Return OUTCOME_DONE, or the reason why the partition `*partition`
 * cannot give a quorum of votes now. */
enum outcome txn_plan_voters(struct txn_protocol *protocol, struct txn_accesses accesses,
                             struct arena *arena, struct attempt_header *header, uint16_t *groups,
                             uint16_t *partition);
/* Return the item of an access. If it writes, the rank of its version is chosen now. Its index and
 * group are not set. `has_lead` says that the attempt will wait for a time at which it takes
 * effect. A lock on a key that it only reads is then exclusive too. */
struct attempt_item txn_plan_item(struct env *env, const struct txn_access *access, bool has_lead);
/* Return true if an attempt that only reads these keys needs a second check (rule 16), because one
 * round cannot prove that all the values were current at one instant. */
bool txn_plan_needs_recheck(struct txn_accesses accesses);

/* -- Large attempts, which travel in parts (rule 15). */

/* The order in which accesses are sent: the guards, the direct writes, and then all others. */
struct txn_order {
    uint32_t *indexes;
    /* The positions in `indexes` at which the first two kinds end. */
    uint32_t guards_end, direct_end;
};

/* Return the order of the accesses, allocated from `arena`. */
struct txn_order txn_plan_order(struct txn_accesses accesses, struct arena *arena);
/* Return the cost of an access (txn_cost). A value that is only read does not count. */
uint64_t txn_plan_cost(const struct txn_access *access);
/* Return the *window*: the txn_cost that each large commit of this node may have in flight now, and
 * so the size of its next part. At least one large commit must be running. */
uint64_t txn_plan_window(const struct txn_protocol *protocol);
