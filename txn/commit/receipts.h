/* txn/commit/receipts.h - the replies of the forwarded jobs that have committed.
 *
 * Suppose that n4 forwards an INCR to n1, and that n1 commits it and dies before it answers. n4,
 * the job's origin, cannot know that, and sends the job to n2. The key must not be incremented
 * twice.
 *
 * Each forwarded job that may write therefore has a key of its own (key_of_job), which its attempt
 * locks like any other. The partition of that key is the job's *home*. After a commit, the voters
 * of the home partition keep the job's reply as a *receipt*. They say no to the attempt of n2 and
 * send it the receipt, from which n4 gets its reply.
 *
 * A receipt is dropped when the origin no longer waits for the job. A voter knows that from the
 * job's end time, or from the origin's *floor*: every job tells the voters the stamp below which
 * its origin waits for no job. A job that is past its end or below the floor is refused for good.
 *
 * model/txn_model.py specifies receipts (rule 17). The design is that of Lee et al., Implementing
 * Linearizability at Large Scale and Low Latency, SOSP 2015. */
#pragma once

#include "base/map.h"
#include "quorum/record/attempt.h"
#include "txn/commit/log.h"

struct vnodes;

/* The first byte of each slot of the log. */
enum txn_log_kind { TXN_LOG_ENTRY = 1, TXN_LOG_PART, TXN_LOG_RECEIPT, TXN_LOG_VALUE };

struct txn_receipts {
    struct env *env;
    struct txn_log *log;
    struct map by_key;
    struct map origins; /* By member. */
    /* By partition: the hybrid clock when this node started or copied it. A job that was sent
     * earlier may have lost its receipt, and is refused. */
    uint64_t *since_hlc;
    uint64_t count;
    uint64_t size; /* The bytes of memory that the receipts have claimed. */
    struct timer timer;
};

/* Initialize an empty set, which observes `vnodes` from now on. `log` must outlive it. */
void txn_receipts_init(struct txn_receipts *receipts, struct vnodes *vnodes, struct txn_log *log);
/* Free all memory. */
void txn_receipts_release(struct txn_receipts *receipts);
/* Drop all receipts. */
void txn_receipts_clear(struct txn_receipts *receipts);
/* Record that the node begins to serve. The floors that an earlier process knew are lost. */
void txn_receipts_serve(struct txn_receipts *receipts);

/* Check a job for a vote, and record the floor of its origin. Return true if the job may still
 * commit. Otherwise set `*reply` to its receipt, which is borrowed until the next call, or to NULL
 * if the job is too old or there is no room for its receipt. */
bool txn_receipts_admit(struct txn_receipts *receipts, const struct attempt_item *job,
                        const struct bytes **reply);
/* Keep and log a copy of the reply of a job that has committed. */
void txn_receipts_add(struct txn_receipts *receipts, const struct attempt_item *job);

/* Append the receipts of the jobs whose home is `partition`, each after its size as a varint. */
void txn_receipts_hand_over(const struct txn_receipts *receipts, uint16_t partition,
                            struct buf *out);
/* Add a receipt that was handed over, or that was read from the log if `logged_size` is not 0. `in`
 * is positioned after its kind. Return false if it is malformed. */
MUST_CHECK bool txn_receipts_take(struct txn_receipts *receipts, struct reader *in,
                                  size_t logged_size);
