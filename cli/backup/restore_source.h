/* cli/backup/restore_source.h - what a restore loads: a snapshot of a backup (restore_point.h), or
 * the data directories of an old cluster (cli/migrate/). */
#pragma once

#include "cli/backup/converter.h"
#include "cli/backup/manifest.h"

/* All pointers are borrowed. A function that fails prints the reason. */
struct restore_source {
    const struct manifest *manifest; /* Its cluster id, feature level, users and settings count. */
    const char *identity;            /* A text that no other source has. */
    int64_t time_ms;                 /* The time of the data, in Unix ms. */
    /* If not NULL, this function checks the data before anything is written. */
    bool (*check)(void *context, struct progress *progress);
    /* Pass each value to the reader, and show the progress with `verb`. */
    bool (*read)(void *context, const char *verb, struct value_reader *reader);
    void *context;
};
