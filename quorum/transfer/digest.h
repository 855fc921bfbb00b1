/* quorum/transfer/digest.h - compares two copies of a partition slot by slot, without a disk read.
 *
 * Each node keeps in memory a *digest* of every slot, which is a hash of its versions, and its
 * *cost*, which is about the number of bytes to copy (vnode/summary.h). The sender lists both for
 * all slots that are not empty.
 *
 * Merging two identical states of a key changes nothing, whatever the dot sets are. So a transfer
 * may skip every slot whose digests are equal, and still gain the sender's dots (skip_equal in
 * model/partition_model.py). The receiver compares in the same step in which it moves its cursor,
 * so that no write can come between the two.
 *
 * A digest includes flushed records until the sweep has rewritten them. The receiver must therefore
 * store the sender's range tombstones before it compares. They then hide the same versions in both
 * copies of an equal slot (skip_equal in model/range_tombstone_model.py).
 *
 * A leaving member receives no more writes, so its slots soon differ from those of the replicas,
 * although it has nothing new. A replica therefore skips all of them if it has applied every dot
 * that the member has applied or stores. The same holds for any sender after a fill: the vnode is
 * then the copy of one replica, and has no version that a tombstone of another would have to hide.
 *
 * A sender that cannot rely on its digests clears `usable` in the list, or gives single slots
 * DIGEST_UNKNOWN. Those slots never count as equal. */
#pragma once

#include "quorum/record/message.h"

struct vnode_layer;

/* What a receiver compares. */
struct digest_comparison {
    uint16_t partition;
    struct bytes cursor; /* The slots before it are left out. */
    bool copies_all;     /* No slot counts as equal. */
    /* Normally a few equal slots between differing ones are copied too, which saves requests. After
     * a scan has failed, they are not, because they may be the unreadable ones. */
    bool is_exact;
    bool skips_by_dots; /* The sender is a leaving member, or the vnode has been filled. */
};

/* The result of a comparison. The slots before `first` are equal. */
struct slot_difference {
    uint32_t first, end; /* The next slots to copy; both are the partition's end if none remain. */
    uint64_t cost;       /* Of all differing slots, including those after `end`. */
};

/* Return true if this node's copy of a partition may be the source of a fill (fill.h). It must be
 * intact, have reliable checksums, and be described by its dot set. It must also have no flushed
 * records, which the receiver would count as keys. */
bool digest_offers_fill(const struct vnode_layer *layer, uint16_t partition);
/* Return the list for this node's copy of a partition, from slot `first` on, in the step's
 * arena. */
const struct message_digests *digest_list(struct vnode_layer *layer, uint16_t partition,
                                          uint32_t first);
/* Compare another replica's list with the local slots after the cursor. A list that is
 * NULL or out of order makes all slots differ. */
struct slot_difference digest_compare(const struct vnode_layer *layer,
                                      const struct digest_comparison *comparison,
                                      const struct message_digests *list);
