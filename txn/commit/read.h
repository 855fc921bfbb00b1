/* txn/commit/read.h - reads a record for a transaction, at a replica that may be remote.
 *
 * A read goes to this node if it is a ready replica, and is otherwise forwarded
 * (forward/forward.h). */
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
    uint64_t parent; /* 0, or a request that gets pending_on_transit when the read does. */
};

/* Read one replica's copy of `key` (as key_encode makes it), which may be stale. The copy is the
 * local one if this node is a ready replica. It includes the commits that this replica knows of.
 * A separate value is omitted. `key` is borrowed for the duration of the call. */
void txn_read(struct txn_protocol *protocol, struct bytes key, uint64_t deadline_ns,
              struct txn_read_waiter waiter);
/* Read like txn_read, but after the replica has made a linearizable read of the key. That waits for
 * locks, and repairs the replicas that are behind (rule 2). */
void txn_read_latest(struct txn_protocol *protocol, struct bytes key, uint64_t deadline_ns,
                     struct txn_read_waiter waiter);
/* Read like txn_read or txn_read_latest, but the record's value is that part of the whole value
 * which is in `range`. The range must not be empty. */
void txn_read_range(struct txn_protocol *protocol, struct bytes key, struct txn_range range,
                    bool wants_latest, uint64_t deadline_ns, struct txn_read_waiter waiter);
/* Bring this replica's copy of `key` up to date with a linearizable read, whose result is dropped.
 * At most 64 such reads run at a time, and one per key, so a call may do nothing. */
void txn_read_repair(struct txn_protocol *protocol, struct bytes key);
/* Serve a MESSAGE_TXN_READ. A message about the wrong kind of key is dropped. */
void txn_read_on_message(struct txn_protocol *protocol, uint16_t from,
                         const struct message *message);
/* Free all reads without a callback. */
void txn_reads_release(struct txn_protocol *protocol);
