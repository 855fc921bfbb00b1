/* keyspace/recovery.c - restores the keyspace from the disk before it serves, and declares data
 * loss.
 */
#include "keyspace/recovery.h"

#include "keyspace/modules.h"
#include "quorum/transfer/data_loss.h"
#include "quorum/transfer/transfer.h"
#include "quorum/vnode/group_commit.h"
#include "quorum/vnode/handoff_state.h"
#include "quorum/vnode/health.h"
#include "quorum/vnode/hint_wait.h"
#include "quorum/vnode/store.h"
#include "quorum/vnode/vnodes.h"

enum err keyspace_recover_checkpoint(struct keyspace *keyspace, uint16_t partition,
                                     struct bytes value)
{
    ASSERT(!keyspace->env.serving);
    return vnode_recover_checkpoint(&keyspace->vnode.vnodes, partition, value);
}

enum err keyspace_recover_pins(struct keyspace *keyspace, struct bytes number, struct bytes value)
{
    ASSERT(!keyspace->env.serving);
    return vnode_recover_pins(&keyspace->vnode.vnodes, number, value);
}

enum err keyspace_recover_log_archive(struct keyspace *keyspace, uint16_t partition,
                                      struct bytes value)
{
    ASSERT(!keyspace->env.serving);
    return log_archive_recover(&keyspace->vnode.vnodes, partition, value);
}

struct bytes keyspace_hints_end(void)
{
    return kept_entries_begin();
}

bool keyspace_recover_kept_flush(struct keyspace *keyspace, struct bytes name, struct bytes value)
{
    ASSERT(!keyspace->env.serving);
    if (!kept_flushes_owns_record(name)) {
        return false;
    }
    kept_flushes_recover(&keyspace->kept, name, value);
    return true;
}

struct bytes keyspace_log_tail_end(void)
{
    static const uint8_t KEY[] = {LOG_ARCHIVE_PREFIX};

    return (struct bytes){KEY, sizeof(KEY)};
}

enum err keyspace_recover_log(struct keyspace *keyspace, struct bytes key, struct bytes value)
{
    ASSERT(!keyspace->env.serving);
    return vnodes_recover_segment(&keyspace->vnode.vnodes, key, value);
}

void keyspace_recover_hint(struct keyspace *keyspace, struct bytes key, struct bytes value)
{
    ASSERT(!keyspace->env.serving);
    ASSERT(keyspace->env.depth == 0);
    env_enter(&keyspace->env, keyspace->env.now);
    hint_recover(&keyspace->hints, key, value);
    env_leave(&keyspace->env);
}

enum err keyspace_recover_store_epoch(struct keyspace *keyspace, uint16_t member,
                                      struct bytes value)
{
    ASSERT(!keyspace->env.serving);
    return store_epoch_recover(&keyspace->store_epochs, member, value);
}

enum err keyspace_recover_transfer(struct keyspace *keyspace, uint16_t partition,
                                   struct bytes value)
{
    ASSERT(!keyspace->env.serving);
    return transfer_recover(&keyspace->transfers, partition, value);
}

enum err keyspace_recover_fill(struct keyspace *keyspace, uint16_t partition)
{
    ASSERT(!keyspace->env.serving);
    return fill_recover(&keyspace->transfers, partition);
}

enum err keyspace_recover_health(struct keyspace *keyspace, uint16_t partition, struct bytes value)
{
    ASSERT(!keyspace->env.serving);
    return health_recover(&keyspace->vnode.health, partition, value);
}

enum err keyspace_recover_handoff(struct keyspace *keyspace, uint16_t index, struct bytes value)
{
    ASSERT(!keyspace->env.serving);
    return handoff_state_recover(&keyspace->vnode.vnodes, index, value);
}

void keyspace_recover_hint_wait(struct keyspace *keyspace, uint16_t partition, struct bytes value)
{
    ASSERT(!keyspace->env.serving);
    hint_wait_recover(&keyspace->vnode.vnodes, partition, value);
}

void keyspace_recover_void_hints(struct keyspace *keyspace, struct bytes value)
{
    ASSERT(!keyspace->env.serving);
    hints_recover_void(&keyspace->hints, value);
}

enum err keyspace_recover_votes(struct keyspace *keyspace, uint64_t number, struct bytes value)
{
    ASSERT(!keyspace->env.serving);
    return txn_voter_recover_segment(&keyspace->txn.voter, number, value);
}

enum err keyspace_recover_vote_epoch(struct keyspace *keyspace, struct bytes value)
{
    ASSERT(!keyspace->env.serving);
    return txn_voter_recover_log_epoch(&keyspace->txn.voter, value);
}

void keyspace_recover_rebuild_epoch(struct keyspace *keyspace, struct bytes value)
{
    ASSERT(!keyspace->env.serving);
    data_loss_recover(&keyspace->transfers, value);
}

void keyspace_recover_due(struct keyspace *keyspace, uint16_t queue, struct bytes value)
{
    due_index_recover(&keyspace->vnode.due, queue, value);
}

void keyspace_recover_sequence(struct keyspace *keyspace, uint64_t last)
{
    ASSERT(!keyspace->vnode.commit.batch_open);
    group_commit_recover_sequence(&keyspace->vnode.commit, last);
}

enum err keyspace_recover_summary(struct keyspace *keyspace, struct bytes value)
{
    ASSERT(!keyspace->env.serving);
    return checkpoint_recover_page(&keyspace->vnode.checkpoint, value);
}

enum err keyspace_recover_journal(struct keyspace *keyspace, uint16_t index, struct bytes value)
{
    ASSERT(!keyspace->env.serving);
    return checkpoint_recover_journal(&keyspace->vnode.checkpoint, index, value);
}

void keyspace_recover_scrub(struct keyspace *keyspace, struct bytes value)
{
    ASSERT(!keyspace->env.serving);
    disk_scan_recover(&keyspace->disk_scan, value);
}

void keyspace_recover_scrub_sum(struct keyspace *keyspace, struct bytes value)
{
    ASSERT(!keyspace->env.serving);
    disk_scan_recover_sum(&keyspace->disk_scan, value);
}

void keyspace_recover_largest(struct keyspace *keyspace, struct bytes value)
{
    ASSERT(!keyspace->env.serving);
    disk_scan_recover_largest(&keyspace->disk_scan, value);
}

enum err keyspace_recover_locks(struct keyspace *keyspace)
{
    ASSERT(!keyspace->env.serving);
    return txn_voter_end_recovery(&keyspace->txn.voter);
}

void keyspace_set_identity(struct keyspace *keyspace, uint64_t actor, uint64_t hlc)
{
    vnodes_set_identity(&keyspace->vnode.vnodes, actor, hlc);
    kept_flushes_recover_clock(&keyspace->kept, hlc);
}

void keyspace_on_data_loss(struct keyspace *keyspace, struct now now, uint32_t epoch)
{
    env_enter(&keyspace->env, now);
    hints_on_data_loss(&keyspace->hints, epoch);
    data_loss_begin(&keyspace->transfers, epoch, false /* is_unsynced */);
    env_leave(&keyspace->env);
}

void keyspace_on_unsynced_loss(struct keyspace *keyspace, struct now now, uint32_t epoch)
{
    env_enter(&keyspace->env, now);
    data_loss_begin(&keyspace->transfers, epoch, true /* is_unsynced */);
    env_leave(&keyspace->env);
}

bool keyspace_loss_is_unsynced(const struct keyspace *keyspace)
{
    return data_loss_is_unsynced(&keyspace->transfers);
}

bool keyspace_rebuild_is_deadlocked(const struct keyspace *keyspace)
{
    return data_loss_is_deadlocked(&keyspace->transfers);
}

void keyspace_accept_loss(struct keyspace *keyspace, struct now now)
{
    env_enter(&keyspace->env, now);
    data_loss_accept(&keyspace->transfers);
    env_leave(&keyspace->env);
}

bool keyspace_rebuild_is_running(const struct keyspace *keyspace)
{
    return data_loss_is_running(&keyspace->transfers);
}

bool keyspace_has_lost_data(const struct keyspace *keyspace)
{
    return vnodes_lost_data(&keyspace->vnode.vnodes);
}

enum err keyspace_recover_range_tombstone(struct keyspace *keyspace, uint16_t partition,
                                          uint8_t database, struct bytes record)
{
    ASSERT(!keyspace->env.serving);
    return store_recover_range_tombstone(&keyspace->vnode.store, partition, database, record);
}

void keyspace_recover_hold(struct keyspace *keyspace, struct bytes key, struct bytes value)
{
    ASSERT(!keyspace->env.serving);
    holds_recover(&keyspace->vnode.vnodes, key, value);
}
