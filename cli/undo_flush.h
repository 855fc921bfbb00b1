/* cli/undo_flush.h - `ringfort undo-flush`, which restores the keys of a recent FLUSHDB or
 * FLUSHALL.
 *
 * The subcommand reads what the members have kept (keyspace/undo/flush_reader.h), and writes the
 * keys that do not exist with ordinary commands, as a restore does. It keeps no state, so it can be
 * repeated after any failure. */
#pragma once

#include <stddef.h>

struct target;

/* Run the subcommand with the arguments after its name. Return the exit status: 0, 1 for a failure,
 * 2 for a wrong command line, or 3 if some keys could not be restored. */
int undo_flush_main(int count, char **arguments);
/* Print a warning for each kept flush that loses copies if the `count` hosts in `names` leave the
 * cluster of `target`. Members that cannot be read are passed over. If the members cannot be
 * listed, print that error instead. */
void undo_flush_warn_of_departure(const struct target *target, const char *const *names,
                                  size_t count);
