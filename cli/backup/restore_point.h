/* cli/backup/restore_point.h - one snapshot of a backup, in the format of any release.
 *
 * A function that fails prints the reason. */
#pragma once

#include "cli/backup/converter.h"
#include "cli/backup/layers.h"

#define RESTORE_POINT_LATEST INT64_MAX

struct restore_point;

/* Open the last snapshot at or before `at_ms`, which is in Unix ms or RESTORE_POINT_LATEST.
 * `layers` must be loaded, and is borrowed. Return NULL if there is none, or if a manifest is
 * unreadable. */
struct restore_point *restore_point_new(const struct layers *layers, int64_t at_ms);
/* Free a restore point. NULL is allowed. */
void restore_point_free(struct restore_point *point);
/* Return the time of the snapshot, in Unix ms. */
int64_t restore_point_time_ms(const struct restore_point *point);
/* Return a text that no other snapshot has. */
const char *restore_point_identity(const struct restore_point *point);
/* Return the feature level that the cluster had. */
uint8_t restore_point_feature_level(const struct restore_point *point);
/* Return the lines of RF.USERS. */
struct bytes restore_point_users(const struct restore_point *point);
/* Compare everything that the snapshot needs with its checksums. */
MUST_CHECK bool restore_point_check(struct restore_point *point, struct progress *progress);
/* Pass each value to the reader, and show the progress with `verb`. Return false also if the reader
 * did. */
MUST_CHECK bool restore_point_read(struct restore_point *point, const char *verb,
                                   struct value_reader *reader);
