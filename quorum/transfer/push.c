#include "quorum/transfer/push.h"

#include "base/mutant.h"
#include "base/time_units.h"
#include "quorum/env/env.h"
#include "quorum/env/members.h"
#include "quorum/env/placement.h"
#include "quorum/record/message.h"
#include "quorum/replica/missed_writes.h"
#include "quorum/transfer/catch_up.h"
#include "quorum/transfer/transfer.h"
#include "quorum/vnode/vnodes.h"

#include <string.h>

enum {
    PUSH_TIMEOUT_MS = 10000, /* The push phase ends even if a slow replica still lacks writes. */
    /* A push shows in the replica's reports within two rounds of anti-entropy plus this time. */
    REPORT_DELAY_MS = 500,
    /* A replica can be suspect for a moment only because its queue is full. The push phase waits
     * this long for it. */
    PUSH_SUSPECT_MS = 250,
};

void push_begin(struct transfers *transfers, uint16_t partition, const struct transfer_kind *kind)
{
    struct vnode *vnode = &transfers->vnodes->partitions[partition];
    struct transfer *interrupted = transfers->by_partition[partition];
    uint64_t now_ns = transfers->env->now.ns;
    struct push_phase push = {.began_ns = now_ns, .all_live_ns = now_ns};

    if (interrupted != NULL) {
        push.interrupted_kind = interrupted->kind;
        dotset_copy(&push.interrupted_dots, &interrupted->catch_up.wanted_dots);
        transfer_free(transfers, interrupted);
    }
    dotset_copy(&push.own_dots, &vnode->vector);
    transfer_new(transfers, partition, kind)->push = push;
    vnode_mark_changed(vnode);
    transfer_schedule_by(&transfers->schedule, 0);
}

void push_release(struct transfer *transfer)
{
    dotset_release(&transfer->push.own_dots);
    dotset_release(&transfer->push.interrupted_dots);
}

void push_stop(struct transfers *transfers, uint16_t partition)
{
    struct transfer *transfer = transfers->by_partition[partition];
    const struct transfer_kind *interrupted_kind = transfer->push.interrupted_kind;
    struct dotset wanted_dots;

    dotset_init(&wanted_dots);
    dotset_copy(&wanted_dots, &transfer->push.interrupted_dots);
    transfer_free(transfers, transfer);
    vnode_mark_changed(&transfers->vnodes->partitions[partition]);
    transfers->env->stats.scrub_rebuilds_cancelled++;
    if (wanted_dots.count > 0) {
        catch_up_resume(transfers, partition, interrupted_kind, &wanted_dots);
    } else {
        /* If the phase has interrupted a join or a drain, the record of that is still stored. */
        transfer_delete_record(transfers, partition);
    }
    dotset_release(&wanted_dots);
}

/* Send a replica the logged writes that it lacks, as if it had pulled them. If the previous push
 * has not changed the replica's dot set, another one would not either: its copy is corrupt too, or
 * the writes are unreadable here. In that case, send nothing and return false. */
static bool push_to_replica(struct transfers *transfers, struct transfer *transfer, int replica,
                            uint16_t member)
{
    const struct vnode *partition = &transfers->vnodes->partitions[transfer->partition];
    struct message_vector vector = {.partition = transfer->partition,
                                    .vector = partition->reports[replica]};
    struct message pull = {.type = MESSAGE_PULL,
                           .partition = transfer->partition,
                           .epoch = transfers->env->replicas[transfer->partition].epoch,
                           .pull.vector = &vector};
    uint64_t digest = dotset_digest(&vector.vector) | 1; /* 0 means that nothing was pushed. */

    ASSERT(replica >= 0);
    ASSERT(member != transfers->env->options.self);
    if (transfer->push.digests[replica] == digest) {
        return false;
    }
    transfer->push.digests[replica] = digest;
    missed_writes_on_request(transfers->store, member, &pull);
    return true;
}

/* Return the replica index of a source, or -1 if it is this node or has been removed from the
 * cluster. */
static int push_target(const struct env *env, uint16_t partition, uint16_t source)
{
    int replica = source != env->options.self ? replica_index(env, partition, source) : -1;

    return replica >= 0 && !replica_is_lost(env, partition, (unsigned)replica) ? replica : -1;
}

/* Return the worst state among the targets of the push. One that is rebuilding counts as down. */
static enum reach push_reach(const struct transfers *transfers, const struct transfer *transfer)
{
    const struct env *env = transfers->env;
    enum reach worst = REACH_LIVE;
    unsigned count;
    const uint16_t *sources = transfer->kind->sources(transfer, &count);

    for (unsigned i = 0; i < count; i++) {
        if (push_target(env, transfer->partition, sources[i]) < 0) {
            continue;
        }
        bool is_live = member_is_live(env, sources[i]);
        if (transfers->vnodes->partitions[transfer->partition].peers_rebuilding != 0 ||
            (!is_live && !env->members[sources[i]].silent)) {
            return REACH_DOWN;
        }
        if (!is_live) {
            worst = REACH_SUSPECT;
        }
    }
    return worst;
}

/* Push to each source that lacks some of this vnode's writes, if a push is due. All must be live.
 * Return true if no source can gain more. */
static bool push_to_replicas(struct transfers *transfers, struct transfer *transfer)
{
    struct env *env = transfers->env;
    const struct vnode *partition = &transfers->vnodes->partitions[transfer->partition];
    bool due = env->now.ns >= transfer->push.due_ns, done = true;
    unsigned count;
    const uint16_t *sources = transfer->kind->sources(transfer, &count);

    for (unsigned i = 0; i < count; i++) {
        int replica = push_target(env, transfer->partition, sources[i]);
        if (replica < 0) {
            continue;
        }
        bool has = partition->report_valid[replica] &&
                   dotset_covers(&partition->reports[replica], &transfer->push.own_dots);
        bool pending = !has && (!due || !partition->report_valid[replica] ||
                                push_to_replica(transfers, transfer, replica, sources[i]));
        done = done && !pending;
    }
    if (due) {
        transfer->push.due_ns =
            env->now.ns +
            (uint64_t)(2 * env->config->anti_entropy_interval_ms + REPORT_DELAY_MS) * NS_PER_MS;
    }
    return done;
}

enum push_state push_advance(struct transfers *transfers, struct transfer *transfer)
{
    uint64_t now_ns = transfers->env->now.ns;
    enum reach reach = push_reach(transfers, transfer);

    if (reach == REACH_LIVE) {
        transfer->push.all_live_ns = now_ns;
        if (push_to_replicas(transfers, transfer) || MUTANT(rebuild_without_flush) ||
            now_ns - transfer->push.began_ns >= PUSH_TIMEOUT_MS * NS_PER_MS) {
            return PUSH_DONE;
        }
        return PUSH_CONTINUES;
    }
    if (reach == REACH_DOWN || now_ns - transfer->push.all_live_ns >= PUSH_SUSPECT_MS * NS_PER_MS) {
        return PUSH_IMPOSSIBLE;
    }
    /* The last push may have been dropped, so an unchanged report proves nothing. */
    memset(transfer->push.digests, 0, sizeof(transfer->push.digests));
    return PUSH_CONTINUES;
}
