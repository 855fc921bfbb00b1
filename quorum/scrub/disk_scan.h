/* quorum/scrub/disk_scan.h - reads all stored records slowly, to find corruption before a client
 * does. */
#pragma once

#include "base/bytes.h"
#include "base/timers.h"
#include "quorum/scrub/largest.h"
#include "quorum/vnode/summary.h"

struct quorum_scanned;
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

    int64_t *read_ns; /* By partition: when its last scan ended. It can precede the start. */
    bool *due;        /* By partition: it is scanned before the others. */
    uint32_t due_count;
    uint64_t *verified_ns; /* By partition: when its last whole scan began; 0: there was none. */
    bool is_urgent;        /* Another member waits for the partitions that are due. */
    uint32_t next;   /* The next partition of the pass; partitions_count: the pass has ended. */
    int64_t pass_ns; /* When the pass began. */
    int64_t stored_pass_ms; /* That time as a start has found it, in Unix ms; 0: there was none. */
    struct buf stored_key;  /* The next key as a start has found it. */
    uint64_t unsaved_bytes; /* What the pass has read since its position was last stored. */
    uint64_t saved_ns;      /* When that was, or when the current partition was begun. */
    /* The stored position, if it is inside a partition. It follows the writes, but reads nothing.
     */
    struct recount saved;
    struct content saved_sum; /* The sum of its slot as the disk has it. */
    struct timer timer;
    struct largest largest;

    /* The column families other than that of the records. They are read while no partition is due.
     */
    bool are_others_due;  /* Their scan is to begin again. */
    size_t others_left;   /* How many of them the current scan has not finished. */
    struct buf other_key; /* Where it continues. */

    /* The partition that is being read. */
    bool reading;
    uint16_t partition;
    uint64_t began_ns;
    struct recount recount;
    uint64_t scan_id, scan_next; /* scan_id 0: no scan is in flight. */
    bool is_regular;             /* The partition is read as a part of the pass. */
    bool is_resumed;             /* An earlier process has read the beginning of the partition. */
    bool has_unreadable;         /* A record was corrupt. */
    bool has_mismatch;           /* A slot's checksum did not match. */
    unsigned failures;           /* The consecutive failures of the current scan. */
};

/* Initialize the module. All arguments must outlive it. */
void disk_scan_init(struct disk_scan *disk_scan, struct vnode_layer *layer);
/* Free the module's memory. */
void disk_scan_release(struct disk_scan *disk_scan);
/* Restore the position of the pass from its meta record. An invalid one starts a new pass. */
void disk_scan_recover(struct disk_scan *disk_scan, struct bytes record);
/* Restore the sum of the slot in which the pass stopped, after the position. Without a valid one,
 * the pass continues at the beginning of the partition. */
void disk_scan_recover_sum(struct disk_scan *disk_scan, struct bytes record);
/* Restore the largest keys from their meta record. */
void disk_scan_recover_largest(struct disk_scan *disk_scan, struct bytes record);
/* Return the largest keys that the scans have found, as largest_list does. */
unsigned disk_scan_largest(const struct disk_scan *disk_scan, uint8_t database,
                           struct large_key out[LARGEST_KEYS_MAX]);
/* Keep the stored position valid for the writes of the open batch, just before it is closed. */
void disk_scan_on_batch_end(struct disk_scan *disk_scan);
/* End the recovery. A new store gets its first position, in the open batch. */
void disk_scan_serve(struct disk_scan *disk_scan);
/* Schedule partitions `first` to `last` inclusive to be read next. If these are all, the other
 * column families follow. Return how many of the partitions this node replicates. */
uint32_t disk_scan_request_range(struct disk_scan *disk_scan, uint16_t first, uint16_t last);
/* Return true if a whole scan of the partition has ended that began at most `age_max_ms` ago.
 * Otherwise schedule one at a higher rate, unless it is running. This node must be a replica. */
bool disk_scan_require(struct disk_scan *disk_scan, uint16_t partition, uint64_t age_max_ms);
/* Record that a table or blob file is corrupt. Further calls have no effect. */
void disk_scan_on_corrupt_file(struct disk_scan *disk_scan);
/* Verify the checksums of the records that any scan of the data family has returned, and schedule
 * the partition of each corrupt one to be read next. Unless `omits_payloads`, a separate payload
 * must follow its metadata. The entries are borrowed. */
void disk_scan_check_records(struct disk_scan *disk_scan, const struct quorum_scanned *entries,
                             size_t count, bool omits_payloads);
/* Return true if a partition is being read, or is scheduled ahead of the regular pass. */
bool disk_scan_is_due(const struct disk_scan *disk_scan, uint16_t partition);
/* Return true if the column family of the metadata is being read, or is scheduled. */
bool disk_scan_is_metadata_due(const struct disk_scan *disk_scan);
/* Return the time since a partition was last read completely. After a start, that is at first the
 * time since the last pass began. */
uint64_t disk_scan_age_ms(const struct disk_scan *disk_scan, uint16_t partition);
/* End the pause before the next scan. */
void disk_scan_wake(struct disk_scan *disk_scan);
