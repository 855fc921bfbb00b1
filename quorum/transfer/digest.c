/* quorum/transfer/digest.c - compares two copies of a partition slot by slot, without a disk read.
 */
#include "quorum/transfer/digest.h"

#include "base/mutant.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/transfer/transfer.h"
#include "quorum/transfer/verify.h"
#include "quorum/vnode/health.h"
#include "quorum/vnode/orphan_set.h"
#include "quorum/vnode/quarantine.h"
#include "quorum/vnode/summary.h"
#include "quorum/vnode/vnodes.h"

enum {
    HEADER_SIZE = 2,
    ENTRY_SIZE = 18,
    /* Equal slots next to a differing one are copied too if they hold less than this fraction of a
     * chunk, because skipping them would cost more. */
    GAP_DIVISOR = 16,
};

/* Return true if the digests describe what a scan would return: all records are counted and
 * readable, and no range tombstone hides any. */
static bool digests_are_usable(const struct transfers *transfers, uint16_t partition)
{
    return summary_is_complete(transfers->summary) && transfers->quarantine->records.count == 0 &&
           !transfers->health->file_corrupt &&
           transfers->vnodes->partitions[partition].range_tombstones_held == 0;
}

struct bytes digest_list(struct transfers *transfers, uint16_t partition, uint32_t first)
{
    struct env *env = transfers->env;
    uint32_t begin, end;
    struct buf list;

    partition_slots(env, partition, &begin, &end);
    ASSERT(first >= begin);
    ASSERT(first <= end);
    bool known =
        digests_are_usable(transfers, partition) && transfer_copy_is_intact(transfers, partition);
    /* A receiver learns of an orphan only when it merges the key. */
    const bool *has_orphan = orphan_set_slots(transfers->orphans, partition);
    buf_init(&list, SIZE_MAX);
    buf_put_be16(&list, (uint16_t)(known ? end : first));
    for (uint32_t slot = first; slot < end; slot++) {
        uint64_t digest = summary_slot_digest(transfers->summary, slot);
        /* The digest omits residual dots, which the receiver may lack. */
        if (has_orphan[slot - begin] || summary_slot_has_residual(transfers->summary, slot)) {
            digest = DIGEST_UNKNOWN;
        }
        if (digest != DIGEST_EMPTY) {
            buf_put_be16(&list, (uint16_t)slot);
            buf_put_be64(&list, digest);
            buf_put_be64(&list, summary_slot_cost(transfers->summary, slot));
        }
    }
    struct bytes copy = arena_copy_bytes(&env->step, buf_bytes(&list));
    buf_release(&list);
    return copy;
}

/* Return false if every local record must be read. A corrupt vnode rewrites them all. The only
 * replica looks for unreadable ones, of which a leaving member may hold the last intact copy. */
static bool may_skip(const struct transfers *transfers, const struct transfer *transfer)
{
    return transfer->progress.reason != SYNC_CORRUPT &&
           placement_has_other_copy(transfers->env, transfer->partition) &&
           digests_are_usable(transfers, transfer->partition);
}

struct slot_difference digest_compare(const struct transfers *transfers,
                                      const struct transfer *transfer, struct bytes list)
{
    uint64_t gap_max = transfers->env->options.transfer_chunk_keys * VERSION_COST / GAP_DIVISOR;
    uint32_t first =
        transfer_next_slot(transfers, transfer->partition, buf_bytes(&transfer->progress.cursor));
    uint32_t begin, end;

    partition_slots(transfers->env, transfer->partition, &begin, &end);
    ASSERT(first >= begin);
    if (list.size % ENTRY_SIZE != HEADER_SIZE) {
        return (struct slot_difference){first, end, 0};
    }
    uint32_t known_end = may_skip(transfers, transfer) ? be16_at(list.data) : 0;
    struct slot_difference difference = {end, end, 0};
    uint64_t gap = 0; /* The cost of the equal slots since the last differing one. */
    uint32_t gap_begin = end;
    size_t at = HEADER_SIZE;
    for (uint32_t slot = first; slot < end; slot++) {
        bool listed = at < list.size && be16_at(list.data + at) == slot;
        uint64_t digest = listed ? be64_at(list.data + at + 2) : DIGEST_EMPTY;
        uint64_t cost = listed ? be64_at(list.data + at + 10) : 0;
        bool equal = slot < known_end && digest != DIGEST_UNKNOWN &&
                     (digest == summary_slot_digest(transfers->summary, slot) ||
                      (listed && MUTANT(transfer_skips_differing_slot)));
        at += listed ? ENTRY_SIZE : 0;
        if (!equal && difference.first == end) {
            difference.first = gap > gap_max ? slot : first;
        }
        gap = equal ? gap + cost : 0;
        if (!equal) {
            difference.cost += cost;
            gap_begin = slot + 1;
        } else if (gap > gap_max) {
            difference.end = MIN(difference.end, gap_begin);
        }
    }
    if (at != list.size) {
        return (struct slot_difference){first, end, 0};
    }
    ASSERT(difference.first < difference.end || difference.first == end);
    return difference;
}
