/* node/cluster/disk_space.h - restricts writes when the disk is nearly full or the store stalls.
 *
 *          free < reserve        free < 7/16 reserve           free < reserve / 4
 *     OK ----------------> LOW --------------------> CRITICAL --------------------> FULL
 *
 * At LOW the commands that add data are refused, but pops, deletes, read repair and the scripts
 * that Redis exempts are accepted. At CRITICAL those scripts can add no data either, so that some
 * space remains for removing it. At FULL nothing is stored, because a tombstone uses space before
 * it frees any, and the store needs the last quarter of `disk-reserve` for flushes and compactions.
 * Reads are always served. A level ends an eighth above the free space at which it begins, which
 * keeps it from flapping. Every control frame reports the level to the peers.
 *
 * Compactions grow while they are behind, and can outgrow the reserve. Writes therefore also stall
 * while the largest one would leave less than half of the reserve, and while the queue of unwritten
 * commits is full (node/env/commit_queue.h).
 *
 * Transfers and bulk loads wait earlier: as soon as compaction is half way to a stall
 * (rocks_check_behind). */
#pragma once

#include "node/peer/link.h"

/* The caller sets the first three fields and zeroes the rest. */
struct disk_space_monitor {
    struct node_env *env;
    const struct member_table *members;
    struct links *links;

    enum disk_space level;
    uint64_t worsened_ns;   /* When the level last became worse. */
    enum write_stall stall; /* The write stall of the store. */
    bool stops_writes;      /* See disk_space_on_stats. */
    bool is_blocked;        /* The queue of commits is full. */
};

/* Return the level for `free_bytes` of free space, given the previous level. Pure. */
enum disk_space disk_space_level(enum disk_space previous, uint64_t free_bytes,
                                 uint64_t reserve_bytes);
/* Return the write stall for a store in the given state. The instances of a node share `free_bytes`
 * equally. Pure. */
enum write_stall disk_space_stall(const struct storage_stats *storage, enum disk_space level,
                                  uint64_t free_bytes, const struct options *options);
/* Update the level and the write stall from new shell statistics, and notify the peers. With
 * `stops_writes`, the replicas of this node take no writes, whatever the state of compaction. */
void disk_space_on_stats(struct disk_space_monitor *disk, bool stops_writes);
/* Handle EVENT_DISK_BLOCKED: refuse all writes while `is_blocked`. */
void disk_space_on_blocked(struct disk_space_monitor *disk, bool is_blocked);
/* Pass a member's reported level to the keyspace, and log if it differs from `previous`. */
void disk_space_on_peer(struct disk_space_monitor *disk, uint16_t member, enum disk_space previous);
/* Return the level of a member, which may be this node. */
enum disk_space disk_space_of(const struct disk_space_monitor *disk, uint16_t member);
