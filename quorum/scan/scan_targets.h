/* quorum/scan/scan_targets.h - SCAN: chooses the replicas that list a page. */
#pragma once

#include "base/base.h"

struct key_scans;
struct scan_request;

/* Set `request->targets` to R ready replicas of the partition that have not refused. While the
 * partition moves, R of each set are chosen, with as much overlap as possible. Return the number of
 * replicas that are missing. */
unsigned key_scan_choose_targets(struct key_scans *scans, struct scan_request *request,
                                 uint16_t partition);
/* Return true if the targets are also a read quorum of `partition`, with the same ones joining. */
bool key_scan_targets_cover(const struct key_scans *scans, const struct scan_request *request,
                            uint16_t partition);
