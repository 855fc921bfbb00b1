/* node/env/disk_load.h - executes an EFFECT_DISK_LOAD. A worker of the shell calls this module, and
 * so does the simulator. */
#pragma once

#include "quorum/transfer/fill_piece.h"
#include "storage/storage.h"

/* The type of storage_load. The caller passes that function, because this folder does no I/O. */
typedef enum err disk_load_function(struct storage *storage, const struct storage_load *part,
                                    bool *is_behind);

/* Verify the records of `piece`, and give them to `add_part`. Return the report for
 * EVENT_DISK_LOAD, which is allocated from `arena` and points into the piece. The pieces with one
 * number must be executed one at a time, in the order of their effects. */
const struct fill_report *disk_load_execute(disk_load_function *add_part, struct storage *storage,
                                            const struct fill_piece *piece, struct arena *arena);
