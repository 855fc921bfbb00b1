/* cli/backup/chain.h - reads the records of a snapshot by merging the layers of its chain.
 *
 * A key has the record of the newest layer that has the key, unless a still newer layer replaces
 * its database. A pass merges one partition at a time, and fetches each file once. It keeps a file
 * until the last segment that it needs, which is in temporary space (scratch.h) if the files of a
 * long chain exceed 256 MB. A function that fails prints the reason. */
#pragma once

#include "cli/backup/manifest.h"
#include "cli/bulk/progress.h"
#include "quorum/record/object.h"

struct chain;
struct chain_pass;

/* Read the manifests of `top` and of the layers below it, at most `depth` in all. `layers` is
 * borrowed. Return NULL if one is missing or cannot be read. */
struct chain *chain_new(const struct layers *layers, const struct layer *top, uint64_t depth);
/* Free a chain, after its passes. NULL is allowed. */
void chain_free(struct chain *chain);
/* Return the manifest of the top layer. */
const struct manifest *chain_manifest(const struct chain *chain);
/* Compare all segments that a pass could read with their checksums. `progress` may be NULL. */
MUST_CHECK bool chain_check(const struct chain *chain, struct progress *progress);

/* Begin to read the keys or the pages. `partitions` selects partitions by index, and is NULL for
 * all of them. */
struct chain_pass *chain_pass_new(const struct chain *chain, enum manifest_stream stream,
                                  const bool *partitions);
/* Free a pass. Return false if it has failed. */
MUST_CHECK bool chain_pass_free(struct chain_pass *pass);
/* Read the next record in the order of the stored keys. The key passes key_has_slot, and both are
 * valid until the next call. Return false at the end, or after a failure. */
MUST_CHECK bool chain_pass_next(struct chain_pass *pass, struct bytes *key, struct object *object);
/* Return true if the pass has failed. */
bool chain_pass_has_failed(const struct chain_pass *pass);
