/* quorum/blob/refs.h - tracks which records and requests refer to each large value. */
#pragma once

#include "base/bytes.h"

struct blob_ref;
struct blobs;
struct object;

/* A record changes from `before`, as it is stored, to `after`. */
void blob_on_change(struct blobs *blobs, struct bytes key, const struct object *before,
                    const struct object *after);
/* A record that cannot be read is given up. */
void blob_on_lost(struct blobs *blobs, struct bytes key);
/* The first pass of the sweep has met this record, NULL: a damaged one; and has met all. A record
 * may have vanished from the disk without a word: what it alone named goes then. */
void blob_on_found(struct blobs *blobs, struct bytes key, const struct object *object);
void blob_on_all_found(struct blobs *blobs);
/* This record has been there since the start. What is noted of its large values may have been lost
 * without it: then they are fetched. */
void blob_on_referenced(struct blobs *blobs, struct bytes key, const struct object *object);
/* Keep the chunks of a value until blob_unpin. Return false if the value is not on this node. */
bool blob_pin(struct blobs *blobs, const struct blob_ref *ref);
/* Undo blob_pin. The chunks stay a while longer, for whoever was just told about the value. */
void blob_unpin(struct blobs *blobs, const struct blob_ref *ref);
/* Begin to track the references in stored records. */
void blob_refs_observe(struct blobs *blobs);
