/* quorum/txn/op.h - an operation of a replica on one key: one step of a transaction.
 *
 * An operation loads our record, issues writes and runs quorum rounds (round/round.h). Replicas see
 * ordinary writes and read requests, with all their fences. This module adds what is particular to
 * transactions: the quorum of each step, and that the responses are merged into our record. */
#pragma once

#include "quorum/round/round.h"
#include "quorum/txn/commit.h"

struct txn_op;

enum txn_round {
    TXN_ROUND_READ,       /* R responses, merged into our record. */
    TXN_ROUND_INTENT,     /* max(R, W) responses, merged. */
    TXN_ROUND_WRITE_BACK, /* W responses, merged. */
    TXN_ROUND_VOTE,       /* max(R, W) responses, which are not merged. */
    TXN_ROUND_ACKS,       /* W plain acknowledgements. */
};

/* The next step of an operation. `object` is our record, borrowed until the record changes. */
typedef void txn_step(struct txn_op *op, const struct object *object);

/* All operations in flight on this replica. */
struct txn_ops {
    struct env *env;
    struct vnode_layer *layer;
    struct rounds *rounds;
    size_t count;
    struct map
        learners; /* The operations of txn_paxos_learn, by the hash of the decision's name. */
};

/* The first member of the struct of each kind of operation. */
struct txn_op {
    struct round round; /* Also holds the deadline, and the responses of the last round. */
    struct txn_ops *ops;
    struct arena arena; /* Freed with the operation. */
    struct bytes key;
    uint16_t partition;
    void (*fail)(struct txn_op *op, enum outcome outcome); /* Must free the operation. */
    bool defers; /* Nobody waits for the writes of the operation, so they start no sync. */

    txn_step *next;
    uint64_t sequence; /* The batch that holds our record as it was last loaded. */
    bool loading;      /* Our record is being read from the disk. */
    bool discarded;    /* Our copy of the partition was discarded, so the operation must fail. */

    bool has_sent; /* Responses to the id may still arrive, so the next round needs a new one. */
    bool in_round; /* The round below has been requested, and `next` has not been called. */
    enum txn_round kind;
    struct message *write;
    struct message *short_form; /* See struct round_write. Only TXN_ROUND_ACKS uses it. */
    int64_t wall_ms;            /* The time at which the round began. */
};

/* Initialize an empty set of operations. `rounds` must outlive it. */
void txn_ops_init(struct txn_ops *ops, struct rounds *rounds);
/* Free all operations without a callback. */
void txn_ops_release(struct txn_ops *ops);

/* Return a zeroed struct of `size` bytes that begins with an operation on a copy of `key`. */
void *txn_op_new(struct txn_ops *ops, size_t size, struct bytes key, uint64_t deadline_ns,
                 void (*fail)(struct txn_op *op, enum outcome outcome));
/* Free an operation. */
void txn_op_free(struct txn_op *op);
/* Charge the time since the last call to what the operation is waiting for. Return the microseconds
 * for which it has waited for this node's disk in all. */
uint32_t txn_op_charge_wait(struct txn_op *op);
/* Load our record, and call `next` or `fail`, possibly before this returns. */
void txn_op_load(struct txn_op *op, txn_step *next);
/* As txn_op_load, after `delay_ns`. */
void txn_op_load_later(struct txn_op *op, uint64_t delay_ns, txn_step *next);
/* Return OUTCOME_DONE if max(R, W) replicas are ready and have disk space for a write, and this
 * replica is one of them. `has_value` is false for a delete and for a decision. Otherwise return
 * the outcome with which to refuse the write. */
enum outcome txn_op_admit(const struct txn_op *op, bool has_value);
/* Give `version` a new dot, and apply it to `object`, our record, replacing `count` dots. Return
 * the replicated write. The payload and the dots must live in the operation's arena. */
struct message *txn_op_issue(struct txn_op *op, const struct object *object, struct version version,
                             const struct dot *replaced, uint32_t count);
/* Run a round with `write`, which may be NULL, and call `next` or `fail`, possibly before this
 * returns. */
void txn_op_round(struct txn_op *op, enum txn_round round, struct message *write, txn_step *next);
/* Return true if W replicas durably held the versions of `object` in the last round. */
bool txn_op_is_stable(const struct txn_op *op, const struct object *object);
