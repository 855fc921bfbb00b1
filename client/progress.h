/* client/progress.h - the progress line of a long subcommand, on standard error.
 *
 * On a terminal the line is redrawn in place. Otherwise a new line is printed every few seconds. */
#pragma once

#include "base/base.h"

enum { PROGRESS_LINE_SIZE = 160 };

/* It starts zeroed. */
struct progress {
    uint64_t began_ms;  /* The start of the current phase. */
    uint64_t shown_ms;  /* The time of the last line. */
    uint64_t period_ms; /* The time between two lines; 0 until the first update. */
    bool is_on_screen;  /* The cursor is at the end of a line that will be redrawn. */
    char line[PROGRESS_LINE_SIZE];
};

/* Begin a phase, which restarts the rate and the ETA. */
void progress_begin(struct progress *progress);
/* Show "VERB: 42%, 1000 keys, 500 keys/s, ETA 3 s" if a new line is due. `done` and `total` have
 * any one unit, and a `total` of 0 is unknown. The keys are left out while `keys_count` is 0. */
void progress_update(struct progress *progress, const char *verb, uint64_t keys_count,
                     uint64_t done, uint64_t total);
/* Show "VERB: 100%, 1000 keys in 2.0 s" as a line that stays, even if no line is due. */
void progress_end(struct progress *progress, const char *verb, uint64_t keys_count);
/* Show any text if a new line is due and the text has changed. */
void progress_printf(struct progress *progress, const char *format, ...) PRINTF_LIKE(2, 3);
/* Erase the line from a terminal. Call this before printing anything else. */
void progress_clear(struct progress *progress);
