/* txn/scheduler/scheduler.h - takes a transaction from its start to its result.
 *
 * The scheduler admits a request, turns it into a job, and either adds the job to a local batch
 * (batch.h) or forwards it to another node (route.h). Conflicts are retried, so a caller sees
 * one only with txn_request.tries_once. docs/internals/scheduling.md describes the design.
 *
 * A job is applied at most once. A peer that is sent a job has it for a fixed term, and then
 * returns it. If the peer is lost or its commit is uncertain, the node of the client repeats the
 * job under its id, and so either commits it or gets its receipt (rule 17 of model/txn_model.py).
 *
 * Events only record their work, and a timer that is due at once performs it. All requests of one
 * turn of the event loop can thus share a batch, and no callback re-enters the scheduler. */
#pragma once

#include "txn/commit/range_watch.h"
#include "txn/scheduler/batch.h"
#include "txn/scheduler/reservation.h"
#include "txn/scheduler/route.h"
#include "txn/scheduler/write_choice.h"

struct coordinator;

struct txn_scheduler {
    struct env *env;
    struct coordinator *coordinator;
    struct txn_protocol *protocol;
    struct txn_routes routes;
    struct txn_reservations reservations;
    struct txn_batches batches;
    struct txn_write_choice write_choice;

    struct list jobs;            /* All jobs, oldest first. */
    struct list incoming;        /* Jobs to be routed. */
    struct list awaiting_memory; /* The jobs in that state, in the order of their turns. */
    struct list open;            /* The jobs to which this node has given an id, oldest first. */
    struct map streams;          /* The last job of each stream and key. */
    size_t programs_count;       /* Of all jobs. */
    struct timer turn;
    bool in_turn;
};

/* Initialize the scheduler, which must stay at its address. */
void txn_scheduler_init(struct txn_scheduler *scheduler, struct vnodes *vnodes,
                        struct coordinator *coordinator, struct txn_protocol *protocol);
/* Free all memory. Jobs are dropped without a callback, and the protocol must call no waiter
 * afterwards. */
void txn_scheduler_release(struct txn_scheduler *scheduler);
/* Start a transaction: see keyspace_query. A request that is refused, because it is too large or
 * too much is in flight, gets its result before this function returns. */
void txn_scheduler_start(struct txn_scheduler *scheduler, const struct txn_request *request,
                         struct callback waiter);
/* Start an operation on one key. A write of a reserved key is delayed for a bounded time. */
void txn_scheduler_start_op(struct txn_scheduler *scheduler, const struct op *op,
                            struct callback waiter);
/* Take the range lock of a flush once the transactions that have reserved its keys have ended, or
 * release it. `waiter` gets a struct range_result, possibly before this function returns. */
void txn_scheduler_lock_range(struct txn_scheduler *scheduler, const struct range_lock_query *query,
                              struct callback waiter);
/* Handle MESSAGE_TXN_FORWARD, MESSAGE_TXN_RESULT or MESSAGE_TXN_RESERVE. */
void txn_scheduler_on_message(struct txn_scheduler *scheduler, uint16_t from,
                              const struct message *message);
/* Apply a change of `cutoff` to the job that has its transaction, if there still is one. */
void txn_scheduler_on_cutoff(struct txn_scheduler *scheduler, const struct cutoff *cutoff);
/* React to a change in the reachability of a member. `reconnected` means a new connection. */
void txn_scheduler_on_member(struct txn_scheduler *scheduler, uint16_t member, bool reconnected);
/* Return true if no job or delayed write is in flight. */
bool txn_scheduler_is_idle(const struct txn_scheduler *scheduler);
/* See keyspace_oldest_transaction_ns. */
uint64_t txn_scheduler_oldest_ns(const struct txn_scheduler *scheduler);
