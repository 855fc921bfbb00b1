/* quorum/transfer/apply.h - merges a received chunk with the local keys of the same range. */
#pragma once

#include "base/bytes.h"

struct message_chunk;
struct quorum_scanned;
struct transfer;
struct transfers;

/* Start to merge the transfer's chunk with `own`, the sorted local records of its range. `own` is
 * borrowed. A key that is written meanwhile is merged again at the end. */
void transfer_apply(struct transfers *transfers, struct transfer *transfer,
                    const struct quorum_scanned *own, size_t count);
/* Compare the sender's digests with the local ones, advance the cursor past the slots that are
 * equal, and note which slots to copy next. transfer_has_unsynced_keys must be false. */
void transfer_skip_equal(struct transfers *transfers, struct transfer *transfer,
                         const struct message_chunk *response);
/* Continue a merge that has yielded or waited for a disk read. */
void transfer_apply_continue(struct transfers *transfers, struct transfer *transfer);
/* Return true if an earlier batch with merged keys is not durable. A power failure could drop that
 * batch and keep the open one, so the open batch must not record the progress yet. */
bool transfer_has_unsynced_keys(const struct transfers *transfers, const struct transfer *transfer);
/* Note that a record changes. If the current chunk covers the key, it is merged again. */
void transfer_on_change(struct transfers *transfers, struct bytes key);
/* Store the range tombstones of a sender's `response` that the vnode lacks. Return true once they
 * are durable; until then, the caller must not merge the response and must call again. */
bool transfer_store_range_tombstones(struct transfers *transfers, const struct transfer *transfer,
                                     const struct message_chunk *response);
