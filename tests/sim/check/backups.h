/* tests/sim/check/backups.h - takes incremental backups during a run, and checks each of them.
 *
 * The reader of keyspace/snapshot/ runs on the stores as they are at one instant, which needs no
 * barrier. Members may be left out or fail, and logs may have gaps. The full backup plus its
 * increments must show the same values as a whole read, and its accounts must be balanced.
 *
 * A backup may fail only if the failed sources and the corrupt copies of one record leave no
 * quorum. An attempt that finds no quorum of sources is repeated, and retries.h limits the time. */
#pragma once

#include "tests/sim/check/excuses.h"

struct sim;

/* Begin to take backups, in some runs. */
void backups_begin(struct sim *sim);
/* Record the entries of a segment of the dot log, which some node stores. */
void backups_on_logged(struct sim *sim, struct bytes segment);
/* A key differs from a whole read. Fail with the text `what`, unless that is excused. */
void backups_on_difference(struct sim *sim, struct subject subject, const char *what);
/* Return true while an attempt is being repeated that must succeed in time. */
bool backups_are_retried(const struct sim *sim);
/* Free all memory. */
void backups_release(struct sim *sim);
