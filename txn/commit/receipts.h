/* txn/commit/receipts.h - the replies of the forwarded jobs that have committed.
 *
 * Rule 17 of model/txn_model.py. The node at which a job began runs it again if its peer is lost.
 * A voter of the job's home partition therefore keeps the reply for as long as that node may ask,
 * and afterwards refuses the job for good (Lee et al., Implementing Linearizability at Large Scale
 * and Low Latency, SOSP 2015). A job is named by a key (key_of_job), which is locked like any
 * other. */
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
    struct map origins;  /* By member. */
    uint64_t *since_hlc; /* By partition: a job that was sent earlier may have been forgotten. */
    uint64_t count;
    uint64_t size; /* Of their claims. */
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

/* Learn the floor of the job's origin, and return true if the job may still commit. Otherwise set
 * `*reply` to its receipt, which is borrowed until the next call, or to NULL if the job is too old
 * or there is no room for its receipt. */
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
