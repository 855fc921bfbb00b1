/* quorum/scrub/disk_scan.h - reads all stored records slowly, to find corruption before a client
 * does. */
#pragma once

#include "base/bytes.h"
#include "quorum/vnode/summary.h"

struct commit;
struct env;
struct health;
struct store;
struct vnode_layer;
struct vnodes;

/* The scrub's pass over the disk. */
struct disk_scan {
    struct env *env;
    struct commit *commit;
    struct vnodes *vnodes;
    struct summary *summary;
    struct health *health;
    struct store *store;

    uint64_t *read_ns; /* By partition: when it was last read to its end; 0: by the first pass. */
    uint64_t counted_ns;
    bool *due; /* By partition: to be read before the others. */
    uint32_t due_count;
    uint32_t next; /* Of the pass; partitions_count: it has ended. */
    uint64_t pass_ns, at_ns;

    /* The partition that is being read. */
    bool reading;
    uint16_t partition;
    uint64_t scan_id, scan_next; /* scan_id 0: none is running. */
    struct buf cursor;           /* Behind this key the next scan begins; empty: at its begin. */
    uint32_t slot;
    struct content sum; /* Of the slot. */
    bool differs;       /* A slot was not what memory says. */
    bool any_changed;   /* Since the first scan. */
    bool skipped_slot;  /* A slot was written to while it was read. */
    uint8_t *changed;   /* By slot: since its own first scan. */
    struct key_counts counts;
    unsigned failures; /* Of the same scan, one after the other. */
};

void disk_scan_init(struct disk_scan *disk_scan, struct vnode_layer *layer);
void disk_scan_release(struct disk_scan *disk_scan);
/* Read all that is stored of these partitions again, before all others. Return how many they are.
 */
uint32_t disk_scan_request_range(struct disk_scan *disk_scan, uint16_t first, uint16_t last);
/* It is being read, or will be before the others. */
bool disk_scan_is_due(const struct disk_scan *disk_scan, uint16_t partition);
/* How long ago it was read to its end. */
uint64_t disk_scan_age_ms(const struct disk_scan *disk_scan, uint16_t partition);
/* The deadline and the body of this module's task (env/timers.h). */
uint64_t disk_scan_deadline_ns(const void *context);
void disk_scan_on_timer(void *context);
