/* redis/types/generic/convergent.h - runs a command on a convergent hash, set or sorted set.
 *
 * A `quorum` database stores these types in a form that merges (quorum/record/elements.h), but each
 * command has only its one implementation. The merged elements are loaded into an ordinary
 * collection in a private view, and the command runs on that. What it has written and removed
 * becomes the edit that the coordinator stores. The run does not yield to other clients, so the
 * sizes of the value and of the reply are limited. Pure. */
#pragma once

#include "quorum/record/elements.h"
#include "redis/types/data.h"

enum {
    /* The size of a collection is that of its names and values, and this much for each element. */
    CONVERGENT_ELEMENT_OVERHEAD = 16,
    /* The limit of RESTORE. It exceeds quorum-collection-max-bytes, as a merged value can. */
    CONVERGENT_RESTORE_MAX = 4 << 20,
};

/* Run input->program, which has one command (program.h), on the value in `input`, and append the
 * program's output to the empty buffer `output`. Only `options`, `index` and `runners` of `host`
 * are used. `seed` is for random replies.
 *
 * For a read, `edit` is NULL and `arena` is unused. Otherwise the program may come from a peer, and
 * the zeroed `edit` receives its changes, in memory from `arena`. The output is PROGRAM_ABORTED,
 * without changes, if the collection or its record would grow beyond their limits, if it would have
 * another type or field TTLs, if the reply is too large, or if the program or the value is
 * malformed. */
void convergent_execute(const struct data_host *host, const struct edit_input *input, uint64_t seed,
                        struct buf *output, struct arena *arena, struct edit *edit);

/* Begin such a read, to run it in slices. `input` and `output` are borrowed until its end. */
struct merged_run *convergent_begin_read(const struct data_host *host,
                                         const struct edit_input *input, uint64_t seed,
                                         struct buf *output);
/* Run one time slice. Return true once the output is complete. */
bool convergent_continue(struct merged_run *run);
/* Free a read, whether or not it is complete. */
void convergent_end_read(struct merged_run *run);
