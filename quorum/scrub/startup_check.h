/* quorum/scrub/startup_check.h - the startup integrity check: finds out whether records were lost
 * while the node was down. */
#pragma once

#include "base/base.h"

struct scrub;

/* Record that the machine may have failed before the last commits were synced. The stored checksum
 * then proves nothing, and all partitions are compared instead. */
void startup_check_on_power_failure(struct scrub *scrub);
/* After the sweep's first pass, compare the checksum of all records with the stored one. On a
 * mismatch, mark all replicated partitions unverified. `context` is the struct scrub. */
void startup_check_run(void *context);
/* After a power failure, compare all partitions again now that a member has reconnected. */
void startup_check_on_member(struct scrub *scrub);
/* Return a mask with bit i set if replica i, which may be this node, is ready for a comparison.
 * During a handoff only the old replicas qualify. */
uint32_t startup_check_comparable_replicas(const struct scrub *scrub, uint16_t partition);
/* Return the first unverified partition from scrub->next on that can be compared now, or
 * UINT32_MAX. */
uint32_t startup_check_next(const struct scrub *scrub);
/* Resolve the unverified partitions that cannot be compared: rebuild those that other replicas are
 * waiting for, and trust the rest after ten minutes. */
void startup_check_on_timer(struct scrub *scrub);
