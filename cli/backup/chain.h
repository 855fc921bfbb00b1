/* cli/backup/chain.h - reads the records of a snapshot by merging the layers of its chain.
 *
 * A key has the record of the newest layer that has the key, unless a still newer layer replaces
 * its database. A pass merges one partition at a time, and fetches each file once. It keeps a file
 * until the last segment that it needs, which is in temporary space (scratch.h) if the files of a
 * long chain exceed 256 MB. Of a file that is not encrypted, only the range with those segments
 * is fetched.
 *
 * A damaged segment leaves an unreadable range between two keys of its layer. The layer may have
 * changed or deleted any key in the unreadable range, so the records of older layers are unusable
 * there, and those of newer layers are not affected. A function that fails prints the reason, and
 * each damaged file once. */
#pragma once

#include "cli/backup/manifest.h"
#include "client/progress.h"
#include "quorum/record/object.h"
#include "ring/slot.h"

struct chain;
struct chain_pass;

/* The records that passes may have missed. It starts zeroed. */
struct chain_losses {
    /* By stream and slot, a set of databases. Bits beyond those of clients stand for the internal
     * ones. */
    uint32_t databases[MANIFEST_STREAMS_COUNT][SLOTS_COUNT];
};

/* Read the manifests of `top` and of the layers below it, at most `depth` in all. `layers` is
 * borrowed. Return NULL if one is missing or cannot be read. */
struct chain *chain_new(const struct layers *layers, const struct layer *top, uint64_t depth);
/* Set `*out` like chain_new for one layer, unless the result says why that is impossible. */
MUST_CHECK enum location_result chain_new_single(const struct layers *layers,
                                                 const struct layer *layer, struct chain **out);
/* Set `*out` like chain_new for all layers, but end the chain above a manifest that is missing or
 * damaged, unless it is that of `top`. A pass treats the rest as an unreadable range. */
MUST_CHECK enum location_result chain_new_partial(const struct layers *layers,
                                                  const struct layer *top, struct chain **out);
/* Free a chain, after its passes. NULL is allowed. */
void chain_free(struct chain *chain);
/* Return the manifest of the top layer. */
const struct manifest *chain_manifest(const struct chain *chain);
/* Compare all segments that a pass could read with their checksums. `partitions` is as in
 * chain_pass_new, and `progress` may be NULL. */
MUST_CHECK enum location_result chain_check(const struct chain *chain, const bool *partitions,
                                            struct progress *progress);
/* Return true if a file of this layer has been found damaged or missing. */
bool chain_has_damage(const struct chain *chain, const struct layer *layer);

/* Begin to read the keys or the pages. `partitions` selects partitions by index, and is NULL for
 * all of them. */
struct chain_pass *chain_pass_new(const struct chain *chain, enum manifest_stream stream,
                                  const bool *partitions);
/* Let a pass that has not begun skip the unreadable ranges instead of failing, and add each to
 * `losses`, which is borrowed, before it returns a later key. A file that cannot be fetched still
 * fails the pass.
 */
void chain_pass_skip_unreadable(struct chain_pass *pass, struct chain_losses *losses);
/* Free a pass. Return false if it has failed. */
MUST_CHECK bool chain_pass_free(struct chain_pass *pass);
/* Read the next record in the order of the stored keys. The key passes key_has_slot, and both are
 * valid until the next call. Return false at the end, or after a failure. */
MUST_CHECK bool chain_pass_next(struct chain_pass *pass, struct bytes *key, struct object *object);
/* Return true if the pass has failed. */
bool chain_pass_has_failed(const struct chain_pass *pass);
