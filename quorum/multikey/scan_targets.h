/* quorum/multikey/scan_targets.h - SCAN: chooses the replicas that list a page. */
#pragma once

#include "base/base.h"

struct key_scans;
struct listing;

/* Choose R live owners of a partition that have not refused; while it moves R of both sets, with as
 * many as can be that are in both. Return how many are lacking. */
unsigned key_scan_choose_targets(struct key_scans *scans, struct listing *list, uint16_t partition);
/* The targets make a read quorum of this partition as well, and the same ones are newcomers. */
bool key_scan_targets_cover(const struct key_scans *scans, const struct listing *list,
                            uint16_t partition);
