/* node/io/compactor.h - runs the compactions that remove deleted data, in a background thread.
 *
 * storage/rocks_compaction.h and rocks_pass.h decide what to compact. This module calls them
 * periodically and for RF.COMPACT, and runs one plan at a time. Every plan begins with a flush,
 * which removes deleted data from the write-ahead log. A plan that no operator has asked for pauses
 * after each step for as long as the step took, unless it is for garbage and so must keep up with
 * the writes. Dropped ranges are compacted before each step of any plan, because a vnode waits for
 * them.
 *
 * A store that has outgrown its filters (storage/rocks_filters.h) is reopened here, between two
 * plans, and then rewritten. These functions may wait for the disk, and one thread at a time calls
 * them (upkeep.h). */
#pragma once

#include "redis/host/process.h"
#include "storage/rocks_pass.h"

#include <semaphore.h>
#include <stdatomic.h>
#include <uv.h> /* Last: it defines MIN and MAX unless base/ already has. */

/* Why a plan runs. The first four are the rules of storage/rocks_compaction.h. */
enum compactor_reason {
    COMPACTOR_AGE,
    COMPACTOR_SHRINKAGE,
    COMPACTOR_GARBAGE,
    COMPACTOR_DROP,
    COMPACTOR_REQUEST,   /* RF.COMPACT. */
    COMPACTOR_REOPENING, /* The thread only flushes, and has no plan. */
    COMPACTOR_FILTERS,   /* The rewrite after a reopening. */
};

struct compactor {
    struct storage *storage;
    struct rocks_pass pass;
    struct rocks_planner planner;
    uint64_t ticks;
    atomic_uint_least64_t spare_bytes; /* As of the last tick. */
    bool is_requested;                 /* RF.COMPACT waits for the thread. */
    bool awaits_reopening;             /* The store must be reopened, and has not been yet. */
    struct compaction_report report;   /* Of the latest RF.COMPACT. */

    /* The running plan. The thread writes only the last six fields. */
    bool is_running; /* The thread has been started and not joined. */
    enum compactor_reason reason;
    bool is_stopping;
    struct rocks_plan plan; /* Owns the steps, unless they are those of `pass`. */
    const struct rocks_step *steps;
    size_t count;
    size_t recorded; /* The steps that `pass` knows to be done. */
    uv_thread_t thread;
    sem_t stop; /* Posted to end the plan after the current step. */
    atomic_size_t done_count;
    atomic_uint_least64_t done_bytes;
    atomic_bool is_done;
    enum err err; /* Valid once is_done is set, like the next two. */
    uint64_t freed_bytes;
    struct rocks_gc gc; /* Follows the steps. */
};

/* Initialize an idle compactor. It borrows `storage`, whose files are in `directory`. `age_s` is
 * the part of deleted-data-max-age-s that flush-undo-s leaves. */
void compactor_init(struct compactor *compactor, struct storage *storage, const char *directory,
                    uint32_t age_s);
/* Start what is due, and update `report`. Call once a second. `shrinkage` is that of
 * rocks_plan_shrunk. Without `has_space` on the disk nothing starts, and RF.COMPACT fails.
 * `spare_bytes` is that of rocks_plan_garbage. While it is 0, shrunk ranges are looked for more
 * often. */
void compactor_tick(struct compactor *compactor, uint64_t *shrinkage, bool has_space,
                    uint64_t spare_bytes);
/* Compact the whole store from the next tick on, starting over if that is in progress. */
void compactor_request(struct compactor *compactor);
/* End the work of compactor_request after its current step. */
void compactor_cancel(struct compactor *compactor);
/* Make a pending RF.COMPACT fail. Call this in place of compactor_tick if the store cannot be
 * compacted, even after compactor_release. */
void compactor_fail_request(struct compactor *compactor);
/* Abort the running step and wait for the thread. Call before closing the storage. */
void compactor_release(struct compactor *compactor);
