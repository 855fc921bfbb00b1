/* cli/backup/backup.h - creates and verifies a backup directory (manifest.h). */
#pragma once

#include "cli/backup/cluster_snapshot.h"
#include "cli/backup/manifest.h"

/* Back up a running cluster into `directory`, which must be new or empty, and fill in `manifest`.
 * `corrupt_keys` receives the number of corrupt collections, which are printed and left out. Return
 * false after printing an error and removing what was written. */
MUST_CHECK bool backup_create(const struct cluster_snapshot_options *cluster, const char *directory,
                              struct manifest *manifest, uint64_t *corrupt_keys);
/* Check the checksums and the structure of every file, and fill in `manifest`. Return NULL, or the
 * problem as a text from `arena`. */
const char *backup_verify(const char *directory, struct manifest *manifest, struct arena *arena);
