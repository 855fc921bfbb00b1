/* quorum/transfer/rebuild.c - rebuilds a corrupt vnode from the other replicas
 * (model/partition_model.py).
 *
 *   ready ---> push phase ---> transfer (SYNC_CORRUPT) ---> ready
 *     ^            |
 *     +------------+ another replica is down or rebuilding
 *
 * A corrupt vnode has dots in its dot set whose records are missing or wrong. A merge under that
 * dot set would treat the missing versions as replaced, so the dot set must be discarded. But the
 * vnode may hold writes that no other replica has, and only this vnode knows what they replaced.
 *
 * The rebuild therefore begins with a push phase. The vnode counts toward no quorum and coordinates
 * nothing, while it sends the other replicas the logged writes that they lack. It then discards its
 * dot set and log, and merges as many whole copies as after a data loss. A dot that only this vnode
 * had does not return to its dot set, or the replicas would differ forever. No dot is issued twice,
 * because the counter is kept.
 *
 * A write that only this vnode had, in an unreadable record, is lost. No other node acknowledged
 * it. */
#include "quorum/transfer/rebuild.h"

#include "base/mutant.h"
#include "quorum/coordinator/reroute.h"
#include "quorum/env/env.h"
#include "quorum/env/members.h"
#include "quorum/env/placement.h"
#include "quorum/record/message.h"
#include "quorum/replica/missed_writes.h"
#include "quorum/transfer/catchup.h"
#include "quorum/transfer/source.h"
#include "quorum/transfer/transfer.h"
#include "quorum/vnode/health.h"
#include "quorum/vnode/observer.h"
#include "quorum/vnode/status.h"
#include "quorum/vnode/store_discard.h"
#include "quorum/vnode/vnodes.h"

enum {
    PUSH_TIMEOUT_MS = 10000, /* The push phase ends even if a slow replica still lacks writes. */
    /* With two anti-entropy rounds, the time until a report reflects a push. */
    REPORT_DELAY_MS = 500,
};

void rebuild_begin(struct transfers *transfers, uint16_t partition)
{
    ASSERT(!vnode_is_untrusted(transfers->vnodes, partition));
    catchup_begin_push(transfers, partition);
    /* The next report keeps other replicas from rebuilding. */
    vnodes_notify_rebuild(transfers->vnodes);
    reroute_on_rebuild(transfers->coordinator, partition);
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
        dotset_copy(common, &partition->clock);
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

/* Discard the dot set, the log and the unreadable records, and start or restart the transfer. */
static void rebuild_discard(struct transfers *transfers, uint16_t partition)
{
    const struct transfer *transfer = transfers->by_partition[partition];
    struct dotset before, common;

    dotset_init(&before);
    dotset_init(&common);
    dotset_copy(&before, &transfers->vnodes->partitions[partition].clock);
    if (vnode_is_untrusted(transfers->vnodes, partition)) {
        dotset_copy(&common, &transfer->goal); /* This is a restart. */
    } else if (!MUTANT(rebuild_drops_vector)) {
        common_dots(transfers, partition, &common);
    }
    health_on_rebuild(transfers->health, partition);
    /* One batch holds all of this, so no crash leaves a dot set without its records. */
    transfer_discard_vnode(transfers, partition);
    transfer_begin(transfers, partition, SYNC_CORRUPT);
    dotset_join(&transfers->by_partition[partition]->goal,
                MUTANT(rebuild_claims_lost_dots) ? &before : &common);
    transfer_save(transfers, transfers->by_partition[partition]);
    dotset_release(&before);
    dotset_release(&common);
    vnodes_notify_rebuild(transfers->vnodes);
    /* This comes last: a completed request starts the next one, which must see the transfer. */
    reroute_on_vnode_reset(transfers->coordinator, partition);
}

void rebuild_restart(struct transfers *transfers, uint16_t partition)
{
    ASSERT(vnode_is_untrusted(transfers->vnodes, partition));
    if (vnode_sync_reason(transfers->vnodes, partition) == SYNC_DATA_LOSS) {
        bool is_accepted = transfers->by_partition[partition]->is_accepted;
        transfer_reset_vnode(transfers, partition);
        transfer_begin(transfers, partition, SYNC_DATA_LOSS);
        transfers->by_partition[partition]->is_accepted = is_accepted;
        transfers->by_partition[partition]->merges_all = is_accepted;
        transfer_save(transfers, transfers->by_partition[partition]);
        (void)store_discard_partition(transfers->store, partition);
        return;
    }
    rebuild_discard(transfers, partition);
}

/* Send a replica the logged writes that it lacks, as if it had pulled them. Return false if the
 * previous push did not change its dot set: then its copy is corrupt too, or the writes are
 * unreadable here. */
static bool push_to_replica(struct transfers *transfers, struct transfer *transfer, int replica,
                            uint16_t member)
{
    const struct vnode *partition = &transfers->vnodes->partitions[transfer->partition];
    struct message_clock clock = {.partition = transfer->partition,
                                  .clock = partition->reports[replica]};
    struct message pull = {.type = MESSAGE_PULL,
                           .partition = transfer->partition,
                           .epoch = transfers->env->replicas[transfer->partition].epoch,
                           .pull.clock = &clock};
    uint64_t digest = dotset_digest(&clock.clock) | 1; /* 0 means that nothing was pushed. */

    ASSERT(replica >= 0);
    ASSERT(member != transfers->env->options.self);
    if (transfer->pushed_digests[replica] == digest) {
        return false;
    }
    transfer->pushed_digests[replica] = digest;
    missed_writes_on_request(transfers->store, member, &pull);
    return true;
}

/* Push to each source that lacks some of this vnode's writes, if a push is due. Set `done` if no
 * source can gain more. Return false if a source is down or rebuilding. */
static bool push_to_replicas(struct transfers *transfers, struct transfer *transfer, bool *done)
{
    struct env *env = transfers->env;
    const struct vnode *partition = &transfers->vnodes->partitions[transfer->partition];
    bool due = env->now.ns >= transfer->push_at_ns;
    unsigned count;
    const uint16_t *sources = transfer_sources(transfers, transfer, &count);

    ASSERT(transfer->progress.reason == SYNC_CORRUPT);
    *done = true;
    for (unsigned i = 0; i < count; i++) {
        int replica = replica_index(env, transfer->partition, sources[i]);
        if (sources[i] == env->options.self || replica < 0 ||
            replica_is_lost(env, transfer->partition, (unsigned)replica)) {
            continue;
        }
        if (partition->peers_rebuilding != 0 || !member_is_live(env, sources[i])) {
            return false;
        }
        bool has = partition->report_valid[replica] &&
                   dotset_covers(&partition->reports[replica], &transfer->goal);
        bool pending = !has && (!due || !partition->report_valid[replica] ||
                                push_to_replica(transfers, transfer, replica, sources[i]));
        *done = *done && !pending;
    }
    if (due) {
        transfer->push_at_ns =
            env->now.ns +
            (uint64_t)(2 * env->options.clock_exchange_ms + REPORT_DELAY_MS) * 1000000;
    }
    return true;
}

void rebuild_push_step(struct transfers *transfers, struct transfer *transfer)
{
    uint64_t waited_ns = transfers->env->now.ns - transfer->requested_ns;
    uint16_t partition = transfer->partition;
    bool done;

    ASSERT(transfer->progress.sending_writes);
    if (!push_to_replicas(transfers, transfer, &done)) {
        /* The other replicas need this one, and nothing is discarded yet. */
        catchup_cancel_push(transfers, partition);
    } else if (done || waited_ns >= (uint64_t)PUSH_TIMEOUT_MS * 1000000 ||
               MUTANT(rebuild_without_flush)) {
        rebuild_discard(transfers, partition);
    }
}
