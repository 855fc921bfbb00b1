#include "quorum/transfer/transfer.h"

#include "base/mutant.h"
#include "quorum/env/env.h"
#include "quorum/transfer/cursor.h"
#include "quorum/transfer/deleter.h"
#include "quorum/transfer/receiver.h"
#include "quorum/transfer/send.h"
#include "quorum/transfer/sources.h"
#include "quorum/vnode/group_commit.h"
#include "quorum/vnode/handoff_state.h"
#include "quorum/vnode/store.h"
#include "quorum/vnode/vnodes.h"
#include "ring/membership/feature_level.h"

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

struct transfer *transfer_new(struct transfers *transfers, uint16_t partition,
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
        .votes = &transfers->votes,
        .schedule = &transfers->schedule,
        .throttle = &transfers->receives,
        .bytes_received = &transfers->env->stats.transfer_bytes_by_reason[reason],
        .hooks = transfers->receiver_hooks,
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
            .on_done = transfers->on_cleanup_done,
            .context = transfers,
        });
    }
    dotset_init(&transfer->push.interrupted_goal);
    dotset_init(&transfer->goal);
    (*count_of(transfers, reason))++;
    transfer_schedule_by(&transfers->schedule, 0);
    transfers->by_partition[partition] = transfer;
    vnode_set_transfer(transfers->vnodes, partition, &transfer->progress);
    return transfer;
}

void transfer_free(struct transfers *transfers, struct transfer *transfer)
{
    ASSERT(transfers->by_partition[transfer->partition] == transfer);
    ASSERT(*count_of(transfers, transfer->progress.reason) > 0);
    transfers->by_partition[transfer->partition] = NULL;
    vnode_set_transfer(transfers->vnodes, transfer->partition, NULL);
    receiver_free(transfer->receiver);
    deleter_free(transfer->deleter);
    sources_forget_gaps(transfers, transfer);
    map_release(&transfer->lost.hashes);
    dotset_release(&transfer->goal);
    dotset_release(&transfer->push.interrupted_goal);
    (*count_of(transfers, transfer->progress.reason))--;
    mem_free(transfer);
}

/* Append the hashes of a complete set, which is never empty. Release 2.1 would refuse them. */
static void put_lost_keys(const struct env *env, const struct lost_keys *lost, struct buf *out)
{
    const struct quorum_io *io = &env->options.io;

    if (!lost->is_complete || io->feature_level == NULL ||
        io->feature_level(io->context) < FEATURE_LEVEL_2_2 || MUTANT(lost_keys_not_stored)) {
        return;
    }
    MAP_FOR (i, &lost->hashes) {
        buf_put_be64(out, lost->hashes.slots[i].key);
    }
}

static void read_lost_keys(struct reader *in, struct lost_keys *lost)
{
    while (!in->failed && reader_left(in) > 0) {
        (void)map_set(&lost->hashes, reader_be64(in), lost);
    }
    lost->is_complete = lost->hashes.count > 0;
}

/* The record: format u8, reason u8, sender u16, merged_count u8, one u16 per merged member, cursor
 * size varint, cursor, the dot set of the chunks, the goal, one u64 per lost key. */
void transfer_save(struct transfers *transfers, const struct transfer *transfer)
{
    static const struct transfer_position START;
    const struct transfer_position *position =
        receiver_has_gap(transfer->receiver) ? &START : receiver_position(transfer->receiver);
    struct buf value;

    ASSERT(transfer->sources.merged_count <= QUORUM_REPLICAS_MAX);
    buf_init(&value, SIZE_MAX);
    buf_put_u8(&value, RECORD_FORMAT);
    buf_put_u8(&value,
               (uint8_t)(transfer->progress.reason | (transfer->is_accepted ? RECORD_ACCEPTED : 0) |
                         (transfer->is_unsynced ? RECORD_UNSYNCED : 0) |
                         (transfer->is_unsynced && transfer->merges_all ? RECORD_MERGES_ALL : 0)));
    buf_put_be16(&value, receiver_sender(transfer->receiver));
    buf_put_u8(&value, transfer->sources.merged_count);
    for (unsigned i = 0; i < transfer->sources.merged_count; i++) {
        buf_put_be16(&value, transfer->sources.merged[i]);
    }
    buf_put_varint(&value, position->cursor.size);
    buf_put_bytes(&value, buf_bytes(&position->cursor));
    dotset_encode(&position->vector, &value);
    dotset_encode(&transfer->goal, &value);
    put_lost_keys(transfers->env, &transfer->lost, &value);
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
    for (unsigned i = 0; i < merged; i++) {
        sources_recover_merged(transfer, reader_be16(&in));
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
    if (err == OK && reason == TRANSFER_CORRUPT) {
        read_lost_keys(&in, &transfer->lost);
    }
    dotset_release(&vector);
    if (err != OK || !reader_done(&in)) {
        transfer_free(transfers, transfer);
        return ERR_MALFORMED;
    }
    return OK;
}

void transfer_begin(struct transfers *transfers, uint16_t partition, enum transfer_reason reason)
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

void transfer_reset_vnode(struct transfers *transfers, uint16_t index)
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

void transfer_delete_record(struct transfers *transfers, uint16_t partition)
{
    ASSERT(transfers->by_partition[partition] == NULL);
    group_commit_put_meta(transfers->commit, record_name(&transfers->env->step, partition), NULL);
    group_commit_require_sync(transfers->commit);
}
