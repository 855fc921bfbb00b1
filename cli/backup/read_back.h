/* cli/backup/read_back.h - compares a chain that a backup has written with its checksums.
 *
 * A periodic backup reads a large chain in several turns, and adds snapshots between them. */
#pragma once

#include "cli/backup/layers.h"
#include "client/progress.h"

enum read_back_result {
    READ_BACK_INTACT,
    READ_BACK_UNFINISHED, /* The turn has ended. */
    READ_BACK_DAMAGED,    /* The damage has been printed, and marked in the location if possible. */
    READ_BACK_FAILED,     /* A file could not be fetched, which has been printed. */
};

/* It starts zeroed. */
struct read_back {
    uint64_t id; /* Of the last layer that an unfinished or failed turn has read, or 0. */
};

/* The pointers are borrowed. */
struct read_back_turn {
    struct layers *layers;
    struct progress *progress;
    uint64_t end_ms; /* No further layer is begun after this value of clock_now_ms. */
};

/* Read `top` and the layers below it, except those that earlier turns have read. */
MUST_CHECK enum read_back_result read_back_chain(struct read_back *state, const struct layer *top,
                                                 const struct read_back_turn *turn);
/* Return true if the chain of the new snapshot `top` should be read although nothing is about to be
 * deleted. On average, that costs a snapshot two layers and one data file, or a thousandth of a
 * large chain. */
bool read_back_is_due(const struct layer *top);
