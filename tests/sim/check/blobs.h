/* tests/sim/check/blobs.h - large values seen from outside: who stores one has all its pieces, and
 * pieces that nobody names do not stay. */
#pragma once

#include "quorum/record/object.h"

struct sim;

/* Which write of the workload a version on this node is: a large value names it in its first
 * pieces. 0: none, or a tombstone. */
uint64_t blobs_value_id(struct sim *sim, unsigned node, const struct version *version);
/* A node stores this version: its pieces must have been there before. */
void blobs_on_version(struct sim *sim, unsigned node, const struct version *version);
/* The store was opened: what it knows nothing of goes, as node/io/blob_files.h does it. */
void blobs_on_start(struct sim *sim, unsigned node);
/* Every node has the pieces that its records name, and no others; else words. */
bool blobs_are_named(struct sim *sim, char *words, size_t words_size);
