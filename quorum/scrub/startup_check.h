/* quorum/scrub/startup_check.h - the startup integrity check: finds out whether records were lost
 * while the node was down. */
#pragma once

#include "base/base.h"

struct scrub;

/* The last commits may not have been synced when the machine failed: some may be missing while
 * later ones are there. */
void startup_check_on_power_failure(struct scrub *scrub);
/* All that is stored has been counted since the start: is it what was written? */
void startup_check_run(void *context);
/* Another member is there again: after a power failure all is compared with it, too. */
void startup_check_on_member(struct scrub *scrub);
/* Bit i: owner i is there and knows all that counts: a doubted copy can be compared with it, or is
 * that copy itself. While the partition moves only its old owners do. */
uint32_t startup_check_comparable_replicas(const struct scrub *scrub, uint16_t partition);
/* One that can be compared now, as far as we know, from scrub->next on; UINT32_MAX: none. */
uint32_t startup_check_next(const struct scrub *scrub);
/* It may not have been possible to compare all. */
void startup_check_on_timer(struct scrub *scrub);
