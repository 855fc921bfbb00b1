/* quorum/txn/paxos.h - agrees on a decision: the set of intents that commit.
 *
 * Rules 11 and 12: single-decree Paxos (Lamport, Paxos Made Simple, 2001), whose acceptors are the
 * replicas of the decision's record (record/intent.h). A proposer is one of these replicas. It
 * writes its promise or proposal as an ordinary version, and a replica's vote counts if the replica
 * then holds that version and no higher one. The value is a list of intents, each as its dot, the
 * varint size of its key, and the key. */
#pragma once

#include "quorum/record/intent.h"
#include "quorum/txn/commit.h"

struct txn_ops;
struct txn_watches;

/* One intent of a decision. */
struct txn_chosen {
    struct bytes key;
    struct dot dot;
};

/* The intents of a decision, sorted. */
struct txn_chosen_set {
    struct txn_chosen *items;
    uint32_t count;
};

/* The result of a proposal. */
struct txn_paxos_result {
    enum outcome outcome;
    bool deleted;       /* OUTCOME_DONE: the decision has been deleted, and `value` is empty. */
    struct bytes value; /* OUTCOME_DONE: the chosen value. */
    uint32_t disk_us;   /* The wait for this node's disk. */
};

/* `on_done` is called once, possibly before the call that starts the operation returns. The result
 * is borrowed. */
struct txn_paxos_waiter {
    void (*on_done)(void *context, uint16_t member, uint64_t token,
                    const struct txn_paxos_result *result);
    void *context;
    uint16_t member;
    uint64_t token;
};

struct txn_proposal {
    struct decision_name name;
    struct bytes value; /* txn_paxos_propose only. It is copied. */
    uint64_t watch;     /* txn_paxos_propose only: on the record, from before the first intent. */
    uint64_t deadline_ns;
    struct txn_paxos_waiter waiter;
};

/* Propose a value with ballot 0, as its coordinator. The outcome is OUTCOME_DONE if the value is
 * chosen, and OUTCOME_UNCERTAIN if it may be. With any other outcome nothing was proposed. */
void txn_paxos_propose(struct txn_ops *ops, struct txn_watches *watches,
                       const struct txn_proposal *proposal);
/* Learn the chosen value, and choose the empty set if there is none. Concurrent calls for one
 * decision share the first one's proposer and deadline. The outcome is OUTCOME_DONE,
 * OUTCOME_NO_QUORUM or OUTCOME_UNREADABLE. */
void txn_paxos_learn(struct txn_ops *ops, struct txn_watches *watches,
                     const struct txn_proposal *proposal);
/* Rule 16: delete a decision whose intents W replicas know to be gone. If this node is not a ready
 * replica of the record, nothing happens, and recovery deletes the decision later. */
void txn_paxos_delete(struct txn_ops *ops, const struct decision_name *name);
/* Append an intent to the value of a decision. */
void txn_chosen_encode(const struct txn_chosen *chosen, struct buf *out);
/* Decode the value of a decision into a copy in `arena`. Return false if it is malformed. */
MUST_CHECK bool txn_chosen_set_decode(struct bytes value, struct arena *arena,
                                      struct txn_chosen_set *out);
/* Return true if the set names `intent`. */
bool txn_chosen_set_has(const struct txn_chosen_set *set, struct txn_chosen intent);
