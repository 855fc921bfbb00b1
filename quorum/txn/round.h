/* quorum/txn/round.h - an operation of a replica on one key, and its quorum rounds.
 *
 * A round optionally sends a write to the other replicas, and then asks each what it holds of the
 * key. A response counts only if the write was applied, and a replica responds only when its record
 * is durable. So a response is an acknowledgement that shows the record, as in the model. Replicas
 * see ordinary writes and read requests, with all their fences.
 *
 * While a partition moves, every quorum is needed in both replica sets. A round starts again when
 * the epoch or a replica's store epoch changes, and fails when this vnode stops being ready. */
#pragma once

#include "base/list.h"
#include "base/map.h"
#include "base/stopwatch.h"
#include "base/timers.h"
#include "quorum/record/merge.h"
#include "quorum/txn/commit.h"

struct blobs;
struct fence;
struct txn_op;
struct vnode_layer;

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
    struct blobs *blobs;
    struct fence *fence;
    struct list all;
    struct map by_id;
};

/* The first member of the struct of each kind of operation. Masks have bit i set for replica i. */
struct txn_op {
    struct list link;
    struct txn_ops *ops;
    struct arena arena; /* Freed with the operation. */
    struct bytes key;
    uint16_t partition;
    uint64_t deadline_ns;
    void (*fail)(struct txn_op *op, enum outcome outcome); /* Must free the operation. */

    struct stopwatch stopwatch;

    uint64_t id; /* Changes with every round, so that late responses are ignored. */
    struct timer timer;
    txn_step *next;
    uint64_t sequence; /* The batch that holds our record as it was last loaded. */
    bool in_round;
    bool loading; /* Our record is being read from the disk. */
    bool restart; /* The responses so far are void. */
    bool rebuilt; /* This vnode was rebuilt, so the operation must fail. */

    enum txn_round round;
    struct message *write;
    int64_t wall_ms; /* The time that the read requests carried. */
    bool expires;    /* A version expires about now, so a majority must learn the time. */
    unsigned ticks;
    struct dot *dots; /* The dots that the read requests carry. */
    uint32_t dots_count;
    uint32_t sent, counted, failed;
    struct response *answers; /* By replica. */
};

/* Initialize an empty set of operations. The arguments must outlive it. */
void txn_ops_init(struct txn_ops *ops, struct vnode_layer *layer, struct blobs *blobs,
                  struct fence *fence);
/* Free all operations without a callback. */
void txn_ops_release(struct txn_ops *ops);
/* Return true if this node is a replica of `partition` and counts toward its quorums. */
bool txn_ops_is_ready(const struct txn_ops *ops, uint16_t partition);
/* Handle a read response or a refusal. Return false if it belongs to no operation. */
bool txn_ops_on_message(struct txn_ops *ops, uint16_t from, const struct message *message);
/* Handle the acknowledgement of write `id`. Return false if it belongs to no operation. */
bool txn_ops_on_ack(struct txn_ops *ops, uint16_t from, uint64_t id);
/* Handle a change in the reachability of `member`: what it was sent may be lost. */
void txn_ops_on_member(struct txn_ops *ops, uint16_t member);
/* Extend all deadlines by the length of a pause of this process. */
void txn_ops_on_resume(struct txn_ops *ops, uint64_t paused_ns);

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
/* Return OUTCOME_DONE if max(R, W) replicas are ready and have disk space for a write, which is
 * `small` if it adds no value. Otherwise return the outcome with which to refuse the write. */
enum outcome txn_op_admit(const struct txn_op *op, bool small);
/* Give `version` a new dot, and apply it to `object`, our record, replacing `count` dots. Return
 * the replicated write. The payload and the dots must live in the operation's arena. */
struct message *txn_op_issue(struct txn_op *op, const struct object *object, struct version version,
                             const struct dot *replaced, uint32_t count);
/* Return a read repair that carries the versions of `object` other than intents. */
struct message *txn_op_repair(struct txn_op *op, const struct object *object);
/* Send `write` to the other replicas without waiting for them. */
void txn_op_broadcast(struct txn_op *op, struct message *write);
/* Run a round with `write`, which may be NULL, and call `next` or `fail`, possibly before this
 * returns. `answers` stays valid until the next round. */
void txn_op_round(struct txn_op *op, enum txn_round round, struct message *write, txn_step *next);
/* Return true if W replicas durably held the versions of `object` in the last round. */
bool txn_op_is_stable(const struct txn_op *op, const struct object *object);
