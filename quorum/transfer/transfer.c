#include "quorum/transfer/transfer.h"

#include "quorum/env/env.h"
#include "quorum/transfer/cursor.h"
#include "quorum/transfer/receiver.h"
#include "quorum/transfer/send.h"
#include "quorum/transfer/sources.h"
#include "quorum/vnode/group_commit.h"
#include "quorum/vnode/handoff_state.h"
#include "quorum/vnode/layer.h"
#include "quorum/vnode/store.h"
#include "quorum/vnode/vnodes.h"

enum {
    RECORD_FORMAT = 1,
    RECORD_REASON_BITS = 0x1f,    /* The other bits of that byte are flags of the kind. */
    RECORD_INTERVALS_MAX = 65536, /* Limits the memory that a corrupt record can claim. */
};

static struct bytes record_name(struct arena *arena, uint16_t partition)
{
    uint8_t *name = arena_alloc(arena, 3);

    name[0] = 's';
    be16_set(name + 1, partition);
    return (struct bytes){name, 3};
}

/* Return the counter that includes the transfers of this kind. */
static uint32_t *count_of(struct transfers *transfers, const struct transfer_kind *kind)
{
    return kind->is_handoff ? &transfers->moving_count : &transfers->catching_up_count;
}

struct transfer *transfer_new(struct transfers *transfers, uint16_t partition,
                              const struct transfer_kind *kind)
{
    struct transfer *transfer = mem_alloc_zero(1, sizeof(*transfer));

    ASSERT(transfers->by_partition[partition] == NULL);
    transfer->partition = partition;
    transfer->kind = kind;
    transfer->progress.reason = kind->reason;
    transfer->progress.effects = kind->effects;
    transfer->all = transfers;
    transfer->receiver = receiver_new(&(struct receiver_options){
        .layer = transfers->layer,
        .votes = &transfers->votes,
        .schedule = &transfers->schedule,
        .throttle = &transfers->receives,
        .bytes_received = &transfers->env->stats.transfer_bytes_by_reason[kind->reason],
        .hooks = transfers->receiver_hooks,
        .context = transfer,
        .partition = partition,
        .rules = kind->rules,
    });
    transfer->progress.position = receiver_position(transfer->receiver);
    if (kind->init != NULL) {
        kind->init(transfer);
    }
    (*count_of(transfers, kind))++;
    transfer_schedule_by(&transfers->schedule, 0);
    transfers->by_partition[partition] = transfer;
    vnode_set_transfer(transfers->vnodes, partition, &transfer->progress);
    return transfer;
}

void transfer_free(struct transfers *transfers, struct transfer *transfer)
{
    ASSERT(transfers->by_partition[transfer->partition] == transfer);
    ASSERT(*count_of(transfers, transfer->kind) > 0);
    transfers->by_partition[transfer->partition] = NULL;
    vnode_set_transfer(transfers->vnodes, transfer->partition, NULL);
    fill_on_transfer_end(transfers, transfer->partition);
    receiver_free(transfer->receiver);
    sources_forget_unreadable(transfers, transfer);
    if (transfer->kind->release != NULL) {
        transfer->kind->release(transfer);
    }
    (*count_of(transfers, transfer->kind))--;
    mem_free(transfer);
}

/* Append the kind's part of the record to `out`, and return its flags. */
static uint8_t save_kind(const struct transfer *transfer, struct buf *out)
{
    if (transfer->kind->save == NULL) {
        dotset_encode(&(struct dotset){0}, out);
        return 0;
    }
    uint8_t flags = transfer->kind->save(transfer, out);
    ASSERT((flags & RECORD_REASON_BITS) == 0);
    return flags;
}

static enum err recover_kind(struct transfer *transfer, uint8_t flags, struct reader *in)
{
    struct dotset unused = {0};

    if (transfer->kind->recover != NULL) {
        return transfer->kind->recover(transfer, flags, in);
    }
    enum err err = transfer_read_dots(in, &unused);
    dotset_release(&unused);
    return err;
}

enum err transfer_read_dots(struct reader *in, struct dotset *dots)
{
    return dotset_decode(dots, in, RECORD_INTERVALS_MAX);
}

/* The record has these fields:
 *
 *     format u8 | reason and flags u8 | sender u16
 *     merged_count u8 | one u16 for each member whose copy is merged
 *     cursor size varint | cursor | the dots that all chunks so far have had
 *     the kind's part, which begins with a dot set
 *
 * The record cannot say that the sender had an unreadable range before the cursor. In that case it
 * gets the position of the first key, so that a restart meets the range again. */
void transfer_save(struct transfers *transfers, const struct transfer *transfer)
{
    static const struct transfer_position START;
    const struct transfer_position *position = receiver_has_unreadable_range(transfer->receiver)
                                                   ? &START
                                                   : receiver_position(transfer->receiver);
    struct buf value, kind_part;

    ASSERT(transfer->sources.merged_count <= QUORUM_REPLICAS_MAX);
    buf_init(&kind_part, SIZE_MAX);
    uint8_t flags = save_kind(transfer, &kind_part);
    buf_init(&value, SIZE_MAX);
    buf_put_u8(&value, RECORD_FORMAT);
    buf_put_u8(&value, (uint8_t)(transfer->kind->reason | flags));
    buf_put_be16(&value, receiver_sender(transfer->receiver));
    buf_put_u8(&value, transfer->sources.merged_count);
    for (unsigned i = 0; i < transfer->sources.merged_count; i++) {
        buf_put_be16(&value, transfer->sources.merged[i]);
    }
    buf_put_varint(&value, position->cursor.size);
    buf_put_bytes(&value, buf_bytes(&position->cursor));
    dotset_encode(&position->vector, &value);
    buf_put_bytes(&value, buf_bytes(&kind_part));
    buf_release(&kind_part);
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
    uint8_t flagged = reader_u8(&in), reason = flagged & RECORD_REASON_BITS;
    uint16_t sender = reader_be16(&in);
    uint8_t merged = reader_u8(&in);
    if (reason >= TRANSFER_REASONS || transfers->kinds[reason] == NULL ||
        merged > QUORUM_REPLICAS_MAX) {
        return ERR_MALFORMED;
    }
    struct transfer *transfer = transfer_new(transfers, partition, transfers->kinds[reason]);
    for (unsigned i = 0; i < merged; i++) {
        sources_recover_merged(transfer, reader_be16(&in));
    }
    size_t size = (size_t)reader_varint(&in);
    struct bytes cursor = reader_bytes(&in, size);
    struct dotset vector;
    dotset_init(&vector);
    enum err err = in.failed || !transfer_cursor_is_valid(transfers->env, partition, cursor)
                       ? ERR_MALFORMED
                       : transfer_read_dots(&in, &vector);
    if (err == OK) {
        receiver_recover(transfer->receiver, sender, cursor, &vector);
        err = recover_kind(transfer, (uint8_t)(flagged & ~RECORD_REASON_BITS), &in);
    }
    dotset_release(&vector);
    if (err != OK || !reader_done(&in)) {
        transfer_free(transfers, transfer);
        return ERR_MALFORMED;
    }
    return OK;
}

struct transfer *transfer_begin(struct transfers *transfers, uint16_t partition,
                                const struct transfer_kind *kind)
{
    ASSERT(transfers->kinds[kind->reason] == kind); /* A restart must find the same row. */
    if (transfers->by_partition[partition] != NULL) {
        transfer_free(transfers, transfers->by_partition[partition]);
    }
    struct transfer *transfer = transfer_new(transfers, partition, kind);
    transfers->env->stats.transfers_started += kind->is_counted;
    /* The next report tells the other replicas of the transfer. */
    vnode_mark_changed(&transfers->vnodes->partitions[partition]);
    transfer_save(transfers, transfer);
    return transfer;
}

void transfer_on_new_replicas(struct transfers *transfers, uint16_t partition)
{
    struct transfer *transfer = transfers->by_partition[partition];

    if (transfer != NULL && transfer->kind->on_new_replicas != NULL) {
        transfer->kind->on_new_replicas(transfer);
    }
}

void transfer_cancel(struct transfer *transfer)
{
    struct transfers *transfers = transfer->all;
    uint16_t partition = transfer->partition;

    transfer_free(transfers, transfer);
    vnode_mark_changed(&transfers->vnodes->partitions[partition]);
    transfer_delete_record(transfers, partition);
}

void transfer_restart(struct transfer *transfer)
{
    struct transfers *transfers = transfer->all;

    if (transfers->env->replicas[transfer->partition].self < 0) {
        transfer_cancel(transfer);
        return;
    }
    receiver_restart(transfer->receiver);
    sources_reset(transfers, transfer);
    transfer->lock_serial = 0;
    transfer_save(transfers, transfer);
}

bool transfer_drop_records(struct transfer *transfer)
{
    struct drops *drops = &transfer->all->layer->drops;

    if (!transfer->has_begun_drop) {
        transfer->has_begun_drop = true;
        drop_begin(drops, transfer->partition, transfer->kind->is_handoff /* may_be_small */);
    }
    return !drop_is_running(drops, transfer->partition);
}

void transfer_reset_vnode(struct transfers *transfers, uint16_t index)
{
    transfer_send_on_reset(transfers, index);
    fill_send_on_reset(transfers, index);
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
