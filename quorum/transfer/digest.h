/* quorum/transfer/digest.h - compares two copies of a partition slot by slot, without a disk read.
 *
 * Merging two identical states of a key changes nothing, whatever the dot sets are. So a transfer
 * may pass over every slot in which both replicas hold the same versions, and still adopt the
 * sender's dot set (skip_equal in model/partition_model.py). The receiver compares in the step in
 * which it advances its cursor, so that no write can come between the two.
 *
 * A leaving member receives no more writes, so its slots soon differ from those of the replicas. A
 * replica therefore also passes over all of them if it has applied every dot that the member has
 * applied or stores.
 *
 * The list omits empty slots. No slot counts as equal if `usable` is false, and neither does one
 * with DIGEST_UNKNOWN. vnode/summary.h defines digest and cost. */
#pragma once

#include "quorum/record/message.h"

struct vnode_layer;

/* What a receiver compares. */
struct digest_comparison {
    uint16_t partition;
    struct bytes cursor; /* The slots before it are left out. */
    bool copies_all;     /* No slot counts as equal. */
    bool is_exact; /* No equal slot is copied along with its neighbours: it may be unreadable. */
    bool is_drain; /* The sender is a leaving member. */
};

/* The result of a comparison. The slots before `first` are equal. */
struct slot_difference {
    uint32_t first, end; /* The next slots to copy; both are the partition's end if none remain. */
    uint64_t cost;       /* Of all differing slots, including those after `end`. */
};

/* Return the list for this node's copy of a partition, from slot `first` on, in the step's
 * arena. */
const struct message_digests *digest_list(struct vnode_layer *layer, uint16_t partition,
                                          uint32_t first);
/* Compare another replica's list with the local slots after the cursor. A list that is
 * NULL or out of order makes all slots differ. */
struct slot_difference digest_compare(const struct vnode_layer *layer,
                                      const struct digest_comparison *comparison,
                                      const struct message_digests *list);
