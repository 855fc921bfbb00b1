/* cli/backup/restore_point.h - one snapshot of a backup, in the format of any release.
 *
 * A function that fails prints the reason. */
#pragma once

#include "cli/backup/accident.h"
#include "cli/backup/layers.h"
#include "cli/backup/restore_source.h"
#include "cli/backup/selection.h"

#define RESTORE_POINT_LATEST INT64_MAX

struct restore_point;

/* Open the last snapshot at or before `at_ms`, which is in Unix ms or RESTORE_POINT_LATEST.
 * `layers` must be loaded, and is borrowed. Return NULL if there is none, or if its own manifest is
 * unreadable. */
struct restore_point *restore_point_new(const struct layers *layers, int64_t at_ms);
/* Free a restore point. NULL is allowed. */
void restore_point_free(struct restore_point *point);
/* Restrict the checks and reads to a part of the snapshot. `selection` is borrowed. */
void restore_point_select(struct restore_point *point, const struct selection *selection);
/* Let the checks and reads succeed although damage has cost a part of the selected data. */
void restore_point_salvage(struct restore_point *point);
/* Return the time of the snapshot, in Unix ms. */
int64_t restore_point_time_ms(const struct restore_point *point);
/* Return true if the manifest says that the snapshot was taken during an unfinished restore. */
bool restore_point_is_unfinished(const struct restore_point *point);
/* Apply accident_check to a restore point that is the latest. */
MUST_CHECK bool restore_point_check_accident(struct restore_point *point,
                                             struct accident_scope scope);
/* Return the snapshot as the source of a restore. It is valid as long as `point`. */
const struct restore_source *restore_point_source(const struct restore_point *point);
/* Return the manifest of the snapshot. */
const struct manifest *restore_point_manifest(const struct restore_point *point);
/* Pass each value to the reader, and show the progress with `verb`. Fail if the reader did. If
 * any of the selected data is lost, fail at the end, and print what and the ways out. */
MUST_CHECK bool restore_point_read(struct restore_point *point, const char *verb,
                                   struct value_reader *reader);
/* Return true if the last read has missed selected data, and then print what. */
bool restore_point_print_losses(const struct restore_point *point);
/* Print how an earlier snapshot can replace that data. This reads about one chain. */
void restore_point_advise(const struct restore_point *point);
/* Return true if there are signs that a later snapshot, which the requested time would have
 * selected, has been lost. In that case, print so. */
bool restore_point_print_lost_successor(struct restore_point *point);
