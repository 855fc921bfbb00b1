/* tests/sim/check/undo.h - a client that flushes its own database, and the check of the undo.
 *
 * The client sends SET, MSET, DEL and FLUSHDB, one at a time, so it knows what each flush has
 * deleted. A write that has failed may take effect at any later time. After a flush that has
 * failed, the client therefore moves to another database.
 *
 * During the faults and after them, the reader of `ringfort undo-flush` runs on all nodes or on
 * some of them. Nothing is written back. For each acknowledged flush that it lists:
 *
 *   - A key that it returns has the value and the expiry time that it had at the flush.
 *   - It returns every such key, except in the partitions that it reports as missing or unknown.
 *   - Where it warns of an overtaken flush, a key that was written again may be in an earlier
 * state.
 *   - In a run without faults or departures, it lists every flush and reports nothing missing. */
#pragma once

#include "tests/sim/check/excuses.h"

/* The network knows the client's connection by this index. */
enum { UNDO_CLIENT = 4000 };

/* Start the client, if the run has it. */
void undo_begin(struct sim *sim);
/* Cancel its events and free its memory. */
void undo_release(struct sim *sim);
/* Handle the opening of its connection. */
void undo_on_open(struct sim *sim);
/* Handle the bytes that it has received. */
void undo_on_bytes(struct sim *sim, struct bytes bytes);
/* Handle the end of its connection. */
void undo_on_closed(struct sim *sim);
/* Check the undo of all its flushes. The replicas must have converged. */
void undo_check(struct sim *sim);
