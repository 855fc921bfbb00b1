/* cli/backup/legacy.h - reads the backups of the versions before 2.0.
 *
 * Such a backup is a directory with one snapshot. data.rdb has the keys and function libraries,
 * siblings.rdb has each sibling of the keys of causal writes, oldest first, and users.acl has the
 * users. MANIFEST is text:
 *
 *     ringfort-backup 1
 *     cluster HEX
 *     time-ms UNIX-MS
 *     keys COUNT
 *     libraries COUNT
 *     file NAME SIZE SHA-256          once for each of the three files
 *     checksum SHA-256                of all earlier lines
 *
 * A function that fails prints the reason. */
#pragma once

#include "cli/backup/converter.h"
#include "cli/backup/manifest.h"
#include "cli/backup/selection.h"

#define LEGACY_MANIFEST "MANIFEST"

struct legacy;

/* Read the manifest and the users of the backup at `location`, which is borrowed. Return NULL if
 * they are unreadable or damaged, or if the location is not a directory. */
struct legacy *legacy_new(struct location *location);
/* Free a backup. NULL is allowed. */
void legacy_free(struct legacy *legacy);
/* Return a manifest with the backup's cluster id, time and users. */
const struct manifest *legacy_manifest(const struct legacy *legacy);
/* Return a text that no other backup has. */
const char *legacy_identity(const struct legacy *legacy);
/* Compare the data files with their sizes and checksums, unless that has been done. */
MUST_CHECK bool legacy_check(struct legacy *legacy, struct progress *progress);
/* Run legacy_check, pass the selected values to the reader, and show the progress with `verb`. Fail
 * if the reader did. */
MUST_CHECK bool legacy_read(struct legacy *legacy, const struct selection *selection,
                            const char *verb, struct value_reader *reader);
