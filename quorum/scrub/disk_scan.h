/* quorum/scrub/disk_scan.h - reads all stored records slowly, to find corruption before a client
 * does. */
#pragma once

#include "base/bytes.h"
#include "base/timers.h"
#include "quorum/vnode/summary.h"

struct group_commit;
struct env;
struct health;
struct store;
struct vnode_layer;
struct vnodes;

/* The scrub's pass over the disk. */
struct disk_scan {
    struct env *env;
    struct group_commit *commit;
    struct vnodes *vnodes;
    struct summary *summary;
    struct health *health;
    struct store *store;

    uint64_t *read_ns;   /* By partition: when its last scan ended; 0: not since the first pass. */
    uint64_t counted_ns; /* When the sweep's first pass ended; 0: it has not. */
    bool *due;           /* By partition: it is scanned before the others. */
    uint32_t due_count;
    uint32_t next;    /* The next partition of the pass; partitions_count: the pass has ended. */
    uint64_t pass_ns; /* When the pass began. */
    struct timer timer;

    /* The partition that is being read. */
    bool reading;
    uint16_t partition;
    uint64_t scan_id, scan_next; /* scan_id 0: no scan is in flight. */
    struct buf cursor;           /* Where the next scan begins; empty: at the first key. */
    uint32_t slot;
    struct content sum; /* The checksum of `slot` so far. */
    bool differs;       /* A record was corrupt, or a slot's checksum did not match. */
    bool any_changed;   /* The partition was written to while it was read. */
    bool skipped_slot;  /* A slot was written to while it was read, and was not checked. */
    uint8_t *changed;   /* By slot: it was written to since its scan began. */
    struct key_counts counts;
    unsigned failures; /* The consecutive failures of the current scan. */
};

/* Initialize the module. `layer` must outlive it. */
void disk_scan_init(struct disk_scan *disk_scan, struct vnode_layer *layer);
/* Free the module's memory. */
void disk_scan_release(struct disk_scan *disk_scan);
/* Schedule partitions `first` to `last` inclusive to be read next. Return how many of them this
 * node replicates. */
uint32_t disk_scan_request_range(struct disk_scan *disk_scan, uint16_t first, uint16_t last);
/* Return true if a partition is being read, or is scheduled ahead of the regular pass. */
bool disk_scan_is_due(const struct disk_scan *disk_scan, uint16_t partition);
/* Return the time since a partition was last read completely, or 0 during the sweep's first
 * pass. */
uint64_t disk_scan_age_ms(const struct disk_scan *disk_scan, uint16_t partition);
/* End the pause before the next scan. */
void disk_scan_wake(struct disk_scan *disk_scan);
