/* redis/command/collection_read.h - a lone read of one collection.
 *
 * The command runs over the head that a quorum read returns, which is all of a small collection. A
 * command that needs a page becomes a transaction. */
#pragma once

#include "redis/session/env.h"

/* Run a command that reads one key of any type, such as HGET or DUMP. */
enum run run_read_head(struct invocation *in);
