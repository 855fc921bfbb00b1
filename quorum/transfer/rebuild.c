#include "quorum/transfer/rebuild.h"

#include "base/hash.h"
#include "base/mutant.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/round/round.h"
#include "quorum/transfer/handoff.h"
#include "quorum/transfer/push.h"
#include "quorum/transfer/transfer.h"
#include "quorum/vnode/health.h"
#include "quorum/vnode/quarantine.h"
#include "quorum/vnode/store.h"
#include "quorum/vnode/vnodes.h"

void rebuild_begin(struct transfers *transfers, uint16_t partition)
{
    ASSERT(!vnode_is_untrusted(transfers->vnodes, partition));
    push_begin(transfers, partition);
    /* The next report keeps other replicas from rebuilding. */
    vnodes_notify_rebuild(transfers->vnodes);
    rounds_on_rebuild(transfers->rounds, partition);
}

/* Compute the dots that all replicas have applied; catchup_end restores them after the rebuild.
 * Other corrupt replicas send no dot set. Without these dots, no replica would know after the last
 * rebuild which versions were replaced long ago, and a stale node could bring them back. */
static void common_dots(const struct transfers *transfers, uint16_t index, struct dotset *common)
{
    const struct env *env = transfers->env;
    const struct vnode *partition = &transfers->vnodes->partitions[index];
    unsigned count;
    const uint16_t *replicas = replicas_of(env, index, &count);

    ASSERT(common->count == 0);
    if (count > 1) {
        dotset_copy(common, &partition->vector);
    }
    for (unsigned i = 0; i < count; i++) {
        if (replicas[i] == env->options.self || replica_is_lost(env, index, i)) {
            continue;
        }
        if (!partition->report_valid[i]) {
            common->count = 0;
            return;
        }
        dotset_intersect(common, &partition->reports[i]);
    }
}

/* Return the keys that are lost once the unreadable records are discarded. A rebuild that restarts
 * passes on its own set. The caller owns the result. */
static struct lost_keys take_lost_keys(struct transfers *transfers, uint16_t partition)
{
    struct lost_keys lost = {.is_complete = true};
    size_t count;
    const struct bytes *keys = quarantine_keys(transfers->quarantine, partition, &count);

    if (vnode_is_untrusted(transfers->vnodes, partition)) {
        lost = transfers->by_partition[partition]->lost;
        transfers->by_partition[partition]->lost = (struct lost_keys){0};
    }
    if (health_may_lack_siblings(transfers->health, partition) || count == 0) {
        lost.is_complete = false; /* Unreadable records do not explain the damage. */
    }
    for (size_t i = 0; i < count; i++) {
        (void)map_set(&lost.hashes, hash_xxh3(keys[i]), transfers);
    }
    return lost;
}

bool rebuild_may_have_lost(const struct transfer *transfer, struct bytes key)
{
    return !transfer->lost.is_complete || map_get(&transfer->lost.hashes, hash_xxh3(key)) != NULL;
}

/* Discard the dot set, the log and the unreadable records, and start or restart the transfer. */
static void rebuild_discard(struct transfers *transfers, uint16_t partition)
{
    const struct transfer *transfer = transfers->by_partition[partition];
    struct lost_keys lost = take_lost_keys(transfers, partition);
    struct dotset common;

    dotset_init(&common);
    if (vnode_is_untrusted(transfers->vnodes, partition)) {
        dotset_copy(&common, &transfer->goal); /* This is a restart. */
    } else if (!MUTANT(rebuild_drops_vector)) {
        common_dots(transfers, partition, &common);
    }
    health_on_rebuild(transfers->health, partition);
    /* One batch holds all of this, so no crash leaves a dot set without its records. */
    transfer_discard_vnode(transfers, partition);
    transfer_begin(transfers, partition, TRANSFER_CORRUPT);
    transfers->by_partition[partition]->lost = lost;
    dotset_join(&transfers->by_partition[partition]->goal, &common);
    transfer_save(transfers, transfers->by_partition[partition]);
    dotset_release(&common);
    vnodes_notify_rebuild(transfers->vnodes);
    /* This comes last: a completed request starts the next one, which must see the transfer. */
    rounds_on_discard(transfers->rounds, partition);
}

void rebuild_restart(struct transfers *transfers, uint16_t partition)
{
    ASSERT(vnode_is_untrusted(transfers->vnodes, partition));
    if (vnode_transfer_reason(transfers->vnodes, partition) == TRANSFER_DATA_LOSS) {
        bool is_accepted = transfers->by_partition[partition]->is_accepted;
        transfer_reset_vnode(transfers, partition);
        transfer_begin(transfers, partition, TRANSFER_DATA_LOSS);
        transfers->by_partition[partition]->is_accepted = is_accepted;
        transfers->by_partition[partition]->merges_all = is_accepted;
        transfer_save(transfers, transfers->by_partition[partition]);
        (void)store_discard_partition(transfers->store, partition);
        return;
    }
    rebuild_discard(transfers, partition);
}

/* Cancel the push phase, and return the vnode to its previous state. */
static void cancel_push(struct transfers *transfers, uint16_t partition)
{
    ASSERT(transfers->by_partition[partition]->progress.sending_writes);
    push_stop(transfers, partition);
    vnodes_notify_status(transfers->vnodes, partition);
    vnodes_notify_rebuild(transfers->vnodes); /* The other replicas may count this one again. */
    handoff_next(transfers, partition);
}

void rebuild_push_step(struct transfers *transfers, struct transfer *transfer)
{
    switch (push_advance(transfers, transfer)) {
    case PUSH_CONTINUES:
        break;
    case PUSH_DONE:
        rebuild_discard(transfers, transfer->partition);
        break;
    case PUSH_IMPOSSIBLE:
        /* The other replicas need this one, and nothing is discarded yet. */
        cancel_push(transfers, transfer->partition);
        break;
    }
}
