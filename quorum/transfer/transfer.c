/* quorum/transfer/transfer.c - the state of partition transfers, and its durable record. */
#include "quorum/transfer/transfer.h"

#include "base/mutant.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/vnode/commit.h"
#include "quorum/vnode/handoff_state.h"
#include "quorum/vnode/status.h"
#include "quorum/vnode/store_discard.h"
#include "quorum/vnode/vnodes.h"
#include "ring/slot.h"

#include <string.h>

enum {
    RECORD_FORMAT = 1,
    RECORD_ACCEPTED = 0x80, /* Flags in the byte of the reason. */
    RECORD_UNSYNCED = 0x40,
    RECORD_MERGES_ALL = 0x20,
    RECORD_INTERVALS_MAX = 65536,
    SLOT_CURSOR_SIZE = KEY_PREFIX_SIZE + 1,
    KEYS_BUSY_MAX = 500, /* Client requests wait for about 1 ms while so many keys are encoded. */
};

static struct bytes record_name(struct arena *arena, uint16_t partition)
{
    uint8_t *name = arena_alloc(arena, 3);

    name[0] = 's';
    be16_set(name + 1, partition);
    return (struct bytes){name, 3};
}

/* Return the counter that includes the transfers with this reason. */
static uint32_t *count_of(struct transfers *transfers, enum sync_reason reason)
{
    return reason < SYNC_DROPPING || reason == SYNC_TRUNCATED ? &transfers->syncing_count
                                                              : &transfers->moving_count;
}

struct transfer *transfer_new(struct transfers *transfers, uint16_t partition,
                              enum sync_reason reason)
{
    struct transfer *transfer = mem_alloc_zero(1, sizeof(*transfer));

    ASSERT(reason != SYNC_NONE);
    ASSERT(transfers->by_partition[partition] == NULL);
    transfer->partition = partition;
    transfer->progress.reason = reason;
    transfer->sender = QUORUM_MEMBER_NONE;
    buf_init(&transfer->progress.cursor, SIZE_MAX);
    buf_init(&transfer->request.after, SIZE_MAX);
    dotset_init(&transfer->progress.clock);
    dotset_init(&transfer->goal);
    (*count_of(transfers, reason))++;
    transfers->by_partition[partition] = transfer;
    vnode_set_sync(transfers->vnodes, partition, &transfer->progress);
    return transfer;
}

void transfer_free(struct transfers *transfers, struct transfer *transfer)
{
    ASSERT(transfers->by_partition[transfer->partition] == transfer);
    ASSERT(*count_of(transfers, transfer->progress.reason) > 0);
    transfers->by_partition[transfer->partition] = NULL;
    vnode_set_sync(transfers->vnodes, transfer->partition, NULL);
    buf_release(&transfer->progress.cursor);
    dotset_release(&transfer->progress.clock);
    dotset_release(&transfer->goal);
    transfer_chunk_release(transfer);
    transfer_request_release(transfer);
    buf_release(&transfer->request.after);
    (void)map_remove(&transfers->by_id, transfer->request.id);
    (void)map_remove(&transfers->by_id, transfer->scan_id);
    (*count_of(transfers, transfer->progress.reason))--;
    mem_free(transfer);
}

void transfer_chunk_release(struct transfer *transfer)
{
    if (transfer->merge.chunk != NULL) {
        arena_release(&transfer->merge.arena);
        mem_free(transfer->merge.written);
    }
    transfer->merge = (struct chunk_merge){0};
    transfer->scanning = transfer->scan_deferred = false;
}

void transfer_request_release(struct transfer *transfer)
{
    if (transfer->request.response != NULL) {
        arena_release(&transfer->request.arena);
    }
    transfer->request.response = NULL;
    transfer->request.awaited = false;
}

void transfer_renew_id(struct transfers *transfers, struct transfer *transfer, uint64_t *id)
{
    ASSERT(id == &transfer->request.id || id == &transfer->scan_id);
    (void)map_remove(&transfers->by_id, *id);
    *id = TRANSFER_ID | ++transfers->id_last;
    (void)map_set(&transfers->by_id, *id, transfer);
}

/* No key has only bytes of 0xff after its slot, because the keys of database 255 have hash 0. */
struct bytes transfer_slot_cursor(struct transfers *transfers, uint32_t slot)
{
    uint8_t *cursor = arena_alloc(&transfers->env->step, SLOT_CURSOR_SIZE);

    ASSERT(slot < SLOTS_COUNT);
    memset(cursor, 0xff, SLOT_CURSOR_SIZE);
    be16_set(cursor, (uint16_t)slot);
    return (struct bytes){cursor, SLOT_CURSOR_SIZE};
}

uint32_t transfer_next_slot(const struct transfers *transfers, uint16_t partition,
                            struct bytes cursor)
{
    if (cursor.size == 0) {
        return slot_partition_first(partition, transfers->env->options.partitions_count);
    }
    return key_slot(cursor) + (cursor.size == SLOT_CURSOR_SIZE ? 1U : 0U); /* Keys are longer. */
}

bool transfer_cursor_is_valid(const struct transfers *transfers, uint16_t partition,
                              struct bytes cursor)
{
    return cursor.size == 0 ||
           (key_has_slot(cursor) && partition_of_key(transfers->env, cursor) == partition);
}

struct scan_range transfer_range(struct transfers *transfers, uint16_t partition,
                                 struct bytes cursor, uint32_t slot_end)
{
    struct arena *arena = &transfers->env->step;
    struct scan_range range = {0};

    ASSERT(slot_end <= SLOTS_COUNT);
    if (cursor.size > 0) { /* Appending a zero byte gives the next possible key. */
        uint8_t *next = arena_alloc_zero(arena, cursor.size + 1);
        memcpy(next, cursor.data, cursor.size);
        range.from = (struct bytes){next, cursor.size + 1};
    } else {
        range.from = key_at_slot(arena, transfer_next_slot(transfers, partition, cursor));
    }
    if (slot_end < SLOTS_COUNT) {
        range.to = key_at_slot(arena, slot_end);
    }
    return range;
}

uint32_t transfer_keys_max(const struct transfers *transfers)
{
    uint32_t keys = transfers->env->options.transfer_chunk_keys;

    return transfers->throttle.alone ? keys : MIN(keys, (uint32_t)KEYS_BUSY_MAX);
}

struct transfer *transfer_find(struct transfers *transfers, uint64_t request_id)
{
    return map_get(&transfers->by_id, request_id);
}

/* The record: format u8, reason u8, sender u16, merged_count u8, one u16 per merged member, cursor
 * size varint, cursor, the dot set of the chunks, the goal. */
void transfer_save(struct transfers *transfers, const struct transfer *transfer)
{
    struct buf value;

    ASSERT(transfer->merged_count <= QUORUM_REPLICAS_MAX);
    buf_init(&value, SIZE_MAX);
    buf_put_u8(&value, RECORD_FORMAT);
    buf_put_u8(&value,
               (uint8_t)(transfer->progress.reason | (transfer->is_accepted ? RECORD_ACCEPTED : 0) |
                         (transfer->is_unsynced ? RECORD_UNSYNCED : 0) |
                         (transfer->is_unsynced && transfer->merges_all ? RECORD_MERGES_ALL : 0)));
    buf_put_be16(&value, transfer->sender);
    buf_put_u8(&value, transfer->merged_count);
    for (unsigned i = 0; i < transfer->merged_count; i++) {
        buf_put_be16(&value, transfer->merged[i]);
    }
    buf_put_varint(&value, transfer->progress.cursor.size);
    buf_put_bytes(&value, buf_bytes(&transfer->progress.cursor));
    dotset_encode(&transfer->progress.clock, &value);
    dotset_encode(&transfer->goal, &value);
    commit_set_meta(transfers->commit, record_name(&transfers->env->step, transfer->partition),
                    arena_copy_bytes(&transfers->env->step, buf_bytes(&value)));
    commit_require_sync(transfers->commit); /* The sender may delete its copy afterwards. */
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
    if (reason == SYNC_NONE || reason >= SYNC_REASONS || merged > QUORUM_REPLICAS_MAX) {
        return ERR_MALFORMED;
    }
    struct transfer *transfer = transfer_new(transfers, partition, (enum sync_reason)reason);
    uint8_t flags = reason == SYNC_DATA_LOSS ? flagged : 0;
    transfer->is_accepted = (flags & RECORD_ACCEPTED) != 0;
    transfer->is_unsynced = (flags & RECORD_UNSYNCED) != 0;
    transfer->merges_all = (flags & (RECORD_MERGES_ALL | RECORD_ACCEPTED)) != 0;
    transfer->sender = sender;
    transfer->merged_count = merged;
    for (unsigned i = 0; i < merged; i++) {
        transfer->merged[i] = reader_be16(&in);
    }
    size_t size = (size_t)reader_varint(&in);
    buf_put_bytes(&transfer->progress.cursor, reader_bytes(&in, size));
    in.failed = in.failed || !transfer_cursor_is_valid(transfers, partition,
                                                       buf_bytes(&transfer->progress.cursor));
    transfer->retry = size > 0; /* The next chunk may have been requested before the restart. */
    enum err err = in.failed ? ERR_MALFORMED : OK;
    if (err == OK) {
        err = dotset_decode(&transfer->progress.clock, &in, RECORD_INTERVALS_MAX);
    }
    if (err == OK) {
        err = dotset_decode(&transfer->goal, &in, RECORD_INTERVALS_MAX);
    }
    if (err != OK || !reader_done(&in)) {
        transfer_free(transfers, transfer);
        return ERR_MALFORMED;
    }
    return OK;
}

void transfer_begin(struct transfers *transfers, uint16_t partition, enum sync_reason reason)
{
    struct vnode *p = &transfers->vnodes->partitions[partition];

    ASSERT(reason != SYNC_NONE);
    if (transfers->by_partition[partition] != NULL) {
        transfer_free(transfers, transfers->by_partition[partition]);
    }
    struct transfer *transfer = transfer_new(transfers, partition, reason);
    transfers->env->stats.transfers_started +=
        sync_fetches_missed_writes(reason) || reason == SYNC_DATA_LOSS;
    vnode_mark_changed(p); /* The next report announces the transfer. */
    transfer_save(transfers, transfer);
    transfers->at_ns = 0;
}

/* Invalidate the chunks that are being read from a partition. Their scans may miss discarded
 * records, and their dot sets would then declare those records replaced. */
static void invalidate_send_jobs(struct transfers *transfers, uint16_t partition)
{
    for (size_t i = 0; i < transfers->sender.jobs_count; i++) {
        struct send_job *job = &transfers->sender.jobs[i];
        job->vnode_was_reset = (job->vnode_was_reset || job->partition == partition) &&
                               !MUTANT(chunk_discarded_vector);
    }
}

void transfer_reset_vnode(struct transfers *transfers, uint16_t index)
{
    invalidate_send_jobs(transfers, index);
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
    commit_put_meta(transfers->commit, record_name(&transfers->env->step, partition), NULL);
    commit_require_sync(transfers->commit);
}
