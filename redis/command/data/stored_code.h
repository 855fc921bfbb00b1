/* redis/command/data/stored_code.h - makes changes of scripts and functions reach every node.
 *
 * The nodes run calls from their own copies of the code (redis/script/cache.h). Pure. */
#pragma once

#include "redis/session/env.h"

/* Return for how many ns the reply to a command must wait after its commit, so that no node still
 * runs code that the command has removed. The result is 0 for a command that removes none. */
uint64_t stored_code_delay_ns(const struct invocation *in);
/* Renew this node's copy of the catalog of functions, if it has one. Otherwise a node that is
 * rarely called would run outdated functions when all replicas of the catalog are down. Call once a
 * second. */
void stored_code_refresh(struct clients *clients);
