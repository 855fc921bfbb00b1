/* quorum/txn/decision.h - the coordinator's side of a decision, from its name to its outcome.
 *
 *     PREPARING ---> PROPOSED ---> KNOWN, or UNKNOWN after a fault
 *
 * Rule 11: independent transactions that begin together share one decision, which names the intents
 * of all that were prepared. A transaction that fails, or that is much slower than the others, is
 * left out and is therefore aborted.
 *
 * Rule 16: a record is used again, with the next sequence number, once the intents of its last
 * decision are gone. A busy node therefore writes no tombstones for decisions. A record that stays
 * idle for a second is deleted. A new process takes new records. */
#pragma once

#include "base/list.h"
#include "quorum/env/pending.h"
#include "quorum/record/intent.h"
#include "quorum/txn/commit.h"

struct txn_calls;
struct txn_ops;
struct txn_watches;

enum { TXN_DECISION_SETS = 256 };

enum txn_decision_state {
    TXN_DECISION_IDLE,
    TXN_DECISION_PREPARING,
    TXN_DECISION_PROPOSED,
    TXN_DECISION_KNOWN,   /* The outcome is `value`. */
    TXN_DECISION_UNKNOWN, /* The proposal may have been chosen. Recovery finds out. */
};

struct txn_decision {
    struct txn_decisions *decisions;
    /* IDLE: deletes the record. PREPARING: ends the wait for slow transactions. PROPOSED: looks
     * at the progress of the agreement. */
    struct pending_request pending; /* Its id is that of `name`. */
    struct list link;               /* In the idle list of its partition. */
    struct decision_name name;
    uint16_t partition;
    enum txn_decision_state state;
    bool written;     /* Some use of the record has made a proposal. */
    bool agreeing;    /* PROPOSED: a proposal or a call is in flight. */
    bool abandoned;   /* The coordinator has lost its quorum, so others may recover this use. */
    bool unresolved;  /* W replicas may not know that some committed intent is gone. */
    uint64_t watch;   /* Rule 12: on the record, from before the first intent. */
    struct buf value; /* The intents that commit: paxos.h. */
    uint64_t began_ns, deadline_ns;
    uint64_t give_up_ns; /* A proposal without a live quorum is awaited until then. */
    uint64_t sequence;   /* The storage batch that was open when the decision began. */
    uint64_t size;       /* The bytes of the keys and values of its transactions. */
    uint32_t users;      /* The transactions that have joined and not left. */
    uint32_t preparing;  /* Those that have called neither txn_decision_wait nor _withdraw. */
    uint32_t disk_us;    /* How long the latest proposal waited for this node's disk. */
    struct list waiters; /* Those that are prepared. */
};

/* A prepared transaction. `on_decided` is called once, possibly before txn_decision_wait returns,
 * with OUTCOME_DONE, OUTCOME_UNCERTAIN, or the reason why nothing was proposed. `on_abandoned` may
 * come first: the outcome is overdue, and the client is to get OUTCOME_UNCERTAIN. */
struct txn_decision_waiter {
    struct list link;
    void (*on_decided)(struct txn_decision_waiter *waiter, enum outcome outcome);
    void (*on_abandoned)(struct txn_decision_waiter *waiter);
};

/* The records of one partition. */
struct txn_decision_pool {
    struct list idle;
    struct txn_decision *open; /* The decision that further transactions may join, or NULL. */
};

struct txn_decisions {
    struct env *env;
    struct txn_ops *ops;
    struct txn_watches *watches;
    struct txn_calls *calls;
    struct txn_decision_pool *pools; /* By partition. */
    /* By a hash of a replica set: the partition with the decisions of all partitions of that set.
     */
    uint16_t homes[TXN_DECISION_SETS];
    uint64_t shared_from_ns; /* No decision is shared before this time. */
};

/* Initialize an empty set. The arguments must outlive it. */
void txn_decisions_init(struct txn_decisions *decisions, struct txn_ops *ops,
                        struct txn_watches *watches, struct txn_calls *calls);
/* Free all memory, without a callback. Recovery deletes the records later. */
void txn_decisions_release(struct txn_decisions *decisions);
/* Return a partition that can hold a decision of this node, `preferred` if possible, or -1. */
int txn_decisions_partition(const struct txn_decisions *decisions, uint16_t preferred);
/* Return the decision `name` if this node is working on it or knows its outcome, else NULL. */
const struct txn_decision *txn_decision_find(const struct txn_decisions *decisions,
                                             const struct decision_name *name);
/* Return the decision for a transaction with `size` bytes of keys and values, on the replicas of
 * partition `preferred` if possible. Return NULL if no partition can hold it. The caller must call
 * txn_decision_wait or txn_decision_withdraw, and finally txn_decision_leave. */
struct txn_decision *txn_decision_join(struct txn_decisions *decisions, uint16_t preferred,
                                       uint64_t size, uint64_t deadline_ns);
/* Postpone the deadline of a decision that has only one transaction, which is being prepared. */
void txn_decision_extend(struct txn_decision *decision, uint64_t deadline_ns);
/* Add an intent of a prepared transaction, unless the transaction has been left out. */
void txn_decision_add(struct txn_decision *decision, struct bytes key, struct dot dot);
/* Wait for the outcome, directly after txn_decision_add. A transaction that has been left out gets
 * OUTCOME_CONFLICT. The waiter must stay at its address. */
void txn_decision_wait(struct txn_decision *decision, struct txn_decision_waiter *waiter);
/* Report that a transaction has failed, so that the others do not wait for it. */
void txn_decision_withdraw(struct txn_decision *decision);
/* End a transaction's use of the decision. `resolved` means that W replicas know each of its
 * committed intents to be gone; otherwise the record is left to recovery. */
void txn_decision_leave(struct txn_decision *decision, bool resolved);
