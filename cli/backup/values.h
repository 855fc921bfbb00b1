/* cli/backup/values.h - reads the values of a stored snapshot.
 *
 * After RENAME, a head and its pages are in different partitions. The first pass therefore sets the
 * heads with pages aside, and a second pass joins them with the pages in the order of their ids.
 * Those heads, and the pages of one collection, are in scratch space (scratch.h). */
#pragma once

#include "cli/backup/chain.h"
#include "cli/backup/converter.h"

/* Pass each value of a chain in `location` to the reader, and show the progress with `verb`. Return
 * false if the reader did, or after printing an error. */
MUST_CHECK bool values_read(struct location *location, const struct chain *chain, const char *verb,
                            struct value_reader *reader);
