/* txn/scheduler/job.h - transactions that are routed, queued and retried as one unit.
 *
 * A job usually holds one program. Pipelined requests of one connection are appended to
 * the same job, which keeps them in order wherever the job runs. The job owns copies of its
 * programs and keys, and holds the results of its latest execution.
 *
 * A forwarded job that may write has an id (rule 17 of model/txn_model.py). Its *receipt* holds the
 * results of its programs, each as
 *
 *     outcome u8 | replayed u8 | is alone u8 | partition u16 | size varint | output
 *     | publication varint | the one that it follows, or 0, varint
 *
 * The receipt of a repeat is empty, because only its own node could ask for it. */
#pragma once

#include "base/arena.h"
#include "base/budget.h"
#include "base/callback.h"
#include "base/list.h"
#include "quorum/forward/forward.h"
#include "quorum/record/attempt.h"

struct txn_batch;

struct txn_key {
    struct bytes key;
    uint64_t hash; /* hash_xxh3 of the key, which is the same on every node. */
};

struct txn_program {
    struct bytes code;
    struct txn_token token;
    struct splices splices; /* Of `code`. */
    struct bytes *keys;     /* Those that it has declared. Known only at the origin. */
    uint32_t keys_count;
    uint32_t job_keys_count; /* How many keys the job had when this was its last program. */
    struct callback waiter;  /* Empty in a job from a peer. */
    struct cutoff *cutoff;   /* txn_request.cutoff. NULL in a job from a peer. */
    bool reports_batch;      /* txn_request.reports_batch, until the waiter has been told. */
    bool has_script;         /* txn_request.has_script. Known only at the origin. */
    bool has_moved;          /* The waiter has its result, or gets it from another job. */

    /* The result of the latest execution. */
    enum outcome outcome;
    bool replayed, wrote, is_alone;
    uint64_t publication, previous; /* Its id or 0, and the one before it in its attempt or 0. */
    uint16_t partition;
    size_t output_start, output_size; /* A range of the job's output. */
};

enum txn_job_state {
    TXN_JOB_HELD,            /* Behind an earlier job of its stream. */
    TXN_JOB_INCOMING,        /* To be routed in the next turn of the scheduler. */
    TXN_JOB_QUEUED,          /* In a batch, outside an attempt. */
    TXN_JOB_RUNNING,         /* In an attempt. */
    TXN_JOB_FORWARDED,       /* Sent to another node. */
    TXN_JOB_SUSPENDED,       /* Waits for slow or suspect replicas, or has failed in doubt. */
    TXN_JOB_AWAITING_MEMORY, /* Was refused memory, and waits for the end of a large job. */
};

/* Where a job may run. */
enum txn_job_route {
    TXN_ROUTE_ANY,  /* At any node. */
    TXN_ROUTE_HERE, /* At this node, which is that of its client. */
    TXN_ROUTE_BACK, /* At the node of its client, so this node declines it. */
    /* Here, under its id, because a peer may have committed it or may still do so. */
    TXN_ROUTE_REPEAT,
    /* Like a repeat, but no program runs, because a long script may have stopped the peer. */
    TXN_ROUTE_INQUIRY,
};

/* What the voters have said about the id of a job. */
enum txn_job_refusal {
    TXN_JOB_NOT_REFUSED,
    TXN_JOB_REFUSED,   /* The attempt must not commit this id. */
    TXN_JOB_COMMITTED, /* The job has committed before, and now holds the results of that commit. */
};

struct txn_job {
    struct arena arena;
    struct txn_program *programs;
    struct txn_key *keys; /* The declared keys, and contended keys that an execution has used. */
    uint32_t programs_count, programs_capacity, keys_count, keys_capacity;
    size_t size;             /* Bytes of the programs, tokens and declared keys. */
    uint64_t long_keys_size; /* What `keys` have beyond the size of a short key. */
    struct buf output;
    struct buf follows; /* The ids that a publication without `previous` follows. */
    /* The keys that the next attempt loads together with `keys`: those that made an attempt fail,
     * and undeclared ones that it has read. executor.c has the encoding. */
    struct buf likely_keys;
    struct budget_claim claim; /* The job, and what its execution holds. See txn_job_claim. */
    uint64_t
        load_size; /* Its share in bytes of the last view that declared keys overfilled, or 0. */
    uint64_t output_max; /* txn_request.output_max. Known only at the origin. */
    uint32_t timeout_ms;
    int64_t started_ms; /* Unix ms. The older job wins when reservations overlap. */
    /* No program runs after the deadline, which can be extended up to the cut-off. No commit is
     * proposed after the cut-off, which only moves earlier (guarantee 16). */
    uint64_t deadline_ns, cutoff_ns;
    /* The earliest cut-off of the clients that have left, or UINT64_MAX. See txn_job_on_cutoff. */
    uint64_t client_cutoff_ns;
    /* A job stays in the table after its deadline, because later events can still cut it off. */
    struct pending_request pending;
    uint64_t suspects_until_ns; /* The job may be suspended until this time. */
    bool read_only, has_script;
    bool tries_once;    /* txn_request.tries_once. See txn_job_tries_once. */
    bool skips_missing; /* A program that lacks a quorum fails, and the later ones run. */
    bool runs_long;     /* A script has run for LONG_SCRIPT_MS, here or at a peer. */
    enum txn_job_route route;
    struct bytes id;              /* As key_of_job makes it. Empty if the job has none. */
    struct attempt_job times;     /* With `id`. */
    enum txn_job_refusal refusal; /* In the latest attempt that had refusals. */

    uint64_t batch; /* txn_result.batch. */
    struct forward_origin origin;
    uint8_t hops; /* How often the job has been forwarded. */

    /* The remaining fields belong to the scheduler. */
    enum txn_job_state state;       /* Only txn_job_move changes it. */
    uint64_t received_ns;           /* When this node received the job. */
    struct stopwatch stopwatch;     /* Since that time. */
    struct list link;               /* In the list that corresponds to `state`. */
    struct list all;                /* In the list of all jobs. */
    uint64_t stream;                /* txn_request.stream. */
    struct txn_job *next_in_stream; /* It is submitted when this job has finished. */
    bool sealed;         /* The job has run or was forwarded, and takes no more programs. */
    bool is_retried;     /* txn_job_on_retry has been called. */
    bool runs_first;     /* The job reads stamps, so it must precede the writes of a batch. */
    uint8_t requeues;    /* How often the job left a batch because of an undeclared key. */
    uint64_t allowed_ns; /* The time that loads and undeclared keys have added to the deadline. */
    uint64_t worked_until_ns; /* By the clock, when one of its programs last ended or yielded. */
    uint8_t slow_conflicts;   /* The slow attempts whose time it has got back. */
    bool has_fixed_deadline;  /* Only waiting for others adds time: see txn_view_fix_deadline. */
    bool has_large_claim;     /* The job has had a large claim, or has waited for memory. */
    bool has_awaited_memory;  /* The job has had its turn after such a wait. */
    /* With `tries_once`, at the origin: the timer that ends the wait of the caller, and the time by
     * which it does. */
    struct timer patience;
    uint64_t reply_by_ns;
    struct forward forward; /* Valid in state TXN_JOB_FORWARDED. */
    uint64_t forwarded_ns;
    struct txn_batch *running_in; /* Valid in state TXN_JOB_RUNNING. */
    struct list open;             /* In the list of the jobs to which this node has given an id. */
};

/* Create a job without programs or keys. The caller frees it with txn_job_free. */
struct txn_job *txn_job_new(void);
/* Free a job that is in no list and in no table. */
void txn_job_free(struct txn_job *job);
/* Append a copy of the request's program, of the keys that the job lacks, and of its token's keys.
 */
void txn_job_append(struct txn_job *job, const struct txn_request *request, struct callback waiter);
/* If a finished job of this node has a script, move the programs without one that have failed to a
 * new job, and return it. Return NULL if there is none. A program stays if it or a later one may
 * have taken effect, because it could not run again in its place. */
struct txn_job *txn_job_split(struct txn_job *job);
/* Move the later half of the programs to a new job, which the caller owns. Each half keeps only its
 * own keys. `job` is of this node, has several programs, and is neither running nor in doubt.
 * Return NULL, and change nothing, if the new job gets no memory. */
struct txn_job *txn_job_halve(struct txn_job *job);
/* Add a copy of `key` to the job's keys. */
void txn_job_add_key(struct txn_job *job, struct bytes key);
/* Return true if the job is large (txn_is_bulk), by its programs and declared keys. */
bool txn_job_is_bulk(const struct txn_job *job);
/* Keep the job at the node of its client from now on, or have it returned there. */
void txn_job_pin(struct txn_job *job);
/* Return true if the route is TXN_ROUTE_REPEAT or TXN_ROUTE_INQUIRY. */
bool txn_job_is_in_doubt(const struct txn_job *job);
/* Return true if the job must end instead of waiting or being tried again. A job that is in doubt
 * goes on, because its caller could not act on a failure. */
bool txn_job_tries_once(const struct txn_job *job);
/* Record that no peer can commit the job any more. At the job's origin, this ends the doubt and
 * gives up the id. */
void txn_job_settle(struct txn_job *job);
/* Return true if a program has written in the latest execution. */
bool txn_job_has_written(const struct txn_job *job);
/* Return the receipt of the latest execution, allocated from `arena`. */
struct bytes txn_job_receipt(const struct txn_job *job, struct arena *arena);
/* Set the results to copies of those in `receipt`, or to OUTCOME_UNCERTAIN if it is empty or
 * malformed. */
void txn_job_take_receipt(struct txn_job *job, struct bytes receipt);
/* Move the deadline of a job that the scheduler has admitted, even if it has passed. The cut-off
 * and the deadline of a shutdown limit it. */
void txn_job_set_deadline(struct txn_job *job, struct env *env, uint64_t deadline_ns);
/* Add `ns` to the deadline for the job's own keys, or for an attempt of its own that was lost. Do
 * nothing if the deadline is fixed. */
void txn_job_allow(struct txn_job *job, struct env *env, uint64_t ns);
/* Leave an admitted job at most txn-max-time-ms from now, and let txn_job_allow add nothing more.
 * Further calls have no effect. */
void txn_job_fix_deadline(struct txn_job *job, struct env *env);
/* Keep an admitted job from being applied after `at_ns`. Do nothing if the job only reads. */
void txn_job_cut_off(struct txn_job *job, struct env *env, uint64_t at_ns);
/* Take over the cut-off of a client that has a program in an admitted job. A client that has only
 * half-closed its connection waits for its replies, however long they take. The first attempt of a
 * job that only reads is therefore not cut off while its client may want them. */
void txn_job_on_cutoff(struct txn_job *job, struct env *env, const struct cutoff *cutoff);
/* Record that an attempt of an admitted job has failed at this node. The
 * cut-off of its client applies to all further attempts. */
void txn_job_on_retry(struct txn_job *job, struct env *env);
/* Charge the time up to `now_ns` to what the job waits for in its current state. */
void txn_job_charge(struct txn_job *job, uint64_t now_ns);
/* Call txn_job_charge, and change the state. A job that leaves an attempt for another state has no
 * valid output, and gives up the memory of its execution. */
void txn_job_move(struct txn_job *job, enum txn_job_state state, uint64_t now_ns);
/* Resize the job's claim to cover its programs, its keys, its output, and `more` bytes or the
 * copies of its long keys. Return OUTCOME_DONE, OUTCOME_NO_MEMORY or OUTCOME_MEMORY_LIMIT. */
MUST_CHECK enum outcome txn_job_claim(struct txn_job *job, uint64_t more);
/* Return the bytes that a request adds to the size of a new job. */
size_t txn_request_size(const struct txn_request *request);
/* Set the result of every program to `outcome`, which is not OUTCOME_DONE. */
void txn_job_fail(struct txn_job *job, enum outcome outcome, uint16_t partition);
/* Return the result of program `index`. The output is borrowed from the job. */
struct txn_result txn_job_result(const struct txn_job *job, uint32_t index);
/* Return the message that forwards a job, without the fields that depend on the time. The body
 * borrows from the job and from `arena`. */
struct message_txn_forward txn_job_to_message(const struct txn_job *job, struct arena *arena);
/* Return a new job with copies of the programs and keys of a message. */
struct txn_job *txn_job_from_message(const struct message_txn_forward *body);
/* Set the results in `body` to those of the job. They borrow from the job and from `arena`. */
void txn_job_put_results(const struct txn_job *job, struct arena *arena,
                         struct message_txn_result *body);
/* Store copies of the results of a forwarded job. Return false if their number is wrong. */
MUST_CHECK bool txn_job_take_results(struct txn_job *job, const struct message_txn_result *body);
