/* quorum/gc/flush_sweep.h - rewrites the records that FLUSHDB or FLUSHALL has deleted.
 *
 * A range tombstone can be collected once it has been applied to all stored records of its
 * partition. One pass does that. The keys of a database are one range in each slot, and the pass
 * seeks past the other databases, so it reads the flushed keys and about one more key per slot.
 *
 * The sweep keeps to the share of background work (env/throttle.h), unless the disk is full or an
 * undo waits for it. */
#pragma once

#include "base/bytes.h"
#include "base/timers.h"
#include "quorum/env/throttle.h"

struct env;
struct sweep;

/* The struct must not move after flush_sweep_init. */
struct flush_sweep {
    struct env *env;
    struct sweep *sweep;
    struct timer timer;
    struct throttle_stream stream;

    uint16_t partition;  /* The partition of the current or the last pass. */
    bool in_pass;        /* `from_key` is where the next scan begins. */
    uint32_t databases;  /* Bit i: database i is flushed. */
    struct buf from_key; /* Empty once the last scan of the pass has returned. */
    uint32_t scan_max;   /* The keys to ask for next. It follows the share of flushed keys. */
    uint32_t pending;    /* The scan in flight, and the records that are being loaded. */
    uint64_t began_ns;   /* When the latest scan began. */
};

/* Initialize the module on top of `sweep`, which must outlive it. */
void flush_sweep_init(struct flush_sweep *flush, struct sweep *sweep);
/* Free all memory. */
void flush_sweep_release(struct flush_sweep *flush);
