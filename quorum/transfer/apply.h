/* quorum/transfer/apply.h - merges a received chunk with our own keys of the same range. */
#pragma once

#include "base/bytes.h"

struct quorum_scanned;
struct transfer;
struct transfers;

/* Join the keys of the chunk and our `own` of its range, in order; what has changed meanwhile is
 * joined at the end once more. */
void transfer_apply(struct transfers *transfers, struct transfer *transfer,
                    const struct quorum_scanned *own, size_t count);
/* Go on where it `rests`. */
void transfer_apply_continue(struct transfers *transfers, struct transfer *transfer);
/* A power failure may take something that was joined and leave the open batch: so that must not say
 * yet that it is here. */
bool transfer_has_unsynced_keys(const struct transfers *transfers, const struct transfer *transfer);
/* A record of a partition that is being joined changes. */
void transfer_on_change(struct transfers *transfers, struct bytes key);
