/* txn/commit/read.h - reads a record for a transaction, at a replica that may be remote.
 *
 * A transaction normally reads just one replica's copy of a key, and takes no lock. The copy may be
 * stale, which is safe because the voters check it at the commit. After a conflict, the next
 * attempt reads the stale keys through a quorum, with txn_read_latest.
 *
 * A read is served by this node if it is a ready replica, and is otherwise forwarded
 * (quorum/forward/forward.h). */
#pragma once

#include "txn/commit/record.h"

struct message;
struct txn_protocol;

/* The result of txn_read. It is borrowed for the duration of the callback. */
struct txn_read_result {
    enum outcome outcome;     /* Never OUTCOME_CONFLICT, OUTCOME_DISK_FULL or OUTCOME_UNCERTAIN. */
    struct txn_record record; /* Only `key` is valid unless the outcome is OUTCOME_DONE. */
    uint16_t blocking_partition; /* OUTCOME_BLOCKED: as in struct txn_commit_result. */
    uint32_t disk_us;            /* How long the replica waited for its own disk. */
};

/* `on_read` is called exactly once, possibly before txn_read returns. */
struct txn_read_waiter {
    void (*on_read)(void *context, uint64_t token, const struct txn_read_result *result);
    void *context;
    uint64_t token;
    /* 0, or the id of a request that waits for this read. The reports of progress that extend the
     * read's timeout are passed on to that request (pending_on_transit). */
    uint64_t parent;
    uint32_t
        turn; /* If not 0: successive values go through the replicas other than the usual one. */
};

/* Read one replica's copy of `key` (as key_encode makes it), which may be stale. The copy is the
 * local one if this node is a ready replica. If that replica is applying a commit to the key, the
 * read waits for it. A separate payload is left out, and `omitted_size` then gives its size. `key`
 * is borrowed for the duration of the call. */
void txn_read(struct txn_protocol *protocol, struct bytes key, uint64_t deadline_ns,
              struct txn_read_waiter waiter);
/* Read like txn_read, but let the replica first make a linearizable read of the key through a
 * quorum. That read waits for locks, and repairs the replicas that are behind. It is the way to
 * read after a conflict (rule 2). */
void txn_read_latest(struct txn_protocol *protocol, struct bytes key, uint64_t deadline_ns,
                     struct txn_read_waiter waiter);
/* Read like txn_read or txn_read_latest, but the record's value is that part of the whole value
 * which is in `range`. The range must not be empty. */
void txn_read_range(struct txn_protocol *protocol, struct bytes key, struct txn_range range,
                    bool wants_latest, uint64_t deadline_ns, struct txn_read_waiter waiter);
/* Bring this replica's copy of `key` up to date with a linearizable read, whose result is dropped.
 * The keys are hashed into 64 classes, and the call does nothing while such a read of the same
 * class is running. The replicas that this node does not reach are asked through `relay`. */
void txn_read_repair(struct txn_protocol *protocol, struct bytes key, uint16_t relay);
/* Serve a MESSAGE_TXN_READ. A message about the wrong kind of key is dropped. */
void txn_read_on_message(struct txn_protocol *protocol, uint16_t from,
                         const struct message *message);
/* Free all reads without a callback. */
void txn_reads_release(struct txn_protocol *protocol);
