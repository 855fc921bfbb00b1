/* quorum/multikey/scan_replica.h - SCAN on a replica: lists one page of the local store. */
#pragma once

#include "base/base.h"

struct key_scans;
struct message;

/* A member asks what this node holds in a range. */
void key_scan_on_request(struct key_scans *scans, uint16_t from, const struct message *ask);
/* Look it up: `key_scan_on_page` gets the answer when `from` is QUORUM_MEMBER_NONE, else that
 * member.
 */
void key_scan_read_page(struct key_scans *scans, uint16_t from, const struct message *ask);
/* The partition of the range whose owners changed last. Epochs are numbers of configurations: who
 * agrees with us on its epoch knows the same owners of the whole range. */
uint16_t key_scan_newest_partition(const struct key_scans *scans, uint64_t position,
                                   uint64_t position_end);
