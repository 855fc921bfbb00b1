/* cli/backup/values.h - reads the values of a stored snapshot.
 *
 * After RENAME, a head and its pages are in different partitions. The first pass therefore sets the
 * heads with pages aside, and a second pass joins them with the pages in the order of their ids.
 * Those heads, and the pages of one collection, are in scratch space (scratch.h). */
#pragma once

#include "cli/backup/converter.h"
#include "cli/backup/losses.h"

/* All pointers are borrowed. */
struct values_options {
    struct location *location;
    const struct chain *chain;
    const struct selection *selection; /* Only its partitions, and those of its pages, are read. */
    /* Receives what damage has cost. A key whose pages are lost is printed, and left out whole. */
    struct losses *losses;
    const char *verb; /* For the progress line. */
};

/* Pass each selected value that damage has not affected to the reader. Return false if the reader
 * did, or after printing an error. */
MUST_CHECK bool values_read(const struct values_options *options, struct value_reader *reader);
