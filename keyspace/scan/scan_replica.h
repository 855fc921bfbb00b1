/* keyspace/scan/scan_replica.h - SCAN on a replica: lists pages of the local store, and reads
 * ahead.
 */
#pragma once

#include "base/base.h"

struct key_scans;
struct message;

enum { SCAN_COUNT_MIN = 64 }; /* A replica lists this many keys even if fewer are requested. */

/* The partitions of a range that are requested, in ascending order. An empty list stands for all.
 */
struct scan_partitions {
    const uint16_t *items;
    uint32_t count;
};

/* Initialize the replica's part of `scans`, which observes all writes from now on. */
void local_scans_init(struct key_scans *scans);
/* Free all local scans without a response. */
void local_scans_release(struct key_scans *scans);
/* Send member `from` the requested page, or a refusal if this node cannot serve the range. A
 * request with an invalid range is ignored. */
void key_scan_on_request(struct key_scans *scans, uint16_t from, const struct message *message);
/* Send a MESSAGE_SCAN with a valid range to `member`, which may be this node. The page arrives as a
 * response once its data is durable, and only after this function has returned. `watch` is that of
 * the struct list_query. */
void key_scan_request_page(struct key_scans *scans, uint16_t member, struct message *message,
                           uint64_t watch);
/* Return true if a valid position lies in one of `partitions`. */
bool key_scan_includes(const struct key_scans *scans, struct scan_partitions partitions,
                       uint64_t position);
/* Return true if a page of a valid range would wait here for a transaction that lacks a quorum. */
bool key_scan_is_blocked(const struct key_scans *scans, uint8_t database, uint64_t position,
                         uint64_t position_end);
/* Return the partition with the highest epoch in a range that is not empty. Two nodes that agree on
 * this epoch have the same placement for the whole range. */
uint16_t key_scan_newest_partition(const struct key_scans *scans, uint64_t position,
                                   uint64_t position_end);
