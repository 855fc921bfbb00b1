/* keyspace/undo/kept_flushes.h - sets aside what a flush deletes, for `flush-undo-s`.
 *
 * model/flush_undo_model.py is the specification. The flush itself is unchanged: the sweep deletes
 * its records, and its range tombstone is collected. The batch that changes a record also copies
 * the earlier form into an entry (kept_flush.h), which nothing but an undo reads.
 *
 *  1. A flush reaches a replica with its range tombstone or with the first implied tombstone. The
 *     replica then saves its version vector, before that gains the dots of any flushed write. If a
 *     later write has arrived before the range tombstone, the flush is marked as overtaken.
 *  2. A replica keeps no flush that reaches it after a later one, or whose range tombstone does,
 *     or while its copy is not trusted. If it has let the first sign of a flush pass, it does not
 *     begin with a later one.
 *  3. A transaction that commits below a flush still changes its pages, so its versions get entries
 *     although they are never stored. A copy is not offered while an older lock remains.
 *  4. A page gets an entry when it is deleted, if a flush may have ended its collection.
 *  5. After RENAME, pages can be in a partition without keys. Such a partition is flushed too.
 *
 * A node gives a flush up when it is too old, when the disk is nearly down to `disk-reserve`, or
 * when a partition has more than KEPT_PER_PARTITION_MAX. In the last case the smallest flush goes,
 * except for the newest few: a test suite that is run against the wrong cluster deletes everything
 * with the first of many flushes. Pure. */
#pragma once

#include "base/callback.h"
#include "base/list.h"
#include "base/timers.h"
#include "keyspace/undo/kept_flush.h"
#include "quorum/record/key.h"

struct env;
struct health;
struct locks;
struct store;

/* The struct must not move after kept_flushes_init. */
struct kept_flushes {
    struct env *env;
    struct health *health;
    const struct locks *locks;

    struct kept_partition *partitions;
    uint32_t count;                 /* The flushes in all partitions. */
    uint64_t number;                /* The highest in use. */
    uint64_t stored_size;           /* Of all entries, including those that are being deleted. */
    uint64_t free_bytes;            /* Of the disk. */
    uint64_t given_up_before;       /* No flush with a lower timestamp is kept. */
    uint64_t read_until_ns;         /* An undo counts as running until then. */
    struct ended_collection *ended; /* The latest ones, by the hash of their id. May be NULL. */
    struct list scans;              /* The requests that wait for the disk. */
    struct buf scratch;
    struct timer timer;

    /* By database and partition: the latest implied tombstone since the start. NULL: none. */
    uint64_t *implied[QUORUM_DATABASES];
    /* By database and partition: the writes since the start have overtaken any flush with a lower
     * timestamp. A database without writes has NULL. */
    uint64_t *written[QUORUM_DATABASES];
    uint64_t written_before_start; /* No write before the start had a higher timestamp. */

    /* The deletion of entries. */
    struct list given_up;
    struct list deleting; /* The given-up flushes in the range from `from_key` to `last_number`. */
    uint32_t given_up_count; /* In both lists. */
    uint64_t deleting_size;  /* What the range still adds to `stored_size`. */
    struct buf from_key;
    uint64_t last_number;
    bool is_scanning;
    uint32_t work;       /* The entries since the last pause. */
    uint64_t checked_ns; /* When the ages were last checked. */
};

/* Initialize without flushes, on the modules that `store` uses, and set its hooks
 * (vnode/undo_hooks.h), through which every change of a record arrives. */
void kept_flushes_init(struct kept_flushes *kept, struct store *store, const struct locks *locks);
/* Free all memory. Requests are dropped without a callback. */
void kept_flushes_release(struct kept_flushes *kept);
/* Return true if `name` is that of a meta record of this module. */
bool kept_flushes_owns_record(struct bytes name);
/* Restore such a record. A malformed one is given up, since no other data depends on it. */
void kept_flushes_recover(struct kept_flushes *kept, struct bytes name, struct bytes value);
/* No record that was stored before the start has a timestamp above `hlc`. */
void kept_flushes_recover_clock(struct kept_flushes *kept, uint64_t hlc);

/* Visit the flushes that a KEPT_LIST describes. Each is borrowed for the call. */
void kept_flushes_visit(const struct kept_flushes *kept,
                        void (*visit)(void *context, const struct kept_flush *flush),
                        void *context);
/* Record the free space of the disk, and give up all flushes if it is short. */
void kept_flushes_on_disk(struct kept_flushes *kept, uint64_t free_bytes);
/* Execute a request, which is borrowed. `waiter` receives a struct encoded_reply, now or later. The
 * errors are a flush that is not kept, and an unreadable store. */
void kept_flushes_on_request(struct kept_flushes *kept, const struct kept_request *request,
                             struct callback waiter);
