/* quorum/large_value.h - writes and reads large values, chunk by chunk.
 *
 * A write calls create, append for each chunk, and replicate; it then starts an operation with the
 * reference as its value, and calls close. A read calls open, read for each chunk, and close.
 * blob/blob.h describes the design. */
#pragma once

#include "base/bytes.h"
#include "quorum/env/io.h"
#include "quorum/record/blob_ref.h"

struct quorum;

/* Create and open a value of `size` bytes for `key`, and set `out` to its reference. Return false
 * if disk space is low or the storage engine has stopped writes. */
MUST_CHECK bool quorum_blob_create(struct quorum *quorum, struct now now, uint64_t size,
                                   uint32_t chunk_size, struct bytes key, struct blob_ref *out);
/* Return true if the disk has space for another chunk. */
bool quorum_blob_has_disk_space(const struct quorum *quorum);
/* Write the next chunk, which is borrowed. Return the earliest time for the chunk after it, in
 * ns. */
uint64_t quorum_blob_append(struct quorum *quorum, struct now now, const struct blob_ref *ref,
                            struct bytes chunk);
/* After the last chunk, have `w` replicas fetch the value (0: the default W). The call ends in
 * io.chunk with `token`, possibly before it returns. The caller then starts the write. */
void quorum_blob_replicate(struct quorum *quorum, struct now now, const struct blob_ref *ref,
                           unsigned w, uint64_t token);
/* Start to fetch a value from the replicas of hash slot `slot`, unless this node has the value or
 * lacks the disk space. */
void quorum_blob_fetch(struct quorum *quorum, struct now now, const struct blob_ref *ref,
                       uint16_t slot);
/* Keep the chunks of a value until quorum_blob_close. */
void quorum_blob_open(struct quorum *quorum, struct now now, const struct blob_ref *ref);
/* Close a value that was created or opened. `done` means that a write of it is in flight. */
void quorum_blob_close(struct quorum *quorum, struct now now, const struct blob_ref *ref,
                       bool done);
/* Read chunk `index`. The call ends in io.chunk with `token`, possibly before it returns;
 * blob_read_for_client lists the errors. Return the earliest time for the next read, in ns. */
uint64_t quorum_blob_read(struct quorum *quorum, struct now now, const struct blob_ref *ref,
                          uint32_t index, uint64_t token);
