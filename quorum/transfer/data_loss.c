#include "quorum/transfer/data_loss.h"

#include "base/mutant.h"
#include "base/time_units.h"
#include "quorum/env/backpressure.h"
#include "quorum/env/env.h"
#include "quorum/env/members.h"
#include "quorum/env/placement.h"
#include "quorum/record/meta.h"
#include "quorum/round/round.h"
#include "quorum/transfer/finish.h"
#include "quorum/transfer/handoff.h"
#include "quorum/transfer/sources.h"
#include "quorum/transfer/store_epoch.h"
#include "quorum/transfer/transfer.h"
#include "quorum/vnode/group_commit.h"
#include "quorum/vnode/handoff_state.h"
#include "quorum/vnode/store.h"
#include "quorum/vnode/vnodes.h"

enum {
    /* After `ringfort recover`, the other replicas have this long to start. */
    RECOVERY_WAIT_MS = 10000,
};

/* The flags in the stored record. */
enum { RECORD_ACCEPTED = 0x80, RECORD_UNSYNCED = 0x40, RECORD_MERGES_ALL = 0x20 };

/* ---- The transfer of one vnode ---- */

/* Replace the partition's transfer with a new rebuild, which inherits only `earlier_dots`, and
 * return it. The caller sets the flags. */
static struct transfer *begin_again(struct transfers *transfers, uint16_t partition)
{
    const struct transfer *before = transfers->by_partition[partition];
    struct dotset earlier_dots;

    dotset_init(&earlier_dots);
    if (before != NULL) {
        dotset_copy(&earlier_dots, &before->data_loss.earlier_dots);
    }
    struct transfer *transfer = transfer_begin(transfers, partition, &KIND_DATA_LOSS);
    transfer->data_loss.earlier_dots = earlier_dots;
    return transfer;
}

static void release(struct transfer *transfer)
{
    dotset_release(&transfer->data_loss.earlier_dots);
}

/* RECORD_ACCEPTED implies `merges_all`, so RECORD_MERGES_ALL is set only after an unsynced loss. */
static uint8_t save(const struct transfer *transfer, struct buf *out)
{
    const struct data_loss_state *loss = &transfer->data_loss;

    dotset_encode(&loss->earlier_dots, out);
    return (uint8_t)((loss->is_accepted ? RECORD_ACCEPTED : 0) |
                     (loss->is_unsynced ? RECORD_UNSYNCED : 0) |
                     (loss->is_unsynced && loss->merges_all ? RECORD_MERGES_ALL : 0));
}

static enum err recover(struct transfer *transfer, uint8_t flags, struct reader *in)
{
    struct data_loss_state *loss = &transfer->data_loss;

    loss->is_accepted = (flags & RECORD_ACCEPTED) != 0;
    loss->is_unsynced = (flags & RECORD_UNSYNCED) != 0;
    loss->merges_all = (flags & (RECORD_MERGES_ALL | RECORD_ACCEPTED)) != 0;
    return transfer_read_dots(in, &loss->earlier_dots);
}

/* Return true if the vnode may have lost synced data, and expects intact replicas to restore it. */
static bool is_usual_case(const struct transfer *transfer)
{
    return !transfer->data_loss.merges_all && !transfer->data_loss.is_unsynced;
}

/* Return true during the first of the two passes that rebuild a stale store.
 *
 * That pass deletes the writes that no source knows, but only while it merges its last source: if
 * a source were lost before that, they could be the last copies of acknowledged writes. With W = 1
 * they always can, so such a partition is rebuilt in the usual way. */
static bool is_first_stale_pass(const struct transfer *transfer)
{
    const struct transfers *transfers = transfer->all;
    const struct env *env = transfers->env;

    return is_usual_case(transfer) && !transfer->data_loss.is_second_pass &&
           transfers->rebuild_epoch != 0 &&
           transfers->rebuild_epoch < store_epoch_of(transfers->epochs, env->options.self) &&
           placement_authoritative_set(env, transfer->partition)->w > 1 &&
           !MUTANT(stale_store_merged);
}

/* Return true if the vnode takes its earlier dot set back when the transfer ends. */
static bool restores_dots(const struct transfer *transfer)
{
    return transfer->data_loss.merges_all && transfer->data_loss.earlier_dots.count > 0;
}

static bool may_fill(const struct transfer *transfer)
{
    return is_usual_case(transfer) &&
           placement_has_other_copy(transfer->all->env, transfer->partition);
}

static unsigned sources_needed(const struct transfer *transfer)
{
    if (transfer->data_loss.merges_all) {
        return placement_other_copies(transfer->all->env, transfer->partition);
    }
    return sources_needed_after_loss(transfer);
}

static uint64_t score(const struct transfer *transfer, uint16_t member)
{
    if (!transfer->data_loss.merges_all) {
        return sources_score_copy(transfer, member);
    }
    if (sources_has_merged(transfer, member)) {
        return 0;
    }
    return sources_must_repeat(transfer, member) ? UINT64_MAX
                                                 : sources_score_region(transfer, member);
}

/* Return true if a transfer with `merges_all` has merged every source that it waits for. After an
 * accepted loss, the first call starts a limited wait for the sources that are down. */
static bool has_merged_survivors(struct transfer *transfer)
{
    const struct env *env = transfer->all->env;
    struct data_loss_state *loss = &transfer->data_loss;
    unsigned count;
    const uint16_t *sources = sources_authoritative(transfer, &count);

    if (loss->absent_at_ns == 0) {
        loss->absent_at_ns = env->now.ns + RECOVERY_WAIT_MS * NS_PER_MS;
    }
    for (unsigned i = 0; i < count; i++) {
        bool is_awaited = loss->is_accepted
                              ? member_is_live(env, sources[i]) || env->now.ns < loss->absent_at_ns
                              : sources_is_other_copy(transfer, sources[i]);
        if (sources[i] != env->options.self && !sources_has_merged(transfer, sources[i]) &&
            is_awaited) {
            return false;
        }
    }
    return true;
}

static bool has_enough(struct transfer *transfer)
{
    return transfer->data_loss.merges_all ? has_merged_survivors(transfer)
                                          : sources_have_enough_copies(transfer);
}

static bool accepts_loss(const struct transfer *transfer)
{
    return transfer->data_loss.is_accepted;
}

static void describe_sender(const struct transfer *transfer, struct sender_role *role)
{
    role->resolves_orphans = role->is_last && !restores_dots(transfer);
    role->deletes_orphans = is_first_stale_pass(transfer);
    role->may_have_lost_data = transfer->data_loss.merges_all;
}

/* With W = 2, a write may have been acknowledged by the lost disk and by the source that cannot
 * read it, and by nobody else. With a larger W, another source has had the write too. */
static bool waits_for_unreadable(const struct transfer *transfer, struct bytes key)
{
    (void)key;
    return is_usual_case(transfer) &&
           placement_authoritative_set(transfer->all->env, transfer->partition)->w <= 2;
}

/* Beside a store that was set aside, a second copy of the data may not fit. The rebuild then leaves
 * `disk-reserve` to the compactions that it causes, which would otherwise fill the disk. */
static bool has_disk_space(const struct transfer *transfer)
{
    bool may_use_reserve = !transfer->all->has_old_store || transfer->data_loss.is_unsynced;

    return disk_space_here(transfer->all->env, may_use_reserve);
}

static void on_refused(struct transfer *transfer, uint16_t sender, enum refuse_reason reason)
{
    struct data_loss_state *loss = &transfer->data_loss;

    if (loss->is_accepted && reason != REFUSE_BUSY) {
        sources_add_merged(transfer, sender); /* The transfer ends without this source. */
    }
    if (reason == REFUSE_CATCHING_UP && loss->is_unsynced && !loss->merges_all &&
        sources_are_live(transfer)) {
        /* The source has lost data too. From now on, the requests ask for whatever it has left. */
        loss->merges_all = true;
        sources_forget_refusals(transfer);
        transfer_save(transfer->all, transfer);
    }
}

/* Discard the unreadable records, and start over. The sources that are merged already must be
 * merged again, because they may have those records. */
static void on_unreadable(struct transfer *before)
{
    struct transfers *transfers = before->all;
    uint16_t partition = before->partition;
    bool is_accepted = before->data_loss.is_accepted;

    transfer_reset_vnode(transfers, partition);
    struct transfer *transfer = transfer_begin(transfers, partition, &KIND_DATA_LOSS);
    transfer->data_loss.is_accepted = transfer->data_loss.merges_all = is_accepted;
    transfer_save(transfers, transfer);
    (void)store_discard_partition(transfers->store, partition);
}

/* The remains of replicas that have lost data are no substitute for the sources of a join. */
static bool completes_join(const struct transfer *transfer)
{
    return handoff_is_in_joint_epoch(transfer) && !transfer->data_loss.merges_all;
}

/* A node that loses only unsynced commits keeps its log of votes. */
static bool has_lost_votes(const struct transfer *transfer)
{
    return !transfer->data_loss.is_unsynced;
}

static bool prepare_end(struct transfer *transfer)
{
    struct transfers *transfers = transfer->all;
    uint16_t partition = transfer->partition;

    if (is_first_stale_pass(transfer) && !MUTANT(stale_store_one_pass)) {
        transfer_discard_vnode(transfers, partition);
        begin_again(transfers, partition)->data_loss.is_second_pass = true;
        transfers->env->stats.transfers_completed++;
        return false;
    }
    if (restores_dots(transfer)) {
        /* All replicas have emptied their dot sets, so no source has supplied the earlier dots.
         * Every version of them that has survived anywhere is here now, so the vnode may take them
         * back. Without them, every key would be an orphan, and the dots of overwritten versions
         * would be missing from the dot set for good. */
        vnode_claim(&transfers->vnodes->partitions[partition], &transfer->data_loss.earlier_dots);
    }
    return true;
}

const struct transfer_kind KIND_DATA_LOSS = {
    .reason = TRANSFER_DATA_LOSS,
    .effects = {.counts_toward_quorum = false, .is_untrusted = true},
    .is_counted = true,
    .release = release,
    .save = save,
    .recover = recover,
    .may_fill = may_fill,
    .sources = sources_authoritative,
    .sources_needed = sources_needed,
    .score = score,
    .has_enough = has_enough,
    .accepts_loss = accepts_loss,
    .rules = {.takes_over = true, .accepts_unreadable_ranges = true},
    .describe_sender = describe_sender,
    .waits_for_unreadable = waits_for_unreadable,
    .has_disk_space = has_disk_space,
    .on_refused = on_refused,
    .on_unreadable = on_unreadable,
    .on_new_replicas = transfer_restart,
    .completes_join = completes_join,
    .has_lost_votes = has_lost_votes,
    .prepare_end = prepare_end,
};

/* ---- All vnodes of the node ---- */

/* Return true if the vnode held a complete copy before the unsynced commits were lost. */
static bool was_complete(const struct transfers *transfers, uint16_t partition)
{
    const struct env *env = transfers->env;
    const struct transfer *transfer = transfers->by_partition[partition];

    return replica_set_index(placement_authoritative_set(env, partition), env->options.self) >= 0 &&
           (transfer == NULL || transfer->data_loss.is_unsynced ||
            transfer->data_loss.is_accepted || transfer->kind->effects.counts_toward_quorum);
}

static void begin_unsynced(struct transfers *transfers, uint16_t partition)
{
    struct transfer *transfer = begin_again(transfers, partition);
    struct data_loss_state *loss = &transfer->data_loss;

    /* The stored dot set can have survived while some of the records that it lists have not. The
     * vnode therefore merges without it, and only remembers it for the end. */
    dotset_join(&loss->earlier_dots, &transfers->vnodes->partitions[partition].vector);
    transfer_reset_vnode(transfers, partition);
    loss->is_unsynced = true;
    loss->merges_all = !placement_has_other_copy(transfers->env, partition);
    transfer_save(transfers, transfer);
}

/* Store `rebuild_epoch`, the first store epoch in which this store has been incomplete. It shows
 * whether the store is stale.
 *
 * For example, the store remembers store epoch 3, so its rebuild should have epoch 4. If the node
 * must take epoch 5 instead, it has spent epoch 4 with another store. `rebuild_epoch` is then 4,
 * which is below the node's epoch. A store without writes cannot be stale, and records the new
 * `epoch` itself. */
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
        transfers->votes.on_log_loss(transfers->votes.voter, epoch);
    }
    for (uint32_t p = 0; p < env->options.partitions_count; p++) {
        vnode_reset_peer_status(&transfers->vnodes->partitions[p]);
    }
    /* The dot sets are about to be emptied, so the open batch must not log any of their dots. */
    group_commit_discard_log(transfers->commit);
    for (uint32_t p = 0; p < env->options.partitions_count; p++) {
        bool replica = replica_index(env, (uint16_t)p, self) >= 0;
        handoff_state_clear_joined(transfers->vnodes, (uint16_t)p);
        if (!is_unsynced) {
            handoff_state_set_copied(transfers->vnodes, (uint16_t)p, 0);
        }
        if (vnode_is_in_cleanup(transfers->vnodes, (uint16_t)p) ||
            rebuild_defers_data_loss(transfers, (uint16_t)p)) {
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
            transfer_begin(transfers, (uint16_t)p, &KIND_DATA_LOSS);
            fill_begin_if_empty(transfers, (uint16_t)p);
        }
    }
    /* The next start would put the dots of old log segments back into the dot sets, so all segments
     * are deleted. A call stops at the end of the log, and the first may begin in the middle. */
    vnodes_delete_segments(transfers->vnodes, SIZE_MAX);
    vnodes_delete_segments(transfers->vnodes, SIZE_MAX);
    store_epoch_raise(transfers->epochs, self, epoch);
    ASSERT(store_epoch_of(transfers->epochs, self) == epoch);
    /* This ends the requests in flight. It comes last, because the end of one request starts the
     * next, which must already see the transfers. */
    rounds_on_discard(transfers->rounds, ROUND_ALL_PARTITIONS);
}

void data_loss_set_old_store(struct transfers *transfers, bool exists)
{
    transfers->has_old_store = exists;
}

bool data_loss_is_running(const struct transfers *transfers)
{
    for (uint32_t p = 0; p < transfers->env->options.partitions_count; p++) {
        if (vnode_has_lost_data(transfers->vnodes, (uint16_t)p) &&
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
        if (transfer != NULL && transfer->kind == &KIND_DATA_LOSS) {
            if (!transfer->data_loss.is_unsynced) {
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
        bool has_lost_data = vnode_has_lost_data(transfers->vnodes, partition);
        if (transfers->env->replicas[p].self < 0 ||
            vnode_is_in_cleanup(transfers->vnodes, partition) ||
            vnode_is_in_corruption_rebuild(transfers->vnodes, partition)) {
            continue;
        }
        if (placement_has_other_copy(transfers->env, partition)) {
            /* The first pass over a stale store may have deleted records already, and gained their
             * dots. With those dots, the vnode would refuse the versions when they come again. */
            if (has_lost_data && is_first_stale_pass(transfers->by_partition[p])) {
                transfer_discard_vnode(transfers, partition);
            }
            struct transfer *transfer = begin_again(transfers, partition);
            transfer->data_loss.is_accepted = transfer->data_loss.merges_all = true;
            transfer_save(transfers, transfer);
        } else if (has_lost_data) {
            transfer_end(transfers->by_partition[p]);
        }
    }
}

bool data_loss_is_deadlocked(const struct transfers *transfers)
{
    for (uint32_t p = 0; p < transfers->env->options.partitions_count; p++) {
        const struct transfer *transfer = transfers->by_partition[p];
        if (transfer != NULL && transfer->kind == &KIND_DATA_LOSS && is_usual_case(transfer) &&
            sources_are_deadlocked(transfers, transfer)) {
            return true;
        }
    }
    return false;
}
