/* redis/command/data/stored_code.h - makes changes of scripts and functions reach every node.
 *
 * The nodes run calls from their own copies of the code (redis/script/cache.h). Pure. */
#pragma once

#include "redis/session/env.h"

/* What the commands of one transaction may do to stored code. Zero: nothing. */
struct code_change {
    bool removes, may_replace;
    uint64_t replacements_count; /* Of this node, before the transaction. */
};

/* Add a command to `change`, before its transaction starts. */
void stored_code_add(struct code_change *change, const struct invocation *in);
/* Return for how many ns the reply to a transaction must wait after its commit, so that no node
 * still runs code that it has removed. The result is 0 if it has certainly removed none. */
uint64_t stored_code_delay_ns(const struct code_change *change, const struct clients *clients,
                              const struct txn_result *result);
/* Renew this node's copy of the catalog of functions, if it has one. Otherwise a node that is
 * rarely called would run outdated functions when all replicas of the catalog are down. Call once a
 * second. */
void stored_code_refresh(struct clients *clients);
