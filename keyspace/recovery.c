/* keyspace/recovery.c - restores the quorum from the disk before it serves, and declares data loss.
 */
#include "keyspace/recovery.h"

#include "keyspace/modules.h"
#include "quorum/transfer/data_loss.h"
#include "quorum/transfer/transfer.h"
#include "quorum/vnode/group_commit.h"
#include "quorum/vnode/handoff_state.h"
#include "quorum/vnode/health.h"
#include "quorum/vnode/store.h"
#include "quorum/vnode/vnodes.h"

enum err quorum_recover_checkpoint(struct quorum *quorum, uint16_t partition, struct bytes value)
{
    ASSERT(!quorum->env.serving);
    return vnode_recover_checkpoint(&quorum->vnode.vnodes, partition, value);
}

enum err quorum_recover_pins(struct quorum *quorum, struct bytes number, struct bytes value)
{
    ASSERT(!quorum->env.serving);
    return vnode_recover_pins(&quorum->vnode.vnodes, number, value);
}

enum err quorum_recover_log_archive(struct quorum *quorum, uint16_t partition, struct bytes value)
{
    ASSERT(!quorum->env.serving);
    return log_archive_recover(&quorum->vnode.vnodes, partition, value);
}

struct bytes quorum_hints_end(void)
{
    return kept_entries_begin();
}

bool quorum_recover_kept_flush(struct quorum *quorum, struct bytes name, struct bytes value)
{
    ASSERT(!quorum->env.serving);
    if (!kept_flushes_owns_record(name)) {
        return false;
    }
    kept_flushes_recover(&quorum->kept, name, value);
    return true;
}

struct bytes quorum_log_tail_end(void)
{
    static const uint8_t KEY[] = {LOG_ARCHIVE_PREFIX};

    return (struct bytes){KEY, sizeof(KEY)};
}

enum err quorum_recover_log(struct quorum *quorum, struct bytes key, struct bytes value)
{
    ASSERT(!quorum->env.serving);
    return vnodes_recover_segment(&quorum->vnode.vnodes, key, value);
}

void quorum_recover_hint(struct quorum *quorum, struct bytes key, struct bytes value)
{
    ASSERT(!quorum->env.serving);
    ASSERT(quorum->env.depth == 0);
    env_enter(&quorum->env, quorum->env.now);
    hint_recover(&quorum->hints, key, value);
    env_leave(&quorum->env);
}

enum err quorum_recover_store_epoch(struct quorum *quorum, uint16_t member, struct bytes value)
{
    ASSERT(!quorum->env.serving);
    return store_epoch_recover(&quorum->store_epochs, member, value);
}

enum err quorum_recover_transfer(struct quorum *quorum, uint16_t partition, struct bytes value)
{
    ASSERT(!quorum->env.serving);
    return transfer_recover(&quorum->transfers, partition, value);
}

enum err quorum_recover_health(struct quorum *quorum, uint16_t partition, struct bytes value)
{
    ASSERT(!quorum->env.serving);
    return health_recover(&quorum->vnode.health, partition, value);
}

enum err quorum_recover_handoff(struct quorum *quorum, uint16_t index, struct bytes value)
{
    ASSERT(!quorum->env.serving);
    return handoff_state_recover(&quorum->vnode.vnodes, index, value);
}

enum err quorum_recover_votes(struct quorum *quorum, uint64_t number, struct bytes value)
{
    ASSERT(!quorum->env.serving);
    return txn_voter_recover_segment(&quorum->txn.voter, number, value);
}

enum err quorum_recover_vote_epoch(struct quorum *quorum, struct bytes value)
{
    ASSERT(!quorum->env.serving);
    return txn_voter_recover_log_epoch(&quorum->txn.voter, value);
}

void quorum_recover_rebuild_epoch(struct quorum *quorum, struct bytes value)
{
    ASSERT(!quorum->env.serving);
    data_loss_recover(&quorum->transfers, value);
}

void quorum_recover_due(struct quorum *quorum, uint16_t queue, struct bytes value)
{
    due_index_recover(&quorum->vnode.due, queue, value);
}

void quorum_recover_sequence(struct quorum *quorum, uint64_t last)
{
    ASSERT(!quorum->vnode.commit.batch_open);
    group_commit_recover_sequence(&quorum->vnode.commit, last);
}

enum err quorum_recover_summary(struct quorum *quorum, struct bytes value)
{
    ASSERT(!quorum->env.serving);
    return checkpoint_recover_page(&quorum->vnode.checkpoint, value);
}

enum err quorum_recover_journal(struct quorum *quorum, uint16_t index, struct bytes value)
{
    ASSERT(!quorum->env.serving);
    return checkpoint_recover_journal(&quorum->vnode.checkpoint, index, value);
}

void quorum_recover_scrub(struct quorum *quorum, struct bytes value)
{
    ASSERT(!quorum->env.serving);
    disk_scan_recover(&quorum->disk_scan, value);
}

void quorum_recover_scrub_sum(struct quorum *quorum, struct bytes value)
{
    ASSERT(!quorum->env.serving);
    disk_scan_recover_sum(&quorum->disk_scan, value);
}

void quorum_recover_largest(struct quorum *quorum, struct bytes value)
{
    ASSERT(!quorum->env.serving);
    disk_scan_recover_largest(&quorum->disk_scan, value);
}

enum err quorum_recover_locks(struct quorum *quorum)
{
    ASSERT(!quorum->env.serving);
    return txn_voter_end_recovery(&quorum->txn.voter);
}

void quorum_set_identity(struct quorum *quorum, uint64_t actor, uint64_t hlc)
{
    vnodes_set_identity(&quorum->vnode.vnodes, actor, hlc);
    kept_flushes_recover_clock(&quorum->kept, hlc);
}

void quorum_on_data_loss(struct quorum *quorum, struct now now, uint32_t epoch)
{
    env_enter(&quorum->env, now);
    data_loss_begin(&quorum->transfers, epoch, false /* is_unsynced */);
    env_leave(&quorum->env);
}

void quorum_on_unsynced_loss(struct quorum *quorum, struct now now, uint32_t epoch)
{
    env_enter(&quorum->env, now);
    data_loss_begin(&quorum->transfers, epoch, true /* is_unsynced */);
    env_leave(&quorum->env);
}

bool quorum_loss_is_unsynced(const struct quorum *quorum)
{
    return data_loss_is_unsynced(&quorum->transfers);
}

bool quorum_rebuild_is_deadlocked(const struct quorum *quorum)
{
    return data_loss_is_deadlocked(&quorum->transfers);
}

void quorum_accept_loss(struct quorum *quorum, struct now now)
{
    env_enter(&quorum->env, now);
    data_loss_accept(&quorum->transfers);
    env_leave(&quorum->env);
}

bool quorum_rebuild_is_running(const struct quorum *quorum)
{
    return data_loss_is_running(&quorum->transfers);
}

bool quorum_has_lost_data(const struct quorum *quorum)
{
    return vnodes_lost_data(&quorum->vnode.vnodes);
}

enum err quorum_recover_range_tombstone(struct quorum *quorum, uint16_t partition, uint8_t database,
                                        struct bytes record)
{
    ASSERT(!quorum->env.serving);
    return store_recover_range_tombstone(&quorum->vnode.store, partition, database, record);
}

void quorum_recover_hold(struct quorum *quorum, struct bytes key, struct bytes value)
{
    ASSERT(!quorum->env.serving);
    holds_recover(&quorum->vnode.vnodes, key, value);
}
