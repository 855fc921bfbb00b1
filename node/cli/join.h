/* node/cli/join.h - have a running cluster take this node in.
 *
 * A client of the plain port of any member: RF.JOIN, asked again until that is agreed; of another
 * member when that one is gone. */
#pragma once

#include "node/config/options.h"
#include "node/io/log.h"

/* Ask the member at options->join, and those that it tells of, until one has taken this node in.
 * Return false, after words, when one refuses. `configuration` is what this node begins with. */
MUST_CHECK bool join_cluster(struct log *log, const struct options *options,
                             struct buf *configuration);

/* The verbs; each returns the exit status. */
int join_main(int count, char **arguments);
int replace_main(int count, char **arguments);
