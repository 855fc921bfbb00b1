/* quorum/vnode/drop.h - deletes all records of a vnode as one range of keys.
 *
 *     drop_begin --> READING --> SYNCING --> DELETING --> COMPACTING --> CLEAR
 *                                                |            |
 *                                                +------------+--------> DELETED
 *
 * READING     Only if the partition has a kept flush (undo_hooks.h). The undo is shown each record,
 *             and copies those that it needs. Otherwise a drop reads nothing.
 * SYNCING     One batch has emptied all that describes the records: checksums, key counts, range
 *             tombstones, cursors, the quarantine and the cache. Every key now reads as absent.
 * DELETING    A worker deletes the records (storage_drop). That is not atomic.
 * COMPACTING  The store removes the range deletion, and what it covers, from its files.
 *
 * A range that has nothing in the store is CLEAR after one sync and one seek.
 *
 * A drop has no durable state. The caller must have stored a record, no later than in the batch of
 * drop_begin, that makes it begin the drop again after a restart. A crash can leave any subset of
 * the records, and older versions of them. The dot set and the dot log are the caller's matter too
 * (transfer_discard_vnode). Entries in the due index stay until their time. */
#pragma once

#include "base/callback.h"
#include "base/list.h"
#include "base/timers.h"
#include "quorum/env/io.h"
#include "quorum/env/throttle.h"

struct env;
struct store;

enum drop_state {
    DROP_NONE, /* No drop has begun since the start. */
    DROP_READING,
    DROP_SYNCING,
    DROP_DELETING,
    DROP_COMPACTING,
    /* The drop has ended, and the vnode may be written again. The store still has hidden data in
     * the range, because of an older snapshot, a full disk or a corrupt file. It removes that data
     * when it can. */
    DROP_DELETED,
    /* The drop has ended, and left no key or deletion in any memtable or file, unless the partition
     * was small (drop_begin). */
    DROP_CLEAR,
};

/* The drops of all vnodes. The struct must not move after drops_init. */
struct drops {
    struct env *env;
    struct store *store;
    struct callback on_end;

    struct drop *partitions;
    struct list reading, deleting, compacting; /* The drops that await their turn, by state. */
    bool is_scanning;
    uint64_t scan_ns; /* When the running scan began, or the earliest time for the next one. */
    struct throttle_stream scans;
    struct drop *requested; /* Its io.drop is in flight. May be NULL. */
    uint64_t request_ns;    /* The earliest time for the next io.drop. */
    struct timer timer;
};

/* Initialize without any drop. `store` must outlive the module. */
void drops_init(struct drops *drops, struct store *store);
/* Free all memory. */
void drops_release(struct drops *drops);
/* Call `on_end`, without a result, whenever a drop has ended. There is one such callback. */
void drops_watch(struct drops *drops, struct callback on_end);
/* Begin to drop the records of a vnode, unless its drop is running. The node must be serving.
 * Nothing may write to the vnode until the drop has ended, and a drop cannot be cancelled.
 *
 * With `may_be_small`, a partition below transfer-fill-min-bytes is deleted key by key. A fill may
 * then be refused, and a corrupt file stays, until a drop without that argument. */
void drop_begin(struct drops *drops, uint16_t partition, bool may_be_small);
/* Return the state of the vnode's latest drop. Later writes do not change it. */
enum drop_state drop_state(const struct drops *drops, uint16_t partition);
/* Return true from drop_begin until the state is DROP_DELETED or DROP_CLEAR. The deletion is then
 * durable no later than the open batch. */
bool drop_is_running(const struct drops *drops, uint16_t partition);
/* Handle the result of io.drop. */
void drops_on_result(struct drops *drops, enum quorum_dropped result);
