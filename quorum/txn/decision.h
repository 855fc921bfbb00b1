/* quorum/txn/decision.h - the decision records that this node uses as a coordinator.
 *
 * Rule 16: a record is used again, with the next sequence number, once the intents of its last
 * decision are gone. A busy node therefore writes no tombstones for decisions. A record that stays
 * idle for a second is deleted. A new process takes new records. */
#pragma once

#include "base/list.h"
#include "base/map.h"
#include "quorum/env/timers.h"
#include "quorum/record/intent.h"

struct txn_ops;
struct txn_watches;

struct txn_decision {
    struct timer timer; /* Deletes an idle record. */
    struct list link;   /* In the idle list of its partition. */
    struct decision_name name;
    uint64_t watch; /* Rule 12: on the record, from before the first intent. */
    bool in_use;
    bool abandoned;   /* The coordinator has lost its quorum, so others may recover this use. */
    bool written;     /* Some use of the record has made a proposal. */
    bool known;       /* The outcome of this use is `value`. */
    struct buf value; /* The intents that commit: paxos.h. */
};

struct txn_decisions {
    struct env *env;
    struct txn_ops *ops;
    struct txn_watches *watches;
    struct map by_id;
    struct list *idle; /* By partition. */
};

/* Initialize an empty set. The arguments must outlive it. */
void txn_decisions_init(struct txn_decisions *decisions, struct txn_ops *ops,
                        struct txn_watches *watches);
/* Free all memory. Recovery deletes the records later. */
void txn_decisions_release(struct txn_decisions *decisions);
/* Return a partition that can hold a decision of this node, `preferred` if possible, or -1. */
int txn_decisions_partition(const struct txn_decisions *decisions, uint16_t preferred);
/* Begin a new use of a record in `partition`, and watch the record. */
struct txn_decision *txn_decision_begin(struct txn_decisions *decisions, uint16_t partition);
/* Return the decision `name` if this node is working on it or knows its outcome, else NULL. */
const struct txn_decision *txn_decision_find(const struct txn_decisions *decisions,
                                             const struct decision_name *name);
/* Add an intent to the value that will be proposed. */
void txn_decision_add(struct txn_decision *decision, struct bytes key, struct dot dot);
/* Stop keeping recovery away from a decision whose outcome is unknown. */
void txn_decision_abandon(struct txn_decision *decision);
/* Rule 13. Return true if no replica can have collected the decision's tombstone since the use
 * began, so that Paxos cannot have chosen a second value. */
bool txn_decision_is_intact(const struct txn_decisions *decisions,
                            const struct txn_decision *decision);
/* Record the outcome: the proposed value if `committed`, else the empty set. */
void txn_decision_settle(struct txn_decision *decision, bool committed);
/* End the use. `resolved` means that W replicas know each committed intent to be gone; otherwise
 * the record is left to recovery. */
void txn_decision_end(struct txn_decisions *decisions, struct txn_decision *decision,
                      bool resolved);
