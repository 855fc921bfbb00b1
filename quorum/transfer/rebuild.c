/* quorum/transfer/rebuild.c - a damaged copy becomes one of the others' again
 * (model/partition_model.py).
 *
 *      READY --its turn, all others are there--> telling --they have all that it had, or time is
 * up--> ^                                          |        SYNC_CORRUPT --joined enough--> READY
 *        +------------one of them is away-----------+
 *
 * A record is gone or not what it was, and the clock claims it: who joined others with that clock
 * would leave out what is lacking. So the clock has to go. But it may hold writes that nobody else
 * has, and only it knows what those replaced. Hence the copy *tells* first: it counts in no quorum
 * and coordinates nothing, so that nothing is added, while the others are sent from its log what
 * they lack. Then clock and log are given up, and the full states of as many
 * others as an amnesiac needs are joined. No dot comes back into the clock that only we had: owners
 * would differ about it for ever. No dot is issued again: the last one is kept
 * (quorum/transfer/cleanup.c).
 *
 * What only this copy had of an unreadable record is lost; nobody had acknowledged it but us. */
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
    PUSH_TIMEOUT_MS = 10000, /* Somebody may take it too slowly. */
    REPORT_DELAY_MS = 500,   /* What was sent is in the clocks of the next exchange but one. */
};

void rebuild_begin(struct transfers *transfers, uint16_t partition)
{
    ASSERT(!vnode_is_untrusted(transfers->vnodes, partition));
    catchup_begin_push(transfers, partition);
    vnodes_notify_rebuild(transfers->vnodes); /* Nobody else must begin the same. */
    reroute_on_rebuild(transfers->coordinator, partition);
}

/* What all owners have applied. Others that are damaged as well send no clock, and after the last
 * of them had been healed nobody would know what was replaced long ago: who has missed that, or has
 * left, would bring it back. So this is claimed again at the end, when what they hold of it is here
 * (catchup_end). None of them lacks it, so nobody waits for it. */
static void common_dots(const struct transfers *transfers, uint16_t index, struct dotset *common)
{
    const struct env *env = transfers->env;
    const struct vnode *partition = &transfers->vnodes->partitions[index];
    unsigned count;
    const uint16_t *replicas = replicas_of(env, index, &count);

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

/* Clock, log and unreadable records go; SYNC_CORRUPT begins, or begins anew. */
static void rebuild_discard(struct transfers *transfers, uint16_t partition)
{
    const struct transfer *transfer = transfers->by_partition[partition];
    struct dotset before, common;

    dotset_init(&before);
    dotset_init(&common);
    dotset_copy(&before, &transfers->vnodes->partitions[partition].clock);
    if (vnode_is_untrusted(transfers->vnodes, partition)) {
        dotset_copy(&common, &transfer->goal); /* It begins anew. */
    } else if (!MUTANT(rebuild_drops_vector)) {
        common_dots(transfers, partition, &common);
    }
    health_on_rebuild(transfers->health, partition);
    /* All in one batch: no crash finds a clock without what it claims. */
    transfer_discard_vnode(transfers, partition);
    transfer_begin(transfers, partition, SYNC_CORRUPT);
    dotset_join(&transfers->by_partition[partition]->goal,
                MUTANT(rebuild_claims_lost_dots) ? &before : &common);
    transfer_save(transfers, transfers->by_partition[partition]);
    dotset_release(&before);
    dotset_release(&common);
    vnodes_notify_rebuild(transfers->vnodes);
    /* Last: who is told begins the next operation at once, which must find the vnode SYNCING. */
    reroute_on_vnode_reset(transfers->coordinator, partition);
}

void rebuild_restart(struct transfers *transfers, uint16_t partition)
{
    if (vnode_sync_reason(transfers->vnodes, partition) == SYNC_DATA_LOSS) {
        transfer_reset_vnode(transfers, partition);
        transfer_begin(transfers, partition, SYNC_DATA_LOSS);
        (void)store_discard_partition(transfers->store, partition);
        return;
    }
    rebuild_discard(transfers, partition);
}

/* Send an owner what it lacks and our log has, as if it had asked. Return false when that was done
 * before and its clock is what it was: its own copy is damaged as well, or what it lacks is what
 * cannot be read here. */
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
    uint64_t digest = dotset_digest(&clock.clock) | 1; /* 0: it was sent nothing. */

    if (transfer->pushed_digests[replica] == digest) {
        return false;
    }
    transfer->pushed_digests[replica] = digest;
    missed_writes_on_request(transfers->store, member, &pull);
    return true;
}

/* Do all whose states will be joined have what we had? Who does not is told, and looked at again
 * when its clock must have come. Return false when one of them is not there. */
static bool push_to_replicas(struct transfers *transfers, struct transfer *transfer, bool *done)
{
    struct env *env = transfers->env;
    const struct vnode *partition = &transfers->vnodes->partitions[transfer->partition];
    bool due = env->now.ns >= transfer->push_at_ns;
    unsigned count;
    const uint16_t *sources = transfer_sources(transfers, transfer, &count);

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

bool rebuild_push_step(struct transfers *transfers, struct transfer *transfer)
{
    uint64_t waited_ns = transfers->env->now.ns - transfer->requested_ns;
    uint16_t partition = transfer->partition;
    bool done;

    ASSERT(transfer->progress.sending_writes);
    if (!push_to_replicas(transfers, transfer, &done)) {
        catchup_cancel_push(transfers, partition); /* They need us; nothing is lost yet. */
        return false;
    }
    if (done || waited_ns >= (uint64_t)PUSH_TIMEOUT_MS * 1000000 || MUTANT(rebuild_without_flush)) {
        rebuild_discard(transfers, partition);
        return false;
    }
    return true;
}
