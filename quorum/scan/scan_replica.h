/* quorum/scan/scan_replica.h - SCAN on a replica: lists one page of the local store. */
#pragma once

#include "base/base.h"

struct key_scans;
struct message;

/* Send member `from` the requested page, or a refusal if this node cannot serve the range. A
 * request with an invalid range is ignored. */
void key_scan_on_request(struct key_scans *scans, uint16_t from, const struct message *message);
/* Read a page from the local store, and deliver it once its data is durable: to member `from`, or
 * to the local request if `from` is QUORUM_MEMBER_NONE. The range must be valid. */
void key_scan_read_page(struct key_scans *scans, uint16_t from, const struct message *message);
/* Return the partition with the highest epoch in a range that is not empty. Two nodes that agree on
 * this epoch have the same placement for the whole range. */
uint16_t key_scan_newest_partition(const struct key_scans *scans, uint64_t position,
                                   uint64_t position_end);
