/* quorum/txn/commit.h - reads records, and commits a set of reads and writes atomically.
 *
 * This is the interface of the commit protocol. It works on any node, for keys of any partitions.
 * A caller reads records with txn_read, computes, and passes what it read and what it wants to
 * write to txn_commit. The protocol never waits for a rival transaction and never retries: both
 * are left to the caller. docs/internals/transactions.md describes the protocol, and the rule
 * numbers in this folder are those of model/txn_model.py.
 *
 * Rule 23: a transaction may follow a *predecessor*, which is a commit of this node that is
 * prepared. It then reads the predecessor's writes and prepares its own while the predecessor is
 * being decided. It commits only if the predecessor does. All its reads and its commit must name
 * that predecessor.
 *
 * Sources: Peng and Dabek, Percolator (OSDI 2010), for write intents; Burke, Cheng and Lloyd, Gryff
 * (NSDI 2020), for ranks; Gray and Lamport, Consensus on Transaction Commit (TODS 2006). */
#pragma once

#include "quorum/record/outcome.h"
#include "quorum/txn/record.h"

struct txn_protocol;

/* A commit that has proposed its decision may outlast its deadline by this much. */
enum { TXN_DECIDE_OVERTIME_MS = 5000 };
/* A commit that writes or replaces more bytes is a bulk commit, which is paced. */
enum { TXN_BULK_SIZE = 256 * 1024 };
/* The decision of a commit is one record, which has each written key and this many more bytes. */
enum { TXN_DECISION_ENTRY_SIZE = 16 };

/* How a key takes part in a commit (rules 7 and 8 of model/collection_model.py). */
enum txn_role {
    TXN_ROLE_ORDINARY,
    TXN_ROLE_GUARD, /* An ordinary key that is prepared or confirmed before any direct write. */
    /* A blind write without an intent. It is on W replicas before the decision, and can take effect
     * even if the commit fails. No other transaction may be able to use the key. */
    TXN_ROLE_DIRECT,
};

/* One key of a transaction. A key may occur only once in a transaction. */
struct txn_access {
    struct txn_record read; /* As txn_read returned it. Only `key`, `live` and `stamp` are used. */
    bool blind;             /* The key was not read, so only `read.key` is used. Needs `writes`. */
    bool writes;
    enum txn_role role;
    int64_t stale_ms; /* Unix ms; 0: never. From this time on, what was read no longer holds. */
    uint32_t replaced_size; /* For pacing: the size of the old value, as far as it is known. */
    /* The new state, if `writes`: `live` (false deletes), `type`, `value` and `expiry_ms`. */
    struct txn_record write;
};

/* The result of txn_read. It is borrowed for the duration of the callback. */
struct txn_read_result {
    enum outcome outcome;     /* Never OUTCOME_CONFLICT, OUTCOME_DISK_FULL or OUTCOME_UNCERTAIN. */
    struct txn_record record; /* Only `key` is valid unless the outcome is OUTCOME_DONE. */
    uint16_t blocker;         /* The coordinator of an intent on the key, or QUORUM_MEMBER_NONE. */
    bool is_blocked_for_long; /* The decision of that intent has no quorum. */
    uint32_t disk_us;         /* How long the replica waited for its own disk. */
};

/* The result of txn_commit. It is borrowed for the duration of the callback. */
struct txn_commit_result {
    enum outcome outcome;
    /* OUTCOME_CONFLICT: the indexes of the accesses that were stale or met an intent. The list is
     * not exhaustive, and is empty if the attempt failed because a replica or an epoch changed. */
    const uint32_t *stale;
    uint32_t stale_count;
    uint16_t blocker;   /* The coordinator of an intent that was met, or QUORUM_MEMBER_NONE. */
    uint16_t partition; /* Any failure: the partition that caused it. */
    uint16_t blocking_partition; /* OUTCOME_BLOCKED: the partition of the decision. */
    uint32_t disk_us;            /* How long the serving replicas waited for their own disks. */
};

/* `on_read` is called exactly once, possibly before txn_read returns. */
struct txn_read_waiter {
    void (*on_read)(void *context, uint64_t token, const struct txn_read_result *result);
    void *context;
    uint64_t token;
    uint64_t predecessor; /* 0: none. */
};

/* `on_done` is called exactly once, possibly before txn_commit returns. */
struct txn_commit_waiter {
    void (*on_done)(void *context, uint64_t token, const struct txn_commit_result *result);
    void *context;
    uint64_t token;
    uint64_t predecessor; /* 0: none. If it does not commit, the outcome is OUTCOME_CONFLICT. */
    /* 0, or a Unix ms that may be in the future, and at which the transaction takes effect. Every
     * `stale_ms` is later. The commit waits for this time between preparation and validation. */
    int64_t time_ms;
    /* Optional: the commit is prepared, and others may name `id` as their predecessor. Large
     * commits do not call it. It must not call the protocol. */
    void (*on_prepared)(void *context, uint64_t id);
    /* Optional: return false if it has become too late to apply the writes. The outcome is then
     * OUTCOME_CONFLICT. It must not call the protocol. */
    bool (*may_propose)(void *context);
};

/* Read one replica's copy of `key` (as key_encode makes it), which may be stale. The copy is the
 * local one if this node is a ready replica. A conflict refreshes the copy that the next read
 * returns. `key` is borrowed for the duration of the call. */
void txn_read(struct txn_protocol *protocol, struct bytes key, uint64_t deadline_ns,
              struct txn_read_waiter waiter);
/* Read like txn_read, but after the replica has merged a quorum read into its copy. The function
 * does not wait for intents: it returns the version below them, and reports a blocker. The record
 * is therefore not yet validated. */
void txn_read_latest(struct txn_protocol *protocol, struct bytes key, uint64_t deadline_ns,
                     struct txn_read_waiter waiter);
/* Apply all writes atomically if all records that were read are still current. A set without
 * writes is validated, and an empty set commits at once. The accesses are copied, except that the
 * written values are borrowed until the callback. After OUTCOME_DONE, txn_read on this node
 * normally returns the new records at once.
 *
 * The deadline ends the preparation, unless a bulk commit is still making progress. A decision that
 * has been proposed is awaited for as long as a quorum of its replicas is live, up to
 * TXN_DECIDE_OVERTIME_MS longer. A pause of this process extends both limits. */
void txn_commit(struct txn_protocol *protocol, const struct txn_access *accesses, uint32_t count,
                uint64_t deadline_ns, struct txn_commit_waiter waiter);
/* Return true if this node can commit writes, which requires it to be a ready replica of some
 * partition that has a quorum. Otherwise txn_commit answers writes with OUTCOME_NO_QUORUM. */
bool txn_can_coordinate(const struct txn_protocol *protocol);
/* Free the reads and commits in flight, without a callback. */
void txn_commit_release(struct txn_protocol *protocol);
