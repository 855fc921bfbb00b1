/* txn/commit/commit.h - commits a set of reads and writes atomically.
 *
 * With read.h, this is the interface of the commit protocol. It works on any node, for keys of any
 * partitions. A caller reads records with txn_read, computes, and passes what it read and what it
 * wants to write to txn_commit. The protocol never waits for an undecided rival and never retries:
 * both are left to the caller. docs/internals/transactions.md describes the protocol, and the rule
 * numbers in this folder are those of model/txn_model.py.
 *
 * Sources: Lamport, Fast Paxos (Distributed Computing, 2006), and Zhang et al., TAPIR (SOSP 2015),
 * for the unanimous vote; Burke, Cheng and Lloyd, Gryff (NSDI 2020), for ranks. */
#pragma once

#include "quorum/record/attempt.h"
#include "quorum/record/outcome.h"
#include "txn/commit/record.h"

struct txn_protocol;
struct txn_uploads;

/* A commit that is in its second round may outlast its deadline by this much. */
enum { TXN_DECIDE_OVERTIME_MS = 5000 };

/* How a key takes part in a commit (rules 7 and 8 of model/collection_model.py). */
enum txn_role {
    TXN_ROLE_ORDINARY,
    TXN_ROLE_GUARD, /* An ordinary key that has its quorum of votes before any direct write. */
    /* A blind write of a page, without a vote. It is on W replicas before the commit, and can take
     * effect even if the commit fails. No other transaction may be able to use the key. */
    TXN_ROLE_DIRECT,
};

/* One key of a transaction. A key may occur only once in a transaction.
 *
 * A job (rule 17) is a blind write of its key_of_job, whose value is the reply. */
struct txn_access {
    struct txn_record read; /* As txn_read returned it. The value is not used. */
    /* The key was not read, so only `read.key` and `read.siblings` are used. Needs `writes`. */
    bool blind;
    bool writes;
    bool has_expired_fields; /* The value that was read is a hash that still stores such fields. */
    enum txn_role role;
    int64_t stale_ms;     /* Unix ms; 0: never. From this time on, what was read no longer holds. */
    uint32_t stored_size; /* For pacing: the size of the value that the voters load, if known. */
    struct txn_write write; /* If `writes`. */
    struct attempt_job job;
};

/* The keys of a transaction, which their owner can keep in a smaller form than an array. */
struct txn_accesses {
    /* Return access `index`, which is the same each time. It is valid until the next call. */
    const struct txn_access *(*at)(void *context, uint32_t index);
    void *context;
    uint32_t count;
};

struct txn_refusal {
    bool is_refused;
    /* The job has committed before, with the reply `receipt`. Otherwise it was sent too long ago,
     * or the voter has no room for its receipt. */
    bool has_receipt;
    struct bytes receipt;
};

/* The result of txn_commit. It is borrowed for the duration of the callback. */
struct txn_commit_result {
    enum outcome outcome;
    /* OUTCOME_CONFLICT: the indexes of the accesses that were stale or locked. The next attempt
     * must read these keys with txn_read_latest, even if it only writes them. The list is not
     * exhaustive, and is empty if the attempt failed because a replica or an epoch changed. */
    const uint32_t *stale;
    uint32_t stale_count;
    /* Any certain failure: NULL, or for each access whether a voter has refused it as a job. */
    const struct txn_refusal *refusals;
    /* OUTCOME_DONE: the recent publications of the keys that were written. */
    const uint64_t *follows;
    uint32_t follows_count;
    uint16_t blocker;   /* The coordinator of a lock that was met, or QUORUM_MEMBER_NONE. */
    uint16_t partition; /* Any failure: the partition that caused it. */
    /* OUTCOME_BLOCKED: the partition without a quorum that keeps another attempt undecided. */
    uint16_t blocking_partition;
    uint32_t disk_us; /* How long the commit waited for this node's own disk. */
};

/* `on_done` is called exactly once, possibly before txn_commit returns. */
struct txn_commit_waiter {
    void (*on_done)(void *context, uint64_t token, const struct txn_commit_result *result);
    void *context;
    uint64_t token;
    /* 0, or a Unix ms that may be in the future, and at which the transaction takes effect. Every
     * `stale_ms` is later. The commit waits for this time between its rounds (rule 18). */
    int64_t time_ms;
    uint64_t publication; /* The id of the last publication of the transaction, or 0. */
    /* If the voters apply the commit in slices, `on_done` is called only when they have. */
    bool awaits_applied;
    /* Optional: return false if it has become too late to apply the writes. The outcome is then
     * OUTCOME_CONFLICT. It must not call the protocol. */
    bool (*may_propose)(void *context);
    uint64_t parent; /* 0, or a request that gets pending_on_transit when the attempt does. */
    /* Borrowed until the callback; NULL: no value is uploaded. After a conflict, the set may hold
     * uploads. The caller passes it to the next attempt, or ends them (uploads.h). */
    struct txn_uploads *uploads;
};

/* Apply all writes atomically if all records that were read are still current. A set without
 * writes is validated, and an empty set commits at once. The accesses, with their keys, values
 * and siblings, are borrowed until the callback. After OUTCOME_DONE, txn_read on this node normally
 * returns the new records.
 *
 * The deadline ends the voting, unless a bulk commit is still making progress. A second round is
 * awaited for as long as some partition has a quorum, up to TXN_DECIDE_OVERTIME_MS longer, and the
 * outcome is then OUTCOME_UNCERTAIN. A pause of this process extends both limits. */
void txn_commit(struct txn_protocol *protocol, struct txn_accesses accesses, uint64_t deadline_ns,
                struct txn_commit_waiter waiter);
/* Return the `count` accesses of an array, which they borrow. */
struct txn_accesses txn_accesses_of(struct txn_access *array, uint32_t count);
/* Return the bytes that a commit and this node's voter hold for `keys_count` keys, of which
 * `written_count` are written, besides their names and values. */
uint64_t txn_commit_memory(uint32_t keys_count, uint32_t written_count);
/* Free the commits in flight, without a callback. */
void txn_commit_release(struct txn_protocol *protocol);
