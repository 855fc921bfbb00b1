/* cli/backup/inspect.h - lists and verifies the snapshots of a backup, without a cluster.
 *
 * `layers` must be loaded, and `at_ms` selects a snapshot as in restore_point_new. A function that
 * fails prints the reason. */
#pragma once

#include "cli/backup/restore_point.h"

struct inspect_findings {
    struct value_omissions omissions; /* Of the snapshot that was decoded. */
    bool has_damage;                  /* A file is damaged or missing. */
    uint64_t
        corrupt_keys; /* The corrupt collections of the selected snapshot, which are printed. */
};

/* Print one line for each snapshot. */
MUST_CHECK bool inspect_list(const struct layers *layers);
/* Print the users of a snapshot. */
MUST_CHECK bool inspect_users(const struct layers *layers, int64_t at_ms);
/* Check that every snapshot has all its layers and files, and compare them with their checksums.
 * Mark the damaged layers if the location is writable. Then decode every value of the selected
 * snapshot, and print a summary. After a failure, load the list again, and start over if snapshots
 * have expired meanwhile. */
MUST_CHECK bool inspect_verify(struct layers *layers, int64_t at_ms,
                               struct inspect_findings *findings);
