/* txn/scheduler/batch.h - groups the jobs that wait for the same keys, and retries until they
 * commit.
 *
 * The jobs of a batch run in arrival order and commit as one transaction, so a hot key costs one
 * durable round per batch instead of per job. A batch keeps its place in the queue across
 * conflicts. After each conflict it gives up the jobs whose keys are busy at another node. A batch
 * that is slow, or has conflicted twice, also reserves all its keys and backs off. The time for
 * which a job waits for a large transaction, or for the locks of a commit that is making progress,
 * does not count toward its deadline.
 *
 *     queued -> ready -> attempt -> finished
 *                 ^         |
 *                 +- backoff, or another node's reservation */
#pragma once

#include "txn/scheduler/queue.h"

struct env;
struct txn_protocol;
struct txn_reservations;
struct txn_routes;

/* A job that is passed to a hook is in no list. The hooks must not call this module. */
struct txn_batch_hooks {
    /* The job's results are final. `contended` is true if other jobs used or awaited its batch. */
    void (*on_finish)(void *context, struct txn_job *job, bool contended);
    /* The job has had no effect, and must be routed again. */
    void (*on_evict)(void *context, struct txn_job *job);
    /* A script of `job`, which stays in its batch, has begun to run long. */
    void (*on_long)(void *context, struct txn_job *job);
    /* One program of `job` may be why its attempts fail. Return true if the job, which stays in its
     * batch, has given its later programs to another job. */
    bool (*divide)(void *context, struct txn_job *job);
    /* txn_batches_run_next has work to do. */
    void (*wake)(void *context);
    void *context;
};

struct txn_batches {
    struct env *env;
    struct txn_protocol *protocol;
    struct txn_routes *routes;
    struct txn_reservations *reservations;
    struct txn_batch_hooks hooks;
    struct txn_queue queue;
    struct list all;             /* Oldest first. */
    struct list ready;           /* Batches that can make progress. */
    struct list yielded;         /* Batches that wait for a later turn of the event loop. */
    struct list blocked;         /* Batches that wait for another node's reservation to end. */
    struct list awaiting_others; /* Batches whose program waits for the end of another one. */
    struct timer extension; /* Gives time back to the jobs that wait for a large transaction. */
    uint64_t extended_ns;   /* When that timer was set. */
};

/* Initialize the module. The caller has set the fields from `env` to `hooks`. */
void txn_batches_init(struct txn_batches *batches);
/* Free all batches, without calling a hook. Their jobs are unlinked and remain the caller's. */
void txn_batches_release(struct txn_batches *batches);
/* Return true if a batch uses a key of `job`, which is in none itself. */
bool txn_batches_use_key_of(const struct txn_batches *batches, const struct txn_job *job);
/* Add a job to a batch. While the job is TXN_JOB_QUEUED, the caller may unlink it again. */
void txn_batches_add(struct txn_batches *batches, struct txn_job *job);
/* Begin a turn of the event loop: a few of the batches that have yielded become ready. */
void txn_batches_begin_turn(struct txn_batches *batches);
/* Advance the batch that has been ready for the longest time. Return false if none is ready.
 * The turn ends at `end_ns`, by txn_clock_ns. `*yields` is incremented if the batch has used up its
 * share of the turn. */
bool txn_batches_run_next(struct txn_batches *batches, uint64_t end_ns, unsigned *yields);
/* Return true if a batch is ready or has yielded. */
bool txn_batches_have_work(const struct txn_batches *batches);
/* Make the batches that wait for a reservation check it again. */
void txn_batches_unblock(struct txn_batches *batches);
/* The attempt in which `job` runs waits for something that is making progress. Tell the peers that
 * have forwarded its jobs to keep waiting. If it waits for a lock, its jobs and those behind them
 * get that time back. The terms of the jobs do not change. */
void txn_batches_on_transit(struct txn_batches *batches, const struct txn_job *job,
                            enum transit_cause cause);
