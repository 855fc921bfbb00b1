/* tests/sim/world/state.h - inspects the partition state of nodes, for checks and failure
 * reports. */
#pragma once

#include <stdint.h>
#include <stdio.h>

#include "quorum/record/rank.h"

struct buf;
struct env;
struct sim;

/* Print one line for each partition of each node that is in a transfer, in a handoff or damaged. */
void state_print(const struct sim *sim, FILE *out);
/* Set `*damaged` to whether node `i` needs or is running a rebuild of `partition`. Return false if
 * the node is down or has not loaded the partition. */
bool state_knows(const struct sim *sim, unsigned i, uint16_t partition, bool *damaged);
/* Return whether running node `i` rebuilds `partition` in a stale store
 * (model/stale_store_model.py). */
bool state_rebuilds_stale(const struct sim *sim, unsigned i, uint16_t partition);
/* Return whether some node leaves replica `i` out of the quorums of `partition`. */
bool state_is_left_out(const struct sim *sim, unsigned i, uint16_t partition);
/* Return the environment of the replication layer of node `i`, or NULL if it has none now. */
const struct env *state_env(const struct sim *sim, unsigned i);
/* Return true if a running member is catching up, rebuilding or handing off a partition. */
bool state_has_transfers(const struct sim *sim);
/* Return true if a running member has a transaction, or a write that waits for its upload. */
bool state_has_long_requests(const struct sim *sim);
/* Return whether running node `i` has an entry, a log segment or a decision of any attempt. */
bool state_has_attempts(const struct sim *sim, unsigned i);
/* Append the snapshot description of running node `i`, which must have no open batch. */
void state_describe(const struct sim *sim, unsigned i, struct buf *out);
