/* quorum/large_value.h - writes and reads large values, chunk by chunk. blob/blob.h has the design.
 */
#pragma once

#include "base/bytes.h"
#include "quorum/env/io.h"
#include "quorum/record/blob_ref.h"

struct quorum;

/* Begin one that `key` shall have; the caller uses it from now on. Return false when the disk has
 * no room for it. `out` names it. */
MUST_CHECK bool quorum_blob_create(struct quorum *quorum, struct now now, uint64_t size,
                                   uint32_t chunk_size, struct bytes key, struct blob_ref *out);
/* Whether the disk still has room for its next piece. */
bool quorum_blob_has_disk_space(const struct quorum *quorum);
/* Write its next piece. Return when the one after it may come, in ns: others are served meanwhile.
 */
uint64_t quorum_blob_append(struct quorum *quorum, struct now now, const struct blob_ref *ref,
                            struct bytes chunk);
/* All pieces are put: have W owners fetch them (0: the default). Answered by io.chunk, perhaps at
 * once; then the value can be written. */
void quorum_blob_replicate(struct quorum *quorum, struct now now, const struct blob_ref *ref,
                           unsigned w, uint64_t token);
/* Somebody reads it: it stays until he leaves. */
void quorum_blob_open(struct quorum *quorum, struct now now, const struct blob_ref *ref);
/* The caller needs it no more. `done`: a write that names it is on its way. */
void quorum_blob_close(struct quorum *quorum, struct now now, const struct blob_ref *ref,
                       bool done);
/* Read a piece; answered by io.chunk, perhaps at once. Return when the next may be asked for. */
uint64_t quorum_blob_read(struct quorum *quorum, struct now now, const struct blob_ref *ref,
                          uint32_t index, uint64_t token);
