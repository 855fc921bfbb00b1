/* node/env/commit_queue.h - the commits of a node, on their way from the event loop to the device.
 *
 * The event loop must not wait for the disk, so it only queues what the core writes. Other threads
 * take the commits from the queue, write them to the store, and sync it:
 *
 *              close              end_write              end_sync
 *     open  ---------->  closed  ----------->  written  ---------->  synced
 *                        lost by kill -9       lost by a power       on the device
 *                                              failure
 *
 * This module decides when a write or a sync is due, and which commits may be reported to the core
 * with EVENT_DURABLE. model/commit_queue_model.py is the specification.
 *
 * One write and one sync may run at the same time. Beside a sync, a write is put off unless
 * something waits for it. For example, commits 8 and 9 are closed while the sync of commit 7 is
 * running. They need the next sync in any case, so the thread that ends this one writes both
 * together, and no other thread is woken. A scan would end that delay, because it must see both
 * commits.
 *
 * The module has no locks, threads or I/O of its own, so the simulator runs it too. The caller
 * serializes all calls, except where a function says otherwise. Pure. */
#pragma once

#include "base/arena.h"
#include "base/list.h"
#include "node/env/event.h"

enum {
    /* So many bytes are written at once, beside a running sync, because that takes much longer than
     * waking a thread. One write takes further commits only up to this size. */
    COMMIT_QUEUE_WRITE_BYTES = 256 * 1024,
};

/* A position in the queue. It is reached when all that was queued before it is in the store. */
struct commit_position {
    uint64_t sequence;        /* No lower number belongs to an unwritten commit. */
    uint64_t snapshots_count; /* The snapshots that were taken or released. */
};

/* What one thread has taken from the queue: some commits, or one change of a snapshot. */
struct commit_write {
    struct list entries;
    struct effect_disk_snapshot snapshot; /* Its number is 0 if the write consists of commits. */
    uint64_t sequence;                    /* Of the last commit. */
    struct commit_marker marker;          /* Of the last commit. */
    uint64_t must_sync;                   /* The last commit that must be synced, or 0. */
    uint64_t bytes;
};

struct commit_queue {
    bool syncs_always; /* The option `sync` is `always`. */
    uint64_t bytes_max;
    bool is_full;

    struct queued_entry *open; /* The open batch, or NULL. */
    struct list waiting;       /* The entries that no write has taken, the oldest first. */
    uint64_t waiting_bytes;
    uint64_t writing_bytes;

    struct commit_position closed, written;
    struct commit_position wanted; /* Something waits until this position is written. */
    uint64_t awaited;              /* The last commit that is not deferred. */
    uint64_t required;             /* The last commit that must be synced. */
    uint64_t sync_due;             /* The last written commit for which a sync is wanted. */
    uint64_t syncing;              /* The last commit that the running sync covers, or 0. */
    uint64_t synced;
    uint64_t reported;
    struct commit_marker written_marker; /* Of the last written commit. */
    bool is_writing;
};

/* Initialize an empty queue, which must not move. `mode` is the option `sync`, and
 * commit_queue_update_full explains `bytes_max`. */
void commit_queue_init(struct commit_queue *queue, enum sync_mode mode, uint64_t bytes_max);
/* Free the open batch and the entries that no write has taken. */
void commit_queue_release(struct commit_queue *queue);

/* -- The event loop. */

/* Add a copy of a record to the open batch, or with a `value` of NULL its deletion. Only the event
 * loop uses the open batch, so this call may overlap those of other threads. */
void commit_queue_put(struct commit_queue *queue, enum storage_family family, struct bytes key,
                      const struct bytes *value);
/* Queue the open batch, which may be empty, as a commit. Its sequence must exceed the last one. */
void commit_queue_close(struct commit_queue *queue, const struct effect_disk_commit *effect);
/* Queue the taking or release of a snapshot, behind the closed commits. */
void commit_queue_snapshot(struct commit_queue *queue, const struct effect_disk_snapshot *effect);
/* Return the position that a scan must wait for in order to see all changes so far, including
 * those of the open batch. The writes up to that position are no longer put off. */
struct commit_position commit_queue_await(struct commit_queue *queue);
/* Return true if `position` is reached once the store has everything up to `written`. */
bool commit_position_is_reached(struct commit_position position, struct commit_position written);
/* Make a sync of the written commits due, although none of them requires it. */
void commit_queue_request_sync(struct commit_queue *queue);
/* Return the sequence for the next EVENT_DURABLE, or 0 if no further commit may be reported. */
uint64_t commit_queue_take_report(struct commit_queue *queue);
/* Return the memory of the closed commits that are not written. */
uint64_t commit_queue_bytes(const struct commit_queue *queue);
/* Update `is_full`, and return true if it has changed. The core must then get EVENT_DISK_BLOCKED.
 * The queue is full from when more than `bytes_max` wait behind the running write until half of
 * that is left. Call this after each commit_queue_close, and when a write has ended. */
bool commit_queue_update_full(struct commit_queue *queue);

/* -- The threads. */

/* Return true if commit_queue_begin_write should be called now. */
bool commit_queue_is_write_due(const struct commit_queue *queue);
/* Move the oldest entries to `write`, which must not move until commit_write_release. A write must
 * be due. */
void commit_queue_begin_write(struct commit_queue *queue, struct commit_write *write);
/* Call `visit` for each change of `write` in order, with the arguments of commit_queue_put. The
 * caller stores them as one atomic batch. This call and the next do not use the queue. */
void commit_write_visit(const struct commit_write *write,
                        void (*visit)(void *context, enum storage_family family, struct bytes key,
                                      const struct bytes *value),
                        void *context);
/* Free the changes of `write`. Its other fields stay valid. */
void commit_write_release(struct commit_write *write);
/* Record that the store has `write`. Return true if the event loop may be waiting for that. */
bool commit_queue_end_write(struct commit_queue *queue, const struct commit_write *write);
/* Return true if commit_queue_begin_sync should be called now. */
bool commit_queue_is_sync_due(const struct commit_queue *queue);
/* Begin a sync, which must be due. Return the marker of the last commit that it will cover. */
struct commit_marker commit_queue_begin_sync(struct commit_queue *queue);
/* Record that the sync has ended, and that its marker is in the file. */
void commit_queue_end_sync(struct commit_queue *queue);
