/* cli/migrate/old_reader.h - reads the committed values of a stopped cluster of format 2 or 5.
 *
 * The reader does what the old nodes would do after a start. For each key, it first brings each
 * replica's record into today's form: an intent becomes a version if its decision has committed it,
 * and is dropped otherwise. It then merges the replicas by their version vectors, as a backup does,
 * and applies the flushes.
 *
 * Its memory holds one key and a limited number of decisions. */
#pragma once

#include "cli/backup/converter.h"
#include "cli/migrate/old_cluster.h"

/* Pass each value to `reader`, and show the progress with `verb`. A key of which no quorum is
 * readable is printed, left out, and counted in reader->corrupt_keys. Return false if the reader
 * did, or after printing that the files of a partition have too much damage to list its keys. */
MUST_CHECK bool old_reader_read(struct old_cluster *cluster, const char *verb,
                                struct value_reader *reader);
