/* quorum/blob/refs.h - tracks which records and requests refer to each large value. */
#pragma once

#include "base/bytes.h"

struct blob_ref;
struct blobs;
struct object;

/* Update the references of a record that changes from `before`, as it is stored, to `after`. */
void blob_on_change(struct blobs *blobs, struct bytes key, const struct object *before,
                    const struct object *after);
/* Drop the references of an unreadable record that is being discarded. */
void blob_on_lost(struct blobs *blobs, struct bytes key);
/* Record that the first pass of the sweep has read a record. `object` is NULL if it is corrupt. */
void blob_on_found(struct blobs *blobs, struct bytes key, const struct object *object);
/* After the first pass, release the values whose records the disk has silently lost. */
void blob_on_all_found(struct blobs *blobs);
/* Check the references of a record that predates the start. If the metadata of a value was lost,
 * the value is fetched again. */
void blob_on_referenced(struct blobs *blobs, struct bytes key, const struct object *object);
/* Keep the chunks of a value until blob_unpin. Return false if the value is not on this node. */
bool blob_pin(struct blobs *blobs, const struct blob_ref *ref);
/* Undo blob_pin. The chunks stay for BLOB_KEEP_S, for readers that have just received the
 * reference. */
void blob_unpin(struct blobs *blobs, const struct blob_ref *ref);
/* Begin to track the references in stored records. */
void blob_refs_observe(struct blobs *blobs);
