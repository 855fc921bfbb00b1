/* tests/sim/check/blobs.h - checks the storage of large values.
 *
 * A node that stores a version must hold all chunks of its value, and chunks that no version refers
 * to must eventually be deleted. */
#pragma once

#include "quorum/record/object.h"

struct sim;

/* Return the workload's value id of a version stored on `node`, or 0 for a tombstone or an unknown
 * value. For a large value the id is read from its first chunks. */
uint64_t blobs_value_id(struct sim *sim, unsigned node, const struct version *version);
/* Fail the run if `node` stores `version` without all of its chunks. */
void blobs_on_version(struct sim *sim, unsigned node, const struct version *version);
/* Return whether every node holds exactly the chunks that its records refer to. If not, describe
 * the difference in `detail`. */
bool blobs_are_referenced(struct sim *sim, char *detail, size_t detail_size);
