/* quorum/transfer/transfer.c - begins, runs and ends the transfers into this node's vnodes.
 *
 * In order: the durable record; the reasons for a transfer, which are catch-up, cleanup, handoff,
 * rebuild and data loss; the choice of sources; and the steps of all transfers. */
#include "quorum/transfer/transfer.h"

#include "base/mutant.h"
#include "base/time_units.h"
#include "quorum/env/backpressure.h"
#include "quorum/env/env.h"
#include "quorum/env/members.h"
#include "quorum/env/placement.h"
#include "quorum/env/send.h"
#include "quorum/env/throttle.h"
#include "quorum/record/message.h"
#include "quorum/record/meta.h"
#include "quorum/replica/epoch_fence.h"
#include "quorum/replica/missed_writes.h"
#include "quorum/round/round.h"
#include "quorum/transfer/cursor.h"
#include "quorum/transfer/deleter.h"
#include "quorum/transfer/estimate.h"
#include "quorum/transfer/receiver.h"
#include "quorum/transfer/send.h"
#include "quorum/transfer/store_epoch.h"
#include "quorum/txn/voter.h"
#include "quorum/vnode/group_commit.h"
#include "quorum/vnode/handoff_state.h"
#include "quorum/vnode/health.h"
#include "quorum/vnode/layer.h"
#include "quorum/vnode/orphan_set.h"
#include "quorum/vnode/quarantine.h"
#include "quorum/vnode/readiness.h"
#include "quorum/vnode/store.h"
#include "quorum/vnode/vnodes.h"

#include <string.h>

enum {
    RECORD_FORMAT = 1,
    RECORD_ACCEPTED = 0x80, /* Flags in the byte of the reason. */
    RECORD_UNSYNCED = 0x40,
    RECORD_MERGES_ALL = 0x20,
    RECORD_INTERVALS_MAX = 65536, /* Limits the memory that a corrupt record can claim. */
};

static struct bytes record_name(struct arena *arena, uint16_t partition)
{
    uint8_t *name = arena_alloc(arena, 3);

    name[0] = 's';
    be16_set(name + 1, partition);
    return (struct bytes){name, 3};
}

/* Return the counter that includes the transfers with this reason. */
static uint32_t *count_of(struct transfers *transfers, enum transfer_reason reason)
{
    return reason < TRANSFER_DROPPING || reason == TRANSFER_TRUNCATED
               ? &transfers->catching_up_count
               : &transfers->moving_count;
}

static const struct receiver_hooks RECEIVER_HOOKS;

static void cleanup_on_done(void *context, uint16_t partition);

static struct receiver_rules rules_of(enum transfer_reason reason)
{
    bool has_kept_data = transfer_fetches_missed_writes(reason) || reason == TRANSFER_DRAINING;

    return (struct receiver_rules){
        .rewrites_all = reason == TRANSFER_CORRUPT,
        .takes_over = !has_kept_data,
        .accepts_gaps = !transfer_fetches_missed_writes(reason),
        .is_join = reason == TRANSFER_JOINING,
        .is_drain = reason == TRANSFER_DRAINING,
    };
}

/* Create the transfer of a vnode that has none. Nothing is written to the disk. */
static struct transfer *transfer_new(struct transfers *transfers, uint16_t partition,
                                     enum transfer_reason reason)
{
    struct transfer *transfer = mem_alloc_zero(1, sizeof(*transfer));

    ASSERT(reason != TRANSFER_NONE);
    ASSERT(transfers->by_partition[partition] == NULL);
    transfer->partition = partition;
    transfer->progress.reason = reason;
    transfer->all = transfers;
    transfer->receiver = receiver_new(&(struct receiver_options){
        .layer = transfers->layer,
        .voter = transfers->voter,
        .schedule = &transfers->schedule,
        .throttle = &transfers->receives,
        .bytes_received = &transfers->env->stats.transfer_bytes_by_reason[reason],
        .hooks = &RECEIVER_HOOKS,
        .context = transfer,
        .partition = partition,
        .rules = rules_of(reason),
    });
    transfer->progress.position = receiver_position(transfer->receiver);
    if (reason == TRANSFER_DROPPING) {
        transfer->deleter = deleter_new(&(struct deleter_options){
            .layer = transfers->layer,
            .schedule = &transfers->schedule,
            .throttle = &transfers->deletes,
            .partition = partition,
            .on_done = cleanup_on_done,
            .context = transfers,
        });
    }
    dotset_init(&transfer->interrupted_goal);
    dotset_init(&transfer->goal);
    (*count_of(transfers, reason))++;
    transfer_schedule_by(&transfers->schedule, 0);
    transfers->by_partition[partition] = transfer;
    vnode_set_transfer(transfers->vnodes, partition, &transfer->progress);
    return transfer;
}

static void forget_gaps(struct transfers *transfers, struct transfer *transfer)
{
    if (transfer->gaps == NULL) {
        return;
    }
    transfers->blocked_count -= transfer->gaps->is_blocked;
    for (size_t i = 0; i < ARRAY_COUNT(transfer->gaps->dots); i++) {
        dotset_release(&transfer->gaps->dots[i]);
    }
    mem_free(transfer->gaps);
    transfer->gaps = NULL;
}

/* Free a transfer. Its durable record stays. */
static void transfer_free(struct transfers *transfers, struct transfer *transfer)
{
    ASSERT(transfers->by_partition[transfer->partition] == transfer);
    ASSERT(*count_of(transfers, transfer->progress.reason) > 0);
    transfers->by_partition[transfer->partition] = NULL;
    vnode_set_transfer(transfers->vnodes, transfer->partition, NULL);
    receiver_free(transfer->receiver);
    deleter_free(transfer->deleter);
    forget_gaps(transfers, transfer);
    dotset_release(&transfer->goal);
    dotset_release(&transfer->interrupted_goal);
    (*count_of(transfers, transfer->progress.reason))--;
    mem_free(transfer);
}

/* Write the durable record of a transfer to the open batch. The record: format u8, reason u8,
 * sender u16, merged_count u8, one u16 per merged member, cursor size varint, cursor, the dot set
 * of the chunks, the goal. */
static void transfer_save(struct transfers *transfers, const struct transfer *transfer)
{
    static const struct transfer_position START;
    const struct transfer_position *position =
        receiver_has_gap(transfer->receiver) ? &START : receiver_position(transfer->receiver);
    struct buf value;

    ASSERT(transfer->merged_count <= QUORUM_REPLICAS_MAX);
    buf_init(&value, SIZE_MAX);
    buf_put_u8(&value, RECORD_FORMAT);
    buf_put_u8(&value,
               (uint8_t)(transfer->progress.reason | (transfer->is_accepted ? RECORD_ACCEPTED : 0) |
                         (transfer->is_unsynced ? RECORD_UNSYNCED : 0) |
                         (transfer->is_unsynced && transfer->merges_all ? RECORD_MERGES_ALL : 0)));
    buf_put_be16(&value, receiver_sender(transfer->receiver));
    buf_put_u8(&value, transfer->merged_count);
    for (unsigned i = 0; i < transfer->merged_count; i++) {
        buf_put_be16(&value, transfer->merged[i]);
    }
    buf_put_varint(&value, position->cursor.size);
    buf_put_bytes(&value, buf_bytes(&position->cursor));
    dotset_encode(&position->vector, &value);
    dotset_encode(&transfer->goal, &value);
    group_commit_set_meta(transfers->commit,
                          record_name(&transfers->env->step, transfer->partition),
                          arena_copy_bytes(&transfers->env->step, buf_bytes(&value)));
    group_commit_require_sync(transfers->commit); /* The sender may delete its copy afterwards. */
    buf_release(&value);
}

enum err transfer_recover(struct transfers *transfers, uint16_t partition, struct bytes value)
{
    struct reader in = reader_of(value);

    if (partition >= transfers->env->options.partitions_count ||
        transfers->by_partition[partition] != NULL) {
        return ERR_MALFORMED;
    }
    if (reader_u8(&in) != RECORD_FORMAT) {
        return ERR_UNSUPPORTED;
    }
    uint8_t flagged = reader_u8(&in), reason = flagged & (RECORD_MERGES_ALL - 1);
    uint16_t sender = reader_be16(&in);
    uint8_t merged = reader_u8(&in);
    if (reason == TRANSFER_NONE || reason >= TRANSFER_REASONS || merged > QUORUM_REPLICAS_MAX) {
        return ERR_MALFORMED;
    }
    struct transfer *transfer = transfer_new(transfers, partition, (enum transfer_reason)reason);
    uint8_t flags = reason == TRANSFER_DATA_LOSS ? flagged : 0;
    transfer->is_accepted = (flags & RECORD_ACCEPTED) != 0;
    transfer->is_unsynced = (flags & RECORD_UNSYNCED) != 0;
    transfer->merges_all = (flags & (RECORD_MERGES_ALL | RECORD_ACCEPTED)) != 0;
    transfer->merged_count = merged;
    for (unsigned i = 0; i < merged; i++) {
        transfer->merged[i] = reader_be16(&in);
    }
    size_t size = (size_t)reader_varint(&in);
    struct bytes cursor = reader_bytes(&in, size);
    struct dotset vector;
    dotset_init(&vector);
    enum err err = in.failed || !transfer_cursor_is_valid(transfers->env, partition, cursor)
                       ? ERR_MALFORMED
                       : dotset_decode(&vector, &in, RECORD_INTERVALS_MAX);
    if (err == OK) {
        receiver_recover(transfer->receiver, sender, cursor, &vector);
        err = dotset_decode(&transfer->goal, &in, RECORD_INTERVALS_MAX);
    }
    dotset_release(&vector);
    if (err != OK || !reader_done(&in)) {
        transfer_free(transfers, transfer);
        return ERR_MALFORMED;
    }
    return OK;
}

/* Begin a transfer into a vnode, in place of any other, and record it in the open batch. */
static void transfer_begin(struct transfers *transfers, uint16_t partition,
                           enum transfer_reason reason)
{
    struct vnode *p = &transfers->vnodes->partitions[partition];

    ASSERT(reason != TRANSFER_NONE);
    if (transfers->by_partition[partition] != NULL) {
        transfer_free(transfers, transfers->by_partition[partition]);
    }
    struct transfer *transfer = transfer_new(transfers, partition, reason);
    transfers->env->stats.transfers_started +=
        transfer_fetches_missed_writes(reason) || reason == TRANSFER_DATA_LOSS;
    vnode_mark_changed(p); /* The next report announces the transfer. */
    transfer_save(transfers, transfer);
}

/* Empty a vnode's dot set and dot log, durably with the open batch. The records stay. */
static void transfer_reset_vnode(struct transfers *transfers, uint16_t index)
{
    transfer_send_on_reset(transfers, index);
    vnode_reset(transfers->vnodes, index);
}

void transfer_discard_vnode(struct transfers *transfers, uint16_t index)
{
    handoff_state_keep_last_dot(transfers->vnodes, index);
    transfer_reset_vnode(transfers, index);
    (void)store_discard_partition(transfers->store, index);
    handoff_state_void_log(transfers->vnodes, index);
}

/* Delete the durable record of a vnode's transfer, in the open batch. */
static void transfer_delete_record(struct transfers *transfers, uint16_t partition)
{
    ASSERT(transfers->by_partition[partition] == NULL);
    group_commit_put_meta(transfers->commit, record_name(&transfers->env->step, partition), NULL);
    group_commit_require_sync(transfers->commit);
}

/* Return the candidate sources, borrowed, and set `count`. The list may include this node. */
static const uint16_t *transfer_sources(const struct transfers *transfers,
                                        const struct transfer *transfer, unsigned *count)
{
    const struct env *env = transfers->env;
    const struct replica_sets *replicas = &env->replica_sets[transfer->partition];

    if (transfer_fetches_missed_writes(transfer->progress.reason)) {
        return replicas_of(env, transfer->partition, count);
    }
    if (transfer->progress.reason == TRANSFER_DRAINING) {
        *count = replicas->leaving_count;
        return replicas->leaving;
    }
    const struct replica_set *set = placement_authoritative_set(env, transfer->partition);
    *count = set->count;
    return set->members;
}

/* The catch-up of a vnode. In TRANSFER_TRUNCATED the vnode has lost nothing that it acknowledged,
 * and keeps counting toward quorums (model/catch_up_model.py). In the other states it counts toward
 * none.
 *
 *   state           entered when                              ends when
 *   TRANSFER_TRUNCATED  no live replica's log has a missed write  the missing dots have arrived
 *   TRANSFER_SUSPECT    a replica shows no trace of such a write  the missing dots have arrived
 *   TRANSFER_DATA_LOSS  the node may have lost data               enough replicas are merged
 *   TRANSFER_CORRUPT    a record is corrupt or missing            enough replicas are merged */

/* Begin the push phase of a rebuild. The phase is not durable: a restart returns the
 * vnode to its previous state. */
static void catchup_begin_push(struct transfers *transfers, uint16_t partition)
{
    struct vnode *p = &transfers->vnodes->partitions[partition];
    enum transfer_reason interrupted = vnode_transfer_reason(transfers->vnodes, partition);
    struct dotset missing;

    dotset_init(&missing);
    if (transfers->by_partition[partition] != NULL) {
        /* Remember the goal, in case the push is cancelled. */
        dotset_copy(&missing, &transfers->by_partition[partition]->goal);
        transfer_free(transfers, transfers->by_partition[partition]);
    }
    struct transfer *transfer = transfer_new(transfers, partition, TRANSFER_CORRUPT);
    transfer->progress.sending_writes = true;
    transfer->was_suspect = interrupted == TRANSFER_SUSPECT;
    transfer->push_began_ns = transfer->all_live_ns = transfers->env->now.ns;
    dotset_copy(&transfer->goal, &p->vector);
    dotset_copy(&transfer->interrupted_goal, &missing);
    dotset_release(&missing);
    vnode_mark_changed(p);
    transfer_schedule_by(&transfers->schedule, 0);
}

/* Return a vnode to its state before the push phase: ready, or fetching missed writes. */
static void stop_push(struct transfers *transfers, uint16_t partition)
{
    struct vnode *p = &transfers->vnodes->partitions[partition];
    bool was_suspect = transfers->by_partition[partition]->was_suspect;
    struct dotset missing;

    ASSERT(transfers->by_partition[partition]->progress.reason == TRANSFER_CORRUPT);
    dotset_init(&missing);
    dotset_copy(&missing, &transfers->by_partition[partition]->interrupted_goal);
    transfer_free(transfers, transfers->by_partition[partition]);
    vnode_mark_changed(p);
    transfers->env->stats.scrub_rebuilds_cancelled++;
    if (missing.count > 0) {
        transfer_begin(transfers, partition, was_suspect ? TRANSFER_SUSPECT : TRANSFER_TRUNCATED);
        dotset_join(&transfers->by_partition[partition]->goal, &missing);
        transfer_save(transfers, transfers->by_partition[partition]);
    } else {
        transfer_delete_record(transfers, partition); /* That of an interrupted handoff. */
    }
    dotset_release(&missing);
}

/* Cancel the push phase, and return the vnode to its previous state. */
static void catchup_cancel_push(struct transfers *transfers, uint16_t partition)
{
    ASSERT(transfers->by_partition[partition]->progress.sending_writes);
    stop_push(transfers, partition);
    vnodes_notify_status(transfers->vnodes, partition);
    vnodes_notify_rebuild(transfers->vnodes); /* The other replicas may count this one again. */
    handoff_next(transfers, partition);
}

/* End the transfer of a vnode, which must have one, and begin the next step of its handoff, if
 * any. */
static void catchup_end(struct transfers *transfers, uint16_t partition)
{
    struct vnode *p = &transfers->vnodes->partitions[partition];

    ASSERT(transfers->by_partition[partition] != NULL);
    enum transfer_reason reason = transfers->by_partition[partition]->progress.reason;
    ASSERT(!transfers->by_partition[partition]->progress.sending_writes);
    if (reason == TRANSFER_CORRUPT) {
        /* Restore the dots that all replicas had. */
        vnode_claim(p, &transfers->by_partition[partition]->goal);
        transfers->env->stats.scrub_rebuilds_completed++;
        health_recheck(transfers->health);
        vnodes_notify_rebuild(transfers->vnodes); /* Another replica may be waiting to rebuild. */
        vnodes_notify_suspect(transfers->vnodes, partition); /* Scrub the rewritten records. */
    }
    transfer_free(transfers, transfers->by_partition[partition]);
    vnode_mark_changed(p);
    vnodes_notify_caught_up(transfers->vnodes, partition);
    if (reason != TRANSFER_TRUNCATED) {
        vnodes_notify_rebuilt(transfers->vnodes, partition);
    }
    if (transfer_excludes_from_quorum(reason) && reason != TRANSFER_DROPPING) {
        /* The other replicas have yet to learn that this vnode counts again. */
        readiness_reset(transfers->readiness, partition, true /* wait */);
    }
    transfers->env->stats.transfers_completed +=
        transfer_fetches_missed_writes(reason) || reason == TRANSFER_DATA_LOSS;
    transfer_delete_record(transfers, partition);
    orphan_set_retry(transfers->orphans);
    handoff_next(transfers, partition);
}

/* Adapt a vnode's transfer to new replicas: restart it if this replica still needs it, and
 * otherwise cancel it. A cleanup continues. */
static void catchup_on_replicas(struct transfers *transfers, uint16_t index)
{
    struct vnode *partition = &transfers->vnodes->partitions[index];

    if (transfers->by_partition[index] != NULL &&
        transfers->by_partition[index]->progress.sending_writes) {
        stop_push(transfers, index);
    }
    struct transfer *transfer = transfers->by_partition[index];
    if (transfer == NULL || transfer->progress.reason == TRANSFER_DROPPING) {
        return;
    }
    if (vnode_is_catching_up(transfers->vnodes, index) &&
        transfers->env->replicas[index].self >= 0) {
        receiver_restart(transfer->receiver);
        transfer->merged_count = 0;
        transfer->lock_serial = 0;
        forget_gaps(transfers, transfer);
        transfer->refused = transfer->rebuilding = transfer->waiting = transfer->repeats = 0;
        transfer_save(transfers, transfer);
        return;
    }
    transfer_free(transfers, transfer);
    vnode_mark_changed(partition);
    transfer_delete_record(transfers, index);
}

void catchup_begin(struct transfers *transfers, uint16_t index, enum transfer_reason reason,
                   uint32_t replicas)
{
    const struct vnode *partition = &transfers->vnodes->partitions[index];

    ASSERT(transfers->env->replicas[index].self >= 0);
    ASSERT(transfer_fetches_missed_writes(reason));
    transfer_begin(transfers, index, reason);
    for (unsigned i = 0; i < transfers->env->replicas[index].count; i++) {
        if ((replicas >> i & 1) != 0 && partition->report_valid[i]) {
            dotset_join(&transfers->by_partition[index]->goal, &partition->reports[i]);
        }
    }
    transfer_save(transfers, transfers->by_partition[index]);
}

/* Cleanup: deleting a partition of which this node is no longer a replica.
 *
 * The dot set and dot log go first, in one batch that also voids the partition's entries in older
 * log segments. So no restart brings back dots whose keys are gone. The counter of this node's own
 * dots stays forever, because the node may become a replica again. deleter.h then deletes the keys.
 * Until the cleanup ends, the vnode accepts no writes, even if it has become a replica again. */

/* Begin to delete a partition. The replicas must hold all writes that were applied here, or have
 * stopped waiting for them. */
static void cleanup_begin(struct transfers *transfers, uint16_t index)
{
    vnode_clear_tombstones(&transfers->vnodes->partitions[index], SIZE_MAX);
    vnode_unpin_all(&transfers->vnodes->partitions[index]);
    vnode_save_pins(transfers->vnodes, index);
    handoff_state_set_dropped(transfers->vnodes, index);
    handoff_state_set_copied(transfers->vnodes, index, 0);
    transfer_discard_vnode(transfers, index);
    transfer_begin(transfers, index, TRANSFER_DROPPING);
}

static void cleanup_on_done(void *context, uint16_t partition)
{
    struct transfers *transfers = context;

    catchup_end(transfers, partition);
    if (transfers->env->replicas[partition].self >= 0) {
        /* The other replicas leave this one out of their quorums until its next report. */
        vnodes_notify_rebuild(transfers->vnodes);
    }
}

/* Handoff: moving a partition to its new replicas while it serves requests
 * (model/move_model.py).
 *
 *   joint epoch  a new replica     TRANSFER_JOINING: merges the copies of enough old replicas
 *   next epoch   every replica     TRANSFER_DRAINING: merges the copy of each leaving member
 *                a leaving member  keeps its copy until all replicas confirm, then
 *                                  TRANSFER_DROPPING: the cleanup
 *
 * Joining and draining vnodes answer reads and acknowledge writes. That is safe because the old
 * replicas still form quorums in a joint epoch, and because merging is idempotent. An epoch is
 * durable with the batch that is open when it is applied, and so before any response given under
 * it. */

/* Return true if the vnode counts as joined when the transfer ends. */
static bool transfer_joins(const struct transfers *transfers, const struct transfer *transfer)
{
    return transfers->env->replica_sets[transfer->partition].old.count > 0 &&
           !transfer->merges_all && !transfer_fetches_missed_writes(transfer->progress.reason) &&
           transfer->progress.reason != TRANSFER_DRAINING;
}

/* Rule 13 of model/txn_model.py. Return true if the vnode then answers for the voters of earlier
 * attempts. In all other cases, this node has been a voter itself and has its log. */
static bool transfer_succeeds_voters(const struct transfers *transfers,
                                     const struct transfer *transfer)
{
    return (transfer->progress.reason == TRANSFER_DATA_LOSS && !transfer->is_unsynced) ||
           (transfer_joins(transfers, transfer) &&
            handoff_joins_needed(transfers->vnodes, transfer->partition) > 0);
}

/* Record that a transfer has completed. */
static void handoff_on_transfer_done(struct transfers *transfers, const struct transfer *transfer)
{
    uint16_t partition = transfer->partition;

    ASSERT(transfer->progress.reason != TRANSFER_DROPPING);
    if (transfer_succeeds_voters(transfers, transfer)) {
        handoff_state_set_copied(transfers->vnodes, partition,
                                 transfers->env->replicas[partition].epoch);
    }
    if (transfer_joins(transfers, transfer)) {
        handoff_state_set_joined(transfers->vnodes, partition);
    }
}

static void send_drained(struct transfers *transfers, uint16_t partition, uint16_t leaving_member)
{
    struct message message = {
        .type = MESSAGE_CHUNK_REQUEST, .partition = partition, .chunk_request.drained = true};

    ASSERT(handoff_has_drained(transfers->vnodes, partition, leaving_member));
    send_when_durable(transfers->commit, leaving_member, &message,
                      group_commit_newest(transfers->commit));
}

/* Record that the whole copy of a leaving member is merged, and confirm that to the member. */
static void handoff_on_drained(struct transfers *transfers, uint16_t partition,
                               uint16_t leaving_member)
{
    if (replica_sets_is_leaving(&transfers->env->replica_sets[partition], leaving_member) &&
        !handoff_has_drained(transfers->vnodes, partition, leaving_member)) {
        handoff_state_add_drained(transfers->vnodes, partition, leaving_member);
        send_drained(transfers, partition, leaving_member);
    }
}

void handoff_confirm_drained(struct transfers *transfers, uint16_t partition)
{
    const struct handoff_state *handoff = &transfers->vnodes->handoffs[partition];

    for (unsigned i = 0; i < handoff->drained_count; i++) {
        if (member_is_live(transfers->env, handoff->drained[i])) {
            send_drained(transfers, partition, handoff->drained[i]);
        }
    }
}

void handoff_on_confirmation(struct transfers *transfers, uint16_t from, uint16_t partition)
{
    int replica = replica_index(transfers->env, partition, from);

    if (replica >= 0 && transfers->vnodes->handoffs[partition].keeps &&
        handoff_state_confirm(transfers->vnodes, partition, (unsigned)replica)) {
        cleanup_begin(transfers, partition);
    }
}

void handoff_next(struct transfers *transfers, uint16_t partition)
{
    struct env *env = transfers->env;

    if (!env->serving || transfers->by_partition[partition] != NULL) {
        return;
    }
    if (env->replicas[partition].self < 0) {
        bool waits = replica_sets_is_leaving(&env->replica_sets[partition], env->options.self);
        if (transfers->vnodes->handoffs[partition].keeps && (!waits || MUTANT(no_drain))) {
            cleanup_begin(transfers, partition); /* No replica will request this copy any more. */
        }
    } else if (handoff_must_join(transfers->vnodes, partition)) {
        transfer_begin(transfers, partition, TRANSFER_JOINING);
        estimate_on_join(transfers);
    } else if (handoff_must_drain(transfers->vnodes, partition)) {
        transfer_begin(transfers, partition, TRANSFER_DRAINING);
    }
}

/* Within one epoch `leaving` only shrinks, in whatever order the updates arrive. */
static void leaving_shrink(struct transfers *transfers, uint16_t partition,
                           const struct replica_sets *update)
{
    ASSERT(update->epoch == transfers->env->replica_sets[partition].epoch);
    if (!placement_shrink_leaving(transfers->env, partition, update)) {
        return;
    }
    vnode_recheck_tombstones(&transfers->vnodes->partitions[partition]);
    handoff_state_save(transfers->vnodes, partition);
    struct transfer *transfer = transfers->by_partition[partition];
    if (transfer != NULL && transfer->progress.reason == TRANSFER_DRAINING) {
        catchup_on_replicas(transfers, partition);
    }
    handoff_next(transfers, partition);
}

/* Return true if this node has lost the record of a join. A node becomes a replica outside a joint
 * epoch, or an old replica in one, only after it has durably joined. If it has no record of that,
 * and has lost data before, then it has lost the joined data too. A forced reconfiguration,
 * however, gives a partition without survivors to a sole old replica, which starts empty. */
static bool lost_handoff_state(const struct transfers *transfers, uint16_t partition,
                               const struct replica_list *before)
{
    const struct env *env = transfers->env;
    unsigned old_count = env->replica_sets[partition].old.count;
    bool has_joined = old_count > 0 ? old_count > 1 && placement_is_old_replica(env, partition)
                                    : placement_is_new_replica(env, partition);

    return store_epoch_of(transfers->epochs, env->options.self) > 0 && before->self < 0 &&
           has_joined && !MUTANT(restored_replica_skips_transfer);
}

static void change_replicas(struct transfers *transfers, uint16_t index,
                            const struct replica_sets *replicas)
{
    struct replica_list before = transfers->env->replicas[index];

    ASSERT(replicas->epoch >= transfers->env->replica_sets[index].epoch);
    placement_set(transfers->env, index, replicas);
    vnode_on_replicas(&transfers->vnodes->partitions[index]);
    handoff_state_reset(transfers->vnodes, index,
                        before.self >= 0 &&
                            vnode_transfer_reason(transfers->vnodes, index) != TRANSFER_DROPPING);
    catchup_on_replicas(transfers, index);
    quarantine_on_replicas(transfers->quarantine, index);
    if (lost_handoff_state(transfers, index, &before)) {
        transfer_reset_vnode(transfers, index);
        transfer_begin(transfers, index, TRANSFER_DATA_LOSS);
    }
    vnodes_notify_replicas(transfers->vnodes, index);
    health_on_replicas(transfers->health, index);
    orphan_set_retry(transfers->orphans);
    handoff_state_save(transfers->vnodes, index);
    handoff_next(transfers, index);
    pending_on_epoch(transfers->env, index, &before);
    fence_open(transfers->fence, index);
}

void handoff_correct_initial_replicas(struct transfers *transfers, uint16_t partition,
                                      const struct replica_sets *replicas)
{
    struct env *env = transfers->env;

    if (env->replica_sets[partition].epoch != replicas->epoch) {
        return;
    }
    if (store_epoch_of(transfers->epochs, env->options.self) > 0) {
        change_replicas(transfers, partition, replicas); /* The rebuild has begun already. */
    } else {
        placement_set_initial(env, partition, replicas);
    }
}

void handoff_set_replicas(struct transfers *transfers, uint16_t partition,
                          const struct replica_sets *replicas)
{
    struct env *env = transfers->env;
    const struct replica_sets *known = &env->replica_sets[partition];

    ASSERT(partition < env->options.partitions_count);
    ASSERT(replica_sets_are_valid(replicas, env->options.members_count));
    if (replicas->epoch > known->epoch) {
        change_replicas(transfers, partition, replicas);
    } else if (replicas->epoch == known->epoch) {
        leaving_shrink(transfers, partition, replicas);
        if (placement_update(env, partition, replicas)) {
            /* A lost replica will never finish its rebuild. */
            vnode_set_peers_rebuilding(&transfers->vnodes->partitions[partition],
                                       env->replicas[partition].lost, false);
        }
    }
}

/* Rebuilding a corrupt vnode from the other replicas
 * (model/partition_model.py).
 *
 *   ready ---> push phase ---> transfer (TRANSFER_CORRUPT) ---> ready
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

enum {
    PUSH_TIMEOUT_MS = 10000, /* The push phase ends even if a slow replica still lacks writes. */
    /* With two anti-entropy rounds, the time until a report reflects a push. */
    REPORT_DELAY_MS = 500,
    /* The push phase waits so long for a suspect replica, whose queue may be full for a moment. */
    PUSH_SUSPECT_MS = 250,
};

void rebuild_begin(struct transfers *transfers, uint16_t partition)
{
    ASSERT(!vnode_is_untrusted(transfers->vnodes, partition));
    catchup_begin_push(transfers, partition);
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

/* Discard the dot set, the log and the unreadable records, and start or restart the transfer. */
static void rebuild_discard(struct transfers *transfers, uint16_t partition)
{
    const struct transfer *transfer = transfers->by_partition[partition];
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
    dotset_join(&transfers->by_partition[partition]->goal, &common);
    transfer_save(transfers, transfers->by_partition[partition]);
    dotset_release(&common);
    vnodes_notify_rebuild(transfers->vnodes);
    /* This comes last: a completed request starts the next one, which must see the transfer. */
    rounds_on_discard(transfers->rounds, partition);
}

/* Discard the unreadable records of a vnode that is being rebuilt, and restart its transfer. */
static void rebuild_restart(struct transfers *transfers, uint16_t partition)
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

/* Send a replica the logged writes that it lacks, as if it had pulled them. Return false if the
 * previous push did not change its dot set: then its copy is corrupt too, or the writes are
 * unreadable here. */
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
    if (transfer->pushed_digests[replica] == digest) {
        return false;
    }
    transfer->pushed_digests[replica] = digest;
    missed_writes_on_request(transfers->store, member, &pull);
    return true;
}

/* Return the replica index of a source, or -1 if the push phase ignores the source. */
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
    const uint16_t *sources = transfer_sources(transfers, transfer, &count);

    for (unsigned i = 0; i < count; i++) {
        if (push_target(env, transfer->partition, sources[i]) < 0) {
            continue;
        }
        bool is_live = member_is_live(env, sources[i]);
        if (transfers->vnodes->partitions[transfer->partition].peers_rebuilding != 0 ||
            (!is_live && !env->members[sources[i]].silent)) {
            return REACH_DOWN;
        }
        worst = is_live ? worst : REACH_SUSPECT;
    }
    return worst;
}

/* Push to each source that lacks some of this vnode's writes, if a push is due. All must be live.
 * Return true if no source can gain more. */
static bool push_to_replicas(struct transfers *transfers, struct transfer *transfer)
{
    struct env *env = transfers->env;
    const struct vnode *partition = &transfers->vnodes->partitions[transfer->partition];
    bool due = env->now.ns >= transfer->push_at_ns, done = true;
    unsigned count;
    const uint16_t *sources = transfer_sources(transfers, transfer, &count);

    ASSERT(transfer->progress.reason == TRANSFER_CORRUPT);
    for (unsigned i = 0; i < count; i++) {
        int replica = push_target(env, transfer->partition, sources[i]);
        if (replica < 0) {
            continue;
        }
        bool has = partition->report_valid[replica] &&
                   dotset_covers(&partition->reports[replica], &transfer->goal);
        bool pending = !has && (!due || !partition->report_valid[replica] ||
                                push_to_replica(transfers, transfer, replica, sources[i]));
        done = done && !pending;
    }
    if (due) {
        transfer->push_at_ns =
            env->now.ns +
            (uint64_t)(2 * env->config->anti_entropy_interval_ms + REPORT_DELAY_MS) * NS_PER_MS;
    }
    return done;
}

/* Advance the push phase. If the phase ends, `transfer` is freed. */
static void rebuild_push_step(struct transfers *transfers, struct transfer *transfer)
{
    uint64_t now_ns = transfers->env->now.ns;
    enum reach reach = push_reach(transfers, transfer);

    ASSERT(transfer->progress.sending_writes);
    if (reach == REACH_LIVE) {
        transfer->all_live_ns = now_ns;
        if (push_to_replicas(transfers, transfer) || MUTANT(rebuild_without_flush) ||
            now_ns - transfer->push_began_ns >= PUSH_TIMEOUT_MS * NS_PER_MS) {
            rebuild_discard(transfers, transfer->partition);
        }
    } else if (reach == REACH_DOWN ||
               now_ns - transfer->all_live_ns >= PUSH_SUSPECT_MS * NS_PER_MS) {
        /* The other replicas need this one, and nothing is discarded yet. */
        catchup_cancel_push(transfers, transfer->partition);
    } else {
        /* The last push may have been dropped, so an unchanged report proves nothing. */
        memset(transfer->pushed_digests, 0, sizeof(transfer->pushed_digests));
    }
}

/* Rebuilding all vnodes of a node that may have lost acknowledged writes. */

/* Return true if the vnode held a complete copy before the unsynced commits were lost. */
static bool was_complete(const struct transfers *transfers, uint16_t partition)
{
    const struct env *env = transfers->env;
    const struct transfer *transfer = transfers->by_partition[partition];

    return replica_set_index(placement_authoritative_set(env, partition), env->options.self) >= 0 &&
           (transfer == NULL || transfer->is_unsynced || transfer->is_accepted ||
            !transfer_excludes_from_quorum(transfer->progress.reason));
}

/* Replace the partition's transfer with one for TRANSFER_DATA_LOSS, which inherits the dots to
 * restore. The caller completes and saves the new transfer. */
static struct transfer *begin_again(struct transfers *transfers, uint16_t partition)
{
    const struct transfer *before = transfers->by_partition[partition];
    struct dotset goal;

    dotset_init(&goal);
    if (before != NULL && before->progress.reason == TRANSFER_DATA_LOSS) {
        dotset_copy(&goal, &before->goal);
    }
    transfer_begin(transfers, partition, TRANSFER_DATA_LOSS);
    dotset_copy(&transfers->by_partition[partition]->goal, &goal);
    dotset_release(&goal);
    return transfers->by_partition[partition];
}

static void begin_unsynced(struct transfers *transfers, uint16_t partition)
{
    struct transfer *transfer = begin_again(transfers, partition);

    /* The dot set is set aside, because a checkpoint can survive the records that it covers. */
    dotset_join(&transfer->goal, &transfers->vnodes->partitions[partition].vector);
    transfer_reset_vnode(transfers, partition);
    transfer->is_unsynced = true;
    transfer->merges_all = !placement_has_other_copy(transfers->env, partition);
    transfer_save(transfers, transfer);
}

/* A store is stale if its node has had a store epoch without it, as when an old disk returns after
 * its replacement was rebuilt (model/stale_store_model.py). The other replicas may since have
 * deleted a key and collected the tombstone, unaware of a write that only this store holds. That
 * write would bring the key back.
 *
 * The rebuild of a stale store therefore has two passes. The first deletes the records with such
 * writes, but only once its last source answers: if a source is lost, they may be the last copies
 * of acknowledged writes. With W = 1 they always may. The second pass fetches the versions that the
 * deleted ones had outranked. Return true during the first pass. */
static bool is_stale(const struct transfers *transfers, const struct transfer *transfer)
{
    const struct env *env = transfers->env;

    return transfer->progress.reason == TRANSFER_DATA_LOSS && !transfer->is_second_pass &&
           !transfer->merges_all && !transfer->is_unsynced && transfers->rebuild_epoch != 0 &&
           transfers->rebuild_epoch < store_epoch_of(transfers->epochs, env->options.self) &&
           placement_authoritative_set(env, transfer->partition)->w > 1 &&
           !MUTANT(stale_store_merged);
}

/* Record since when the store is not complete. A store without writes cannot be stale. */
static void save_rebuild_epoch(struct transfers *transfers, uint32_t epoch)
{
    const struct env *env = transfers->env;
    uint8_t value[4];

    for (uint32_t p = 0; p < env->options.partitions_count; p++) {
        if (transfers->vnodes->partitions[p].vector.count > 0) {
            epoch = store_epoch_of(transfers->epochs, env->options.self) + 1;
        }
    }
    transfers->rebuild_epoch = epoch;
    be32_set(value, epoch);
    group_commit_set_meta(transfers->commit, BYTES_LITERAL(QUORUM_REBUILD_EPOCH_RECORD),
                          (struct bytes){value, sizeof(value)});
}

void data_loss_recover(struct transfers *transfers, struct bytes value)
{
    transfers->rebuild_epoch = value.size == 4 ? be32_at(value.data) : 0;
}

void data_loss_begin(struct transfers *transfers, uint32_t epoch, bool is_unsynced)
{
    struct env *env = transfers->env;
    uint16_t self = env->options.self;

    ASSERT(epoch > env->members[self].store_epoch);
    if (!vnodes_lost_data(transfers->vnodes)) {
        save_rebuild_epoch(transfers, epoch);
    }
    if (!is_unsynced) {
        txn_voter_on_log_loss(transfers->voter, epoch);
    }
    for (uint32_t p = 0; p < env->options.partitions_count; p++) {
        vnode_reset_peer_status(&transfers->vnodes->partitions[p]);
    }
    group_commit_discard_log(
        transfers->commit); /* The open batch's log entries go with the dot sets. */
    for (uint32_t p = 0; p < env->options.partitions_count; p++) {
        bool replica = replica_index(env, (uint16_t)p, self) >= 0;
        handoff_state_clear_joined(transfers->vnodes, (uint16_t)p);
        if (!is_unsynced) {
            handoff_state_set_copied(transfers->vnodes, (uint16_t)p, 0);
        }
        if (vnode_transfer_reason(transfers->vnodes, (uint16_t)p) == TRANSFER_DROPPING) {
            continue;
        }
        if (replica && is_unsynced && was_complete(transfers, (uint16_t)p)) {
            begin_unsynced(transfers, (uint16_t)p);
            continue;
        }
        if (replica || transfers->vnodes->handoffs[p].keeps) {
            transfer_reset_vnode(transfers, (uint16_t)p);
        }
        if (replica) {
            transfer_begin(transfers, (uint16_t)p, TRANSFER_DATA_LOSS);
        }
    }
    /* No old log entry may return to a dot set at the next start. */
    vnodes_delete_segments(transfers->vnodes, SIZE_MAX);
    /* The first call may have started in the middle of the log. */
    vnodes_delete_segments(transfers->vnodes, SIZE_MAX);
    store_epoch_raise(transfers->epochs, self, epoch);
    ASSERT(store_epoch_of(transfers->epochs, self) == epoch);
    rounds_on_discard(transfers->rounds, ROUND_ALL_PARTITIONS); /* Last, as in rebuild_discard. */
}

bool data_loss_is_running(const struct transfers *transfers)
{
    for (uint32_t p = 0; p < transfers->env->options.partitions_count; p++) {
        if (vnode_transfer_reason(transfers->vnodes, (uint16_t)p) == TRANSFER_DATA_LOSS &&
            !transfer_is_blocked(transfers, (uint16_t)p)) {
            return true;
        }
    }
    return false;
}

bool data_loss_is_unsynced(const struct transfers *transfers)
{
    bool any = false;

    for (uint32_t p = 0; p < transfers->env->options.partitions_count; p++) {
        const struct transfer *transfer = transfers->by_partition[p];
        if (transfer != NULL && transfer->progress.reason == TRANSFER_DATA_LOSS) {
            if (!transfer->is_unsynced) {
                return false;
            }
            any = true;
        }
    }
    return any;
}

void data_loss_accept(struct transfers *transfers)
{
    for (uint32_t p = 0; p < transfers->env->options.partitions_count; p++) {
        uint16_t partition = (uint16_t)p;
        enum transfer_reason reason = vnode_transfer_reason(transfers->vnodes, partition);
        if (transfers->env->replicas[p].self < 0 || reason == TRANSFER_DROPPING ||
            reason == TRANSFER_CORRUPT) {
            continue;
        }
        if (placement_has_other_copy(transfers->env, partition)) {
            /* After a part of the first pass, the dot set would pass deleted records off as
             * replaced. */
            if (reason == TRANSFER_DATA_LOSS && is_stale(transfers, transfers->by_partition[p])) {
                transfer_discard_vnode(transfers, partition);
            }
            struct transfer *transfer = begin_again(transfers, partition);
            transfer->is_accepted = transfer->merges_all = true;
            transfer_save(transfers, transfer);
        } else if (reason == TRANSFER_DATA_LOSS) {
            catchup_end(transfers, partition);
        }
    }
}

/* Choosing the replicas from which a transfer copies. */

enum {
    REFUSED_MS = 2000, /* How long a source that has refused is skipped. */
    /* A sender is awaited for this long before it is replaced, which can mean a whole new copy. */
    SENDER_DOWN_MS = 5000,
    /* After `ringfort recover`, the other replicas have this long to start. */
    RECOVERY_WAIT_MS = 10000,
};

/* Return how many sources a transfer must merge. After data loss, that is enough to intersect every
 * past read and write quorum, and a quorum of voters if so many are left. 0 means that there is no
 * other replica. */
static unsigned transfer_sources_needed(const struct transfers *transfers,
                                        const struct transfer *transfer)
{
    const struct env *env = transfers->env;
    const struct replica_set *set = placement_authoritative_set(env, transfer->partition);
    unsigned self = replica_set_index(set, env->options.self) >= 0, others = set->count - self;
    unsigned voting =
        MIN((unsigned)MAX(set->r, set->w), placement_other_copies(env, transfer->partition));
    unsigned intersecting = MAX(MAX(set->count - set->w, set->count - set->r) + 1U, voting);

    ASSERT(transfer->progress.reason != TRANSFER_DROPPING);
    if (transfer->progress.reason == TRANSFER_JOINING) {
        return handoff_joins_needed(transfers->vnodes, transfer->partition);
    }
    if (transfer->progress.reason == TRANSFER_DRAINING) {
        return 1;
    }
    if (transfer->merges_all) {
        return placement_other_copies(env, transfer->partition);
    }
    /* The push phase has sent the others every readable write. */
    if (transfer->progress.reason == TRANSFER_CORRUPT) {
        others = placement_other_copies(env, transfer->partition);
    }
    return MUTANT(rebuild_from_one_replica) ? 1 : MIN(others, intersecting);
}

/* Return true if the whole copy of `member` has been merged. */
static bool transfer_has_merged(const struct transfer *transfer, uint16_t member)
{
    for (unsigned i = 0; i < transfer->merged_count; i++) {
        if (transfer->merged[i] == member) {
            return true;
        }
    }
    return false;
}

/* Return true if the transfer lacks sources without the replicas that it is deadlocked with. Such a
 * replica has refused this vnode and been refused by it, and still reports its rebuild. */
static bool transfer_is_deadlocked(const struct transfers *transfers,
                                   const struct transfer *transfer)
{
    const struct env *env = transfers->env;
    uint32_t deadlocked = transfer->rebuilding & transfer->waiting &
                          transfers->vnodes->partitions[transfer->partition].peers_rebuilding;
    unsigned count, usable = 0;
    const uint16_t *sources = transfer_sources(transfers, transfer, &count);

    for (unsigned i = 0; i < count && deadlocked != 0; i++) {
        int replica = replica_index(env, transfer->partition, sources[i]);
        bool is_deadlocked = replica >= 0 && (deadlocked >> replica & 1) != 0;
        usable += sources[i] != env->options.self &&
                  (!is_deadlocked || transfer_has_merged(transfer, sources[i]));
    }
    return deadlocked != 0 && usable < transfer_sources_needed(transfers, transfer);
}

bool data_loss_is_deadlocked(const struct transfers *transfers)
{
    for (uint32_t p = 0; p < transfers->env->options.partitions_count; p++) {
        const struct transfer *transfer = transfers->by_partition[p];
        if (transfer != NULL && transfer->progress.reason == TRANSFER_DATA_LOSS &&
            !transfer->merges_all && !transfer->is_unsynced &&
            transfer_is_deadlocked(transfers, transfer)) {
            return true;
        }
    }
    return false;
}

void transfer_note_waiting(struct transfers *transfers, uint16_t partition, unsigned replica,
                           bool is_waiting)
{
    struct transfer *transfer = transfers->by_partition[partition];
    uint32_t bit = 1U << replica;

    if (transfer != NULL) {
        transfer->waiting = is_waiting ? transfer->waiting | bit : transfer->waiting & ~bit;
    }
}

/* Record that the transfer needs nothing more from `member`. */
static void transfer_add_merged(struct transfer *transfer, uint16_t member)
{
    if (transfer->merged_count < QUORUM_REPLICAS_MAX && !transfer_has_merged(transfer, member)) {
        transfer->merged[transfer->merged_count++] = member;
    }
}

/* Return the replicas from which a transfer of whole copies must still choose, whatever the number
 * of its sources. It does not wait for a replica that has lost data too, or a region whose disks
 * were all lost would never be rebuilt from the others. */
static uint32_t regional_sources(const struct env *env, const struct transfer *transfer)
{
    const struct replica_list *list = &env->replicas[transfer->partition];
    uint32_t self = list->self >= 0 ? 1U << list->self : 0;
    uint32_t merged = transfer->progress.reason == TRANSFER_JOINING ? self : 0;

    if (transfer->progress.reason == TRANSFER_DRAINING) {
        return 0;
    }
    for (unsigned i = 0; i < list->count && transfer->merged_count > 0; i++) {
        merged |= (uint32_t)transfer_has_merged(transfer, list->members[i]) << i;
    }
    return placement_regional_sources(env, transfer->partition, merged,
                                      self | transfer->rebuilding);
}

/* Return true if the vnode takes its earlier dot set back when the transfer ends. */
static bool transfer_restores_dots(const struct transfer *transfer)
{
    return transfer->merges_all && transfer->goal.count > 0;
}

/* Return true unless `member` is this node or has been removed from the cluster. */
static bool is_other_copy(const struct env *env, uint16_t partition, uint16_t member)
{
    int replica = replica_index(env, partition, member);

    return member != env->options.self &&
           (replica < 0 || !replica_is_lost(env, partition, (unsigned)replica));
}

/* Return true if all sources that are still members are live. */
static bool transfer_sources_are_live(const struct transfers *transfers,
                                      const struct transfer *transfer)
{
    const struct env *env = transfers->env;
    unsigned count;
    const uint16_t *sources = transfer_sources(transfers, transfer, &count);

    for (unsigned i = 0; i < count; i++) {
        if (is_other_copy(env, transfer->partition, sources[i]) &&
            !member_is_live(env, sources[i])) {
            return false;
        }
    }
    return true;
}

/* Return true if a transfer with `merges_all` has merged every source that it waits for. After an
 * accepted loss, the first call starts a limited wait for the sources that are down. */
static bool transfer_has_merged_survivors(const struct transfers *transfers,
                                          struct transfer *transfer)
{
    const struct env *env = transfers->env;
    unsigned count;
    const uint16_t *sources = transfer_sources(transfers, transfer, &count);

    ASSERT(transfer->merges_all);
    if (transfer->absent_at_ns == 0) {
        transfer->absent_at_ns = env->now.ns + RECOVERY_WAIT_MS * NS_PER_MS;
    }
    for (unsigned i = 0; i < count; i++) {
        bool is_awaited =
            transfer->is_accepted
                ? member_is_live(env, sources[i]) || env->now.ns < transfer->absent_at_ns
                : is_other_copy(env, transfer->partition, sources[i]);
        if (sources[i] != env->options.self && !transfer_has_merged(transfer, sources[i]) &&
            is_awaited) {
            return false;
        }
    }
    return true;
}

/* Return true if all other replicas are live and have reported no dot that this vnode lacks. A
 * catch-up then ends even without its goal, whose dots may have been discarded by a rebuild. */
static bool transfer_is_caught_up(const struct transfers *transfers, uint16_t index)
{
    const struct env *env = transfers->env;
    const struct vnode *partition = &transfers->vnodes->partitions[index];
    unsigned count;
    const uint16_t *replicas = replicas_of(env, index, &count);

    for (unsigned i = 0; i < count; i++) {
        if (replicas[i] != env->options.self && !replica_is_lost(env, index, i) &&
            (!member_is_live(env, replicas[i]) || !partition->report_valid[i] ||
             !dotset_covers(&partition->vector, &partition->reports[i]))) {
            return false;
        }
    }
    return true;
}

/* Rank a source of a whole copy that has not been merged; 0: it is not needed. The first copy
 * carries nearly all data, so it comes from this node's region if possible. A repeated copy comes
 * when no other is needed. */
static uint64_t copy_score(const struct transfers *transfers, const struct transfer *transfer,
                           uint16_t member)
{
    const struct env *env = transfers->env;
    int replica = replica_index(env, transfer->partition, member);
    bool is_required = replica >= 0 && (regional_sources(env, transfer) >> replica & 1) != 0;

    if (replica >= 0 && (transfer->repeats >> replica & 1) != 0) {
        unsigned copies = transfer->merged_count + replica_count(transfer->repeats);
        if (!transfer->merges_all && copies < transfer_sources_needed(transfers, transfer)) {
            return 0;
        }
        /* Corrupt copies come without dots. If all so far were corrupt, any other is better. */
        return transfer->merges_all || transfer->merged_count > 0 ? UINT64_MAX : 1;
    }
    if (!is_required && !transfer->merges_all && transfer->merged_count > 0 &&
        transfer->merged_count >= transfer_sources_needed(transfers, transfer)) {
        return 0;
    }
    return (env->members[member].is_remote ? 2U : 4U) + is_required;
}

/* Return how much a source can contribute; 0 means nothing. */
static uint64_t source_score(const struct transfers *transfers, const struct transfer *transfer,
                             unsigned replica, uint16_t member)
{
    const struct vnode *partition = &transfers->vnodes->partitions[transfer->partition];

    ASSERT(replica < 8 * sizeof(transfer->refused));
    if (member == transfers->env->options.self || !member_is_live(transfers->env, member) ||
        (transfer->refused >> replica & 1) != 0) {
        return 0;
    }
    if (transfer->gaps != NULL && (transfer->gaps->known >> replica & 1) != 0) {
        bool is_done = (transfer->gaps->uncounted >> replica & 1) != 0 ||
                       transfer_has_merged(transfer, member);
        return is_done ? 0 : 1; /* It comes last, because the others must supply its writes. */
    }
    if (transfer->progress.reason == TRANSFER_DRAINING) {
        return handoff_has_drained(transfers->vnodes, transfer->partition, member) ? 0 : 1;
    }
    if (!transfer_fetches_missed_writes(transfer->progress.reason)) {
        return transfer_has_merged(transfer, member) ? 0 : copy_score(transfers, transfer, member);
    }
    uint64_t missing = partition->report_valid[replica]
                           ? dotset_missing_count(&partition->reports[replica], &partition->vector)
                           : 0;
    /* Another region is chosen only if it has more than twice as much. */
    bool is_preferred = missing > 0 && !transfers->env->members[member].is_remote;
    return is_preferred ? 2 * MIN(missing, UINT64_MAX / 4) + 1 : missing;
}

/* Replace the sender, possibly by QUORUM_MEMBER_NONE. */
static void transfer_set_sender(struct transfer *transfer, uint16_t sender)
{
    receiver_set_sender(transfer->receiver, sender);
    transfer->sender_down_ns = 0;
}

/* Pass over the current sender for a while. */
static void transfer_skip_sender(const struct transfers *transfers, struct transfer *transfer)
{
    unsigned count;
    const uint16_t *sources = transfer_sources(transfers, transfer, &count);

    for (unsigned i = 0; i < count; i++) {
        transfer->refused |= (uint32_t)(sources[i] == receiver_sender(transfer->receiver)) << i;
    }
}

/* Give the receiver a sender. The current sender is kept if possible, and is awaited for a few
 * seconds if it is unavailable. Return false if no source can be asked now. */
static bool transfer_choose_sender(struct transfers *transfers, struct transfer *transfer)
{
    unsigned count;
    const uint16_t *replicas = transfer_sources(transfers, transfer, &count);
    uint64_t best = 0;
    uint16_t sender = receiver_sender(transfer->receiver), chosen = QUORUM_MEMBER_NONE;

    for (unsigned i = 0; i < count; i++) {
        uint64_t score = source_score(transfers, transfer, i, replicas[i]);
        if (replicas[i] == sender && score > 0) {
            transfer->sender_down_ns = 0;
            return true;
        }
        if (score > best) {
            best = score;
            chosen = replicas[i];
        }
    }
    if (sender != QUORUM_MEMBER_NONE && transfer->sender_down_ns == 0) {
        transfer->sender_down_ns = transfers->env->now.ns;
    }
    bool keep_waiting =
        sender != QUORUM_MEMBER_NONE &&
        transfers->env->now.ns - transfer->sender_down_ns < SENDER_DOWN_MS * NS_PER_MS;
    if (keep_waiting || chosen == QUORUM_MEMBER_NONE) {
        return false;
    }
    transfer_set_sender(transfer, chosen);
    return true;
}

/* The hooks of the receiver. Their context is the transfer. */

/* Return true if a record that no source can supply must block the transfer. A corrupt vnode waits
 * only if the other replicas form a quorum, because one record would otherwise cost the partition.
 */
static bool waits_for_unreadable(const struct transfer *transfer)
{
    const struct env *env = transfer->all->env;
    const struct replica_set *set = placement_authoritative_set(env, transfer->partition);

    if (transfer->progress.reason == TRANSFER_CORRUPT) {
        return placement_other_copies(env, transfer->partition) >= MAX(set->r, set->w);
    }
    return transfer->progress.reason == TRANSFER_DATA_LOSS && !transfer->merges_all &&
           !transfer->is_unsynced && set->w <= 2;
}

static struct sender_role sender_role(void *context)
{
    const struct transfer *transfer = context;
    enum transfer_reason reason = transfer->progress.reason;
    bool is_last = transfer->merged_count + 1U >= transfer_sources_needed(transfer->all, transfer);

    return (struct sender_role){
        .is_last = is_last,
        .resolves_orphans = (reason == TRANSFER_DATA_LOSS || reason == TRANSFER_CORRUPT) &&
                            is_last && !transfer_restores_dots(transfer),
        .deletes_orphans = is_stale(transfer->all, transfer),
        .may_have_last_copy = waits_for_unreadable(transfer),
        .may_have_lost_data = transfer->merges_all,
    };
}

/* Return false while the transfer is paused, writes are stopped, or the disk is too full for it. */
static bool may_request(void *context)
{
    const struct transfer *transfer = context;
    const struct transfers *transfers = transfer->all;
    enum transfer_reason reason = transfer->progress.reason;
    bool moves = reason == TRANSFER_JOINING || reason == TRANSFER_DRAINING;

    if ((moves && transfers->paused) || transfers->env->write_stall == WRITE_STALL_STOPPED) {
        return false;
    }
    /* A comparison stores no keys, and is usually all that a drain needs. Without it, full members
     * would each keep the data that they have handed off, and wait for the others to have space. */
    if (reason == TRANSFER_DRAINING && !receiver_wants_keys(transfer->receiver)) {
        return true;
    }
    /* A join may not use the disk reserve, because the old replicas still hold the data. */
    return disk_space_here(transfers->env, reason != TRANSFER_JOINING);
}

static void on_compared(void *context, uint64_t cost)
{
    struct transfer *transfer = context;

    estimate_on_comparison(transfer->all, transfer, cost);
}

static void on_merged(void *context, uint64_t cost)
{
    const struct transfer *transfer = context;

    estimate_on_progress(transfer->all, cost);
}

static void on_advanced(void *context)
{
    const struct transfer *transfer = context;

    transfer_save(transfer->all, transfer);
}

/* Rule 6 of model/catch_up_model.py. A corrupt copy leaves no dots that would refuse a replaced
 * sibling from the next source. So it counts only when it is merged last, or for the second time.
 */
static void on_copied(void *context, uint16_t sender, bool is_corrupt)
{
    struct transfer *transfer = context;
    int replica = replica_index(transfer->all->env, transfer->partition, sender);
    uint32_t bit = replica >= 0 ? 1U << replica : 0;

    if (is_corrupt && !sender_role(transfer).is_last && (bit & ~transfer->repeats) != 0 &&
        !MUTANT(corrupt_copy_merged_once)) {
        transfer->repeats |= bit;
    } else {
        transfer->repeats &= ~bit;
        transfer_add_merged(transfer, sender);
    }
    if (transfer->progress.reason == TRANSFER_DRAINING) {
        handoff_on_drained(transfer->all, transfer->partition, sender);
    }
    transfer_save(transfer->all, transfer);
}

/* Sources with corrupt files (model/set_aside_model.py).
 *
 * Such a source sends what it can read. An acknowledged write may have had its only other copy on
 * the disk that is being replaced, so the source counts only if its gaps are known to hide nothing
 * that the vnode lacks. There are two ways to know that:
 *
 *   - The slots of the gaps have the same digests here. They are then not read at all.
 *   - The vnode has gained all of the source's dots from other sources. These are the dots of the
 *     first copy, which steady writers cannot outrun.
 *
 * Otherwise the transfer passes over all its sources again, at growing intervals, because
 * anti-entropy may yet bring the missing writes to an intact one. */

enum {
    GAP_RETRY_MS = 500,     /* The pause doubles with each pass. */
    GAP_PASSES_BLOCKED = 4, /* After so many, the transfer counts as blocked. */
    GAP_PASSES_MAX = 7,     /* After so many, the pause grows no further. */
};

static void on_gap(void *context, uint16_t sender, const struct dotset *dots, bool has_readable)
{
    struct transfer *transfer = context;
    const struct vnode *vnode = &transfer->all->vnodes->partitions[transfer->partition];
    unsigned count, source = 0;
    const uint16_t *sources = transfer_sources(transfer->all, transfer, &count);

    while (source < count && sources[source] != sender) {
        source++;
    }
    ASSERT(source < count); /* A change of the sources restarts the receiver. */
    if (transfer->gaps == NULL) {
        transfer->gaps = mem_alloc_zero(1, sizeof(*transfer->gaps));
    }
    struct source_gaps *gaps = transfer->gaps;
    uint32_t bit = 1U << source;
    if ((gaps->known & bit) == 0) {
        gaps->known |= bit;
        dotset_copy(&gaps->dots[source], dots);
    }
    if (dotset_covers(&vnode->vector, &gaps->dots[source]) || transfer->is_accepted ||
        MUTANT(gap_ignored)) {
        on_copied(transfer, sender, false /* is_corrupt */);
        return;
    }
    gaps->uncounted |= bit;
    gaps->unread |= has_readable ? 0 : bit;
    transfer_save(transfer->all, transfer);
}

/* Count the sources with gaps, after a pass over all sources. The vnode takes their dots, so that
 * the lost writes are never asked for again, and the corrupt stores can be set aside. */
static void give_up_gaps(struct transfers *transfers, struct transfer *transfer)
{
    const struct source_gaps *gaps = transfer->gaps;
    uint16_t partition = transfer->partition;
    unsigned count;
    const uint16_t *sources = transfer_sources(transfers, transfer, &count);

    for (unsigned i = 0; i < count; i++) {
        if (((gaps->uncounted & ~gaps->unread) >> i & 1) != 0) {
            log_archive_note_unlogged(transfers->vnodes, partition, &gaps->dots[i]);
            vnode_join_vector(&transfers->vnodes->partitions[partition], &gaps->dots[i]);
        }
        if ((gaps->uncounted >> i & 1) != 0) {
            on_copied(transfer, sources[i], false /* is_corrupt */);
        }
    }
    vnode_checkpoint(transfers->vnodes, partition);
    forget_gaps(transfers, transfer);
    env_log(
        transfers->env, LOG_WARNING,
        "partition %u: an operator has accepted the loss of the records that no replica can read",
        partition);
}

/* Handle a transfer that has no source left to ask, if that is because of gaps. */
static void end_pass(struct transfers *transfers, struct transfer *transfer)
{
    struct env *env = transfers->env;
    struct source_gaps *gaps = transfer->gaps;

    if (gaps == NULL || gaps->uncounted == 0 ||
        receiver_sender(transfer->receiver) != QUORUM_MEMBER_NONE) {
        return;
    }
    unsigned copies =
        transfer->merged_count + replica_count(gaps->uncounted) + replica_count(transfer->repeats);
    if (copies < transfer_sources_needed(transfers, transfer)) {
        return; /* The pass waits for a source that is down or has refused. */
    }
    bool has_read_all = transfer->refused == 0 && transfer_sources_are_live(transfers, transfer);
    if (has_read_all && gaps->is_accepted) {
        give_up_gaps(transfers, transfer);
        return;
    }
    if (has_read_all && gaps->passes >= GAP_PASSES_BLOCKED && !gaps->is_blocked) {
        gaps->is_blocked = true;
        transfers->blocked_count++;
        uint32_t first, end;
        partition_slots(env, transfer->partition, &first, &end);
        env_log(
            env, LOG_ERROR,
            "partition %u cannot be copied: a corrupt file of a replica may hold the only copy of "
            "acknowledged writes. To give them up, run `ringfort repair --rebuild --slots %u-%u` "
            "on this node",
            transfer->partition, first, end - 1);
    }
    if (env->now.ns >= gaps->retry_ns) {
        gaps->retry_ns = env->now.ns + ((uint64_t)GAP_RETRY_MS << gaps->passes) * NS_PER_MS;
        gaps->passes = MIN(gaps->passes + 1, (unsigned)GAP_PASSES_MAX);
        gaps->uncounted = gaps->unread = 0;
        transfer->merged_count = 0;
        transfer->repeats = 0;
    }
}

bool transfer_is_blocked(const struct transfers *transfers, uint16_t partition)
{
    const struct transfer *transfer = transfers->by_partition[partition];

    return transfer != NULL && transfer->gaps != NULL && transfer->gaps->is_blocked;
}

bool transfers_have_blocked(const struct transfers *transfers)
{
    return transfers->blocked_count > 0;
}

bool transfer_accept_loss(struct transfers *transfers, uint16_t partition)
{
    if (!transfer_is_blocked(transfers, partition)) {
        return false;
    }
    transfers->by_partition[partition]->gaps->is_accepted = true;
    transfer_schedule_by(&transfers->schedule, 0);
    return true;
}

static void on_postponed(void *context)
{
    struct transfer *transfer = context;

    transfer_skip_sender(transfer->all, transfer);
    transfer_set_sender(transfer, QUORUM_MEMBER_NONE);
}

static void on_refused(void *context, enum refuse_reason reason)
{
    struct transfer *transfer = context;
    struct transfers *transfers = transfer->all;
    uint16_t from = receiver_sender(transfer->receiver);

    transfer_skip_sender(transfers, transfer);
    int replica = replica_index(transfers->env, transfer->partition, from);
    if (reason == REFUSE_CATCHING_UP && replica >= 0) {
        transfer->rebuilding |= 1U << replica;
    }
    if (reason != REFUSE_BUSY) {
        /* Otherwise two rebuilding nodes could wait for each other forever. */
        transfer_set_sender(transfer, QUORUM_MEMBER_NONE);
        if (transfer->is_accepted) {
            transfer_add_merged(transfer, from);
        }
    }
    if (reason == REFUSE_CATCHING_UP && transfer->is_unsynced && !transfer->merges_all &&
        transfer_sources_are_live(transfers, transfer)) {
        transfer->merges_all = true; /* The source has lost data too: see data_loss_begin. */
        transfer->refused = 0;
        transfer_save(transfers, transfer);
    }
}

static void on_unreadable(void *context)
{
    const struct transfer *transfer = context;

    rebuild_restart(transfer->all, transfer->partition);
}

static const struct receiver_hooks RECEIVER_HOOKS = {
    .sender_role = sender_role,
    .may_request = may_request,
    .on_compared = on_compared,
    .on_merged = on_merged,
    .on_advanced = on_advanced,
    .on_copied = on_copied,
    .on_gap = on_gap,
    .on_postponed = on_postponed,
    .on_refused = on_refused,
    .on_unreadable = on_unreadable,
};

/* The steps of all transfers. */

enum {
    COPIES_MAX = 16,      /* The partitions whose keys are copied concurrently. */
    CLEANUPS_MAX = 2,     /* More scans would occupy the threads that read for clients. */
    COMPARISONS_MAX = 32, /* The requests for digests that may be in flight. */
};

/* The transfers that are waiting for a peer or the disk, or are merging. */
struct in_flight {
    unsigned copies, comparisons, cleanups;
};

static void on_timer(void *context, struct timer *timer);

static void on_change(void *context, struct bytes key, const struct object *before,
                      const struct object *after)
{
    struct transfers *transfers = context;
    struct transfer *transfer = transfers->by_partition[partition_of_key(transfers->env, key)];

    (void)before;
    (void)after;
    if (transfer != NULL) {
        receiver_on_change(transfer->receiver, key);
    }
}

/* A sender that has discarded its dot set may have lost its pinned dots too. */
static void on_replica_reset(void *context, uint16_t partition, unsigned replica)
{
    struct transfers *transfers = context;
    struct transfer *transfer = transfers->by_partition[partition];
    uint16_t member = transfers->env->replicas[partition].members[replica];

    if (transfer != NULL && receiver_sender(transfer->receiver) == member) {
        receiver_restart(transfer->receiver);
        transfer_save(transfers, transfer);
        transfer_schedule_by(&transfers->schedule, 0);
    }
}

void transfers_init(struct transfers *transfers, struct vnode_layer *layer,
                    struct store_epochs *epochs, struct txn_voter *voter)
{
    *transfers = (struct transfers){
        .layer = layer,
        .env = layer->env,
        .commit = &layer->commit,
        .vnodes = &layer->vnodes,
        .summary = &layer->summary,
        .quarantine = &layer->quarantine,
        .orphans = &layer->orphans,
        .health = &layer->health,
        .store = &layer->store,
        .readiness = &layer->readiness,
        .fence = epochs->rounds->fence,
        .rounds = epochs->rounds,
        .epochs = epochs,
        .voter = voter,
    };
    transfers->by_partition = mem_alloc_zero(transfers->env->options.partitions_count,
                                             sizeof(transfers->by_partition[0]));
    map_init(&transfers->sender.checks);
    transfers->timer =
        (struct timer){.fire = on_timer, .context = transfers, .rank = TIMER_RANK_TRANSFERS};
    transfer_schedule_init(&transfers->schedule, transfers->env, &transfers->timer);
    vnodes_observe(transfers->vnodes,
                   (struct vnode_observer){.context = transfers,
                                           .on_change = on_change,
                                           .on_replica_reset = on_replica_reset});
}

void transfers_release(struct transfers *transfers)
{
    for (uint32_t i = 0; i < transfers->env->options.partitions_count; i++) {
        if (transfers->by_partition[i] != NULL) {
            transfer_free(transfers, transfers->by_partition[i]);
        }
    }
    ASSERT(transfers->catching_up_count + transfers->moving_count == 0);
    transfer_send_release(transfers);
    mem_free(transfers->by_partition);
}

/* Return true if the transfer has obtained all that it needs. */
static bool has_enough(const struct transfers *transfers, struct transfer *transfer)
{
    const struct vnode *vnode = &transfers->vnodes->partitions[transfer->partition];

    if (transfer_fetches_missed_writes(transfer->progress.reason)) {
        return dotset_covers(&vnode->vector, &transfer->goal) ||
               (transfer_is_caught_up(transfers, transfer->partition) &&
                !MUTANT(transfer_waits_for_lost));
    }
    if (transfer->merges_all) {
        return transfer_has_merged_survivors(transfers, transfer);
    }
    /* Without any source, only an operator can end the transfer. */
    unsigned needed = transfer_sources_needed(transfers, transfer);
    return (needed > 0 || transfer->progress.reason == TRANSFER_JOINING) &&
           transfer->merged_count >= needed && regional_sources(transfers->env, transfer) == 0;
}

/* An old replica that joins counts as one of its own sources, so it waits like them. */
static bool awaits_own_locks(const struct transfers *transfers, struct transfer *transfer)
{
    const struct locks *locks = &transfers->layer->locks;

    if (transfer->lock_serial == 0) {
        transfer->lock_serial = locks->serial + 1;
    }
    return (transfer->progress.reason == TRANSFER_JOINING ||
            transfer_succeeds_voters(transfers, transfer)) &&
           placement_is_old_replica(transfers->env, transfer->partition) &&
           locks_have_older(locks, transfer->partition, transfer->lock_serial);
}

/* End a transfer and free it, once its keys are durable. */
static void finish(struct transfers *transfers, struct transfer *transfer)
{
    uint16_t partition = transfer->partition;

    if (awaits_own_locks(transfers, transfer)) {
        return;
    }
    if (receiver_has_unsynced_keys(transfer->receiver)) {
        transfer_schedule_after_sync(&transfers->schedule);
        return;
    }
    if (is_stale(transfers, transfer) && !MUTANT(stale_store_one_pass)) {
        transfer_discard_vnode(transfers, partition);
        begin_again(transfers, partition)->is_second_pass = true;
        transfers->env->stats.transfers_completed++;
        return;
    }
    if (transfer_restores_dots(transfer)) {
        /* Every surviving version of these dots is here now. Without them, all keys would be
         * orphans, and each overwritten version would leave a gap in the dot set for good. */
        vnode_claim(&transfers->vnodes->partitions[partition], &transfer->goal);
    }
    handoff_on_transfer_done(transfers, transfer);
    catchup_end(transfers, partition);
    vnode_checkpoint(transfers->vnodes, partition);
    vnode_recheck_tombstones(&transfers->vnodes->partitions[partition]);
}

static void request_keys(struct transfers *transfers, struct transfer *transfer,
                         struct in_flight *in_flight)
{
    if (transfer_schedule_permits(&transfers->schedule, &transfers->receives)) {
        receiver_request(transfer->receiver);
        in_flight->copies++;
    } else {
        in_flight->copies = COPIES_MAX; /* The throttle holds back the later partitions too. */
    }
}

/* A comparison reads no keys, but its result is written. A configuration can begin hundreds. */
static void request_digests(struct transfers *transfers, struct transfer *transfer,
                            struct in_flight *in_flight)
{
    if (in_flight->comparisons < COMPARISONS_MAX &&
        transfer_schedule_permits(&transfers->schedule, &transfers->comparisons)) {
        throttle_begin(transfers->env, &transfers->comparisons);
        receiver_request(transfer->receiver);
        in_flight->comparisons++;
    } else {
        in_flight->comparisons = COMPARISONS_MAX;
    }
}

/* End a transfer that has nothing in flight, or send its next request if the limits allow. */
static void end_or_request(struct transfers *transfers, struct transfer *transfer,
                           struct in_flight *in_flight)
{
    bool may_copy = in_flight->copies < COPIES_MAX;

    ASSERT(receiver_activity(transfer->receiver) == RECEIVER_IDLE);
    if (!may_copy && receiver_wants_keys(transfer->receiver)) {
        return; /* This is the state of most partitions, so it is checked first. */
    }
    if (has_enough(transfers, transfer)) {
        finish(transfers, transfer);
        return;
    }
    if (!may_request(transfer)) {
        return;
    }
    if (!transfer_choose_sender(transfers, transfer)) {
        end_pass(transfers, transfer);
        return;
    }
    if (receiver_wants_keys(transfer->receiver)) {
        request_keys(transfers, transfer, in_flight);
    } else {
        request_digests(transfers, transfer, in_flight);
    }
}

/* Take the next step of a transfer. The call may free `transfer`. */
static void transfer_step(struct transfers *transfers, struct transfer *transfer,
                          struct in_flight *in_flight)
{
    uint64_t waited_ns = transfers->env->now.ns - receiver_requested_ns(transfer->receiver);

    ASSERT(transfers->by_partition[transfer->partition] == transfer);
    if (waited_ns > REFUSED_MS * NS_PER_MS) {
        transfer->refused = 0;
    }
    if (transfers->commit->durable < transfers->vnodes->handoffs[transfer->partition].log_floor) {
        /* A power failure could still restore the discarded dot set. */
        transfer_schedule_after_sync(&transfers->schedule);
    } else if (transfer->progress.reason == TRANSFER_DROPPING) {
        if (in_flight->cleanups < CLEANUPS_MAX && deleter_step(transfer->deleter)) {
            in_flight->cleanups++;
        }
    } else if (transfer->progress.sending_writes) {
        rebuild_push_step(transfers, transfer);
    } else if (receiver_step(transfer->receiver)) {
        end_or_request(transfers, transfer, in_flight);
    }
}

static void step_all(struct transfers *transfers)
{
    uint32_t partitions = transfers->env->options.partitions_count;
    struct in_flight in_flight = {0};

    for (uint32_t p = 0; p < partitions; p++) {
        struct transfer *transfer = transfers->by_partition[p];
        if (transfer == NULL) {
            continue;
        }
        if (transfer->progress.reason == TRANSFER_DROPPING) {
            in_flight.cleanups += deleter_is_scanning(transfer->deleter);
            continue;
        }
        enum receiver_activity activity = receiver_activity(transfer->receiver);
        in_flight.comparisons += activity == RECEIVER_COMPARING;
        in_flight.copies += activity == RECEIVER_COPYING;
    }
    for (uint32_t p = 0; p < partitions; p++) {
        if (transfers->by_partition[p] != NULL) {
            transfer_step(transfers, transfers->by_partition[p], &in_flight);
        }
    }
}

static uint64_t work_at_ns(const struct transfers *transfers)
{
    uint64_t at_ns = transfer_send_at_ns(transfers);

    if (transfers->catching_up_count + transfers->moving_count > 0 ||
        estimate_is_active(transfers)) {
        at_ns = MIN(at_ns, transfers->schedule.at_ns);
    }
    return at_ns;
}

/* Serve chunk requests, and advance a few transfers. */
static void run_due(struct transfers *transfers)
{
    transfer_send_step(transfers);
    if (!transfer_schedule_begin_step(&transfers->schedule)) {
        return;
    }
    if (transfers->catching_up_count + transfers->moving_count > 0) {
        step_all(transfers);
    }
    estimate_update(transfers);
}

static void on_timer(void *context, struct timer *timer)
{
    struct transfers *transfers = context;

    run_due(transfers);
    timer_set(transfers->env->background, timer, work_at_ns(transfers));
}

void transfer_on_member(struct transfers *transfers, uint16_t member, bool live, bool fresh)
{
    transfer_send_on_member(transfers, member, live, fresh);
    if (live) {
        transfer_schedule_by(&transfers->schedule, 0);
        return;
    }
    for (uint32_t p = 0; p < transfers->env->options.partitions_count; p++) {
        struct transfer *transfer = transfers->by_partition[p];
        if (transfer != NULL) {
            receiver_on_member_lost(transfer->receiver, member);
        }
    }
}

void transfers_set_paused(struct transfers *transfers, bool paused)
{
    if (transfers->paused && !paused) {
        transfer_schedule_by(&transfers->schedule, 0); /* Resume immediately. */
    }
    transfers->paused = paused;
}

void transfers_on_durable(struct transfers *transfers)
{
    transfer_schedule_on_durable(&transfers->schedule);
}
