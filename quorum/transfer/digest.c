/* quorum/transfer/digest.c - compares two copies of a partition slot by slot, without a disk read.
 */
#include "quorum/transfer/digest.h"

#include "base/mutant.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/transfer/send.h"
#include "quorum/transfer/transfer.h"
#include "quorum/vnode/health.h"
#include "quorum/vnode/orphan_set.h"
#include "quorum/vnode/quarantine.h"
#include "quorum/vnode/summary.h"
#include "quorum/vnode/vnodes.h"

enum {
    INTERVALS_MAX = 65536,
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

static void put_dots(const struct vnode *vnode, struct buf *list)
{
    struct dotset dots = {0};

    dotset_copy(&dots, &vnode->clock);
    dotset_join(&dots, &vnode->stored);
    dotset_encode(&dots, list);
    dotset_release(&dots);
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
    buf_put_u8(&list, known);
    put_dots(&transfers->vnodes->partitions[partition], &list);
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

/* Compare the entries of a list with the local slots of `all`. Without `usable`, all differ. */
static struct slot_difference compare_slots(const struct transfers *transfers,
                                            struct slot_difference all, struct bytes entries,
                                            bool usable)
{
    uint64_t gap_max = transfers->env->config->transfer_chunk_keys * VERSION_COST / GAP_DIVISOR;
    struct slot_difference difference = {all.end, all.end, 0};
    uint64_t gap = 0; /* The cost of the equal slots since the last differing one. */
    uint32_t gap_begin = all.end;
    size_t at = 0;

    ASSERT(entries.size % ENTRY_SIZE == 0);
    for (uint32_t slot = all.first; slot < all.end; slot++) {
        bool listed = at < entries.size && be16_at(entries.data + at) == slot;
        uint64_t digest = listed ? be64_at(entries.data + at + 2) : DIGEST_EMPTY;
        uint64_t cost = listed ? be64_at(entries.data + at + 10) : 0;
        at += listed ? ENTRY_SIZE : 0;
        if (usable && digest != DIGEST_UNKNOWN &&
            (digest == summary_slot_digest(transfers->summary, slot) ||
             (listed && MUTANT(transfer_skips_differing_slot)))) {
            gap += cost;
            difference.end = gap > gap_max ? MIN(difference.end, gap_begin) : difference.end;
            continue;
        }
        if (difference.first == all.end) {
            difference.first = gap > gap_max ? slot : all.first;
        }
        difference.cost += cost;
        gap = 0;
        gap_begin = slot + 1;
    }
    ASSERT(difference.first < difference.end || difference.first == all.end);
    return at == entries.size ? difference : all;
}

struct slot_difference digest_compare(const struct transfers *transfers,
                                      const struct transfer *transfer, struct bytes list)
{
    const struct vnode *vnode = &transfers->vnodes->partitions[transfer->partition];
    struct slot_difference all = {0};
    struct reader in = reader_of(list);
    struct dotset dots = {0};

    partition_slots(transfers->env, transfer->partition, &all.first, &all.end);
    all.first =
        transfer_next_slot(transfers, transfer->partition, buf_bytes(&transfer->progress.cursor));
    ASSERT(all.first <= all.end);
    bool usable = reader_u8(&in) == 1 && may_skip(transfers, transfer);
    bool valid =
        dotset_decode(&dots, &in, INTERVALS_MAX) == OK && reader_left(&in) % ENTRY_SIZE == 0;
    /* A new vnode must also get the tombstones that it covers (restore_tombstones in receive.c). */
    bool covered = valid && usable && transfer->progress.reason == SYNC_DRAINING &&
                   dotset_covers(&vnode->clock, &dots);
    dotset_release(&dots);
    if (covered) {
        return (struct slot_difference){all.end, all.end, 0};
    }
    return valid ? compare_slots(transfers, all, (struct bytes){in.at, reader_left(&in)}, usable)
                 : all;
}
