/* cli/backup/accident.h - keeps a restore from taking a snapshot that shows an accident.
 *
 * A backup goes on after an accident, so its latest snapshot is often the wrong one. A snapshot
 * shows an accident if it was taken during an unfinished restore, or if it has less than half of
 * the keys that an earlier one had before a drop. A *drop* is the loss of more than half of the
 * keys from one snapshot to the next, or within an hour. A slow decline is therefore ordinary, and
 * so is a drop after which the data has grown back. A drop from fewer than 20 keys counts only
 * after a flush, or if nothing is left to restore. If the snapshot before a flush or a drop has no
 * counts and cannot be read, an accident is assumed. */
#pragma once

#include "cli/backup/inventory.h"

/* The keys that are asked for. */
struct accident_scope {
    uint16_t databases; /* Bit i: database i. */
    bool is_partial;    /* Each database is judged by itself, instead of their sum. */
    bool is_narrow; /* Only some partitions are wanted, so others are counted only after a flush. */
};

/* Return true if the latest snapshot in `layers` shows no accident or has no alternative, and print
 * a note if a flush, or a drop in one database, precedes it. Otherwise print the option that
 * selects the last good snapshot. */
MUST_CHECK bool accident_check(const struct layers *layers, struct inventory *inventory,
                               struct accident_scope scope);
