/* quorum/transfer/transfer.c - begins, runs and ends the transfers into this node's vnodes.
 *
 * The first half has the durable record and the reasons for a transfer: catch-up, cleanup, handoff,
 * rebuild and data loss. The second half receives the keys. */
#include "quorum/transfer/transfer.h"

#include "base/mutant.h"
#include "base/time_units.h"
#include "quorum/env/backpressure.h"
#include "quorum/env/env.h"
#include "quorum/env/hlc.h"
#include "quorum/env/members.h"
#include "quorum/env/placement.h"
#include "quorum/env/range_scan.h"
#include "quorum/env/send.h"
#include "quorum/env/throttle.h"
#include "quorum/record/merge.h"
#include "quorum/record/message.h"
#include "quorum/record/timestamp.h"
#include "quorum/replica/epoch_fence.h"
#include "quorum/replica/lost_record.h"
#include "quorum/replica/missed_writes.h"
#include "quorum/round/round.h"
#include "quorum/transfer/digest.h"
#include "quorum/transfer/estimate.h"
#include "quorum/transfer/send.h"
#include "quorum/transfer/store_epoch.h"
#include "quorum/vnode/gc_watermark.h"
#include "quorum/vnode/group_commit.h"
#include "quorum/vnode/handoff_state.h"
#include "quorum/vnode/health.h"
#include "quorum/vnode/layer.h"
#include "quorum/vnode/orphan_set.h"
#include "quorum/vnode/quarantine.h"
#include "quorum/vnode/range_tombstone.h"
#include "quorum/vnode/readiness.h"
#include "quorum/vnode/store.h"
#include "quorum/vnode/summary.h"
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

/* Make the transfers take their next step by `at_ns`; 0 means at once. */
static void transfers_step_by(struct transfers *transfers, uint64_t at_ns)
{
    transfers->at_ns = MIN(transfers->at_ns, at_ns);
    timer_set_by(transfers->env->background, &transfers->timer, at_ns);
}

/* Free the chunk that is being applied, if there is one. */
static void transfer_chunk_release(struct transfer *transfer)
{
    if (transfer->merge.chunk != NULL) {
        arena_release(&transfer->merge.arena);
        mem_free(transfer->merge.written);
    }
    transfer->merge = (struct chunk_merge){0};
    transfer->scanning = transfer->scan_deferred = false;
}

/* Forget the latest request and free its response. A response that arrives later is ignored. */
static void transfer_request_release(struct transfer *transfer)
{
    if (transfer->request.response != NULL) {
        arena_release(&transfer->request.arena);
    }
    transfer->request.response = NULL;
    transfer->request.awaited = false;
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
    transfer->sender = QUORUM_MEMBER_NONE;
    buf_init(&transfer->progress.cursor, SIZE_MAX);
    buf_init(&transfer->request.after, SIZE_MAX);
    dotset_init(&transfer->progress.vector);
    dotset_init(&transfer->goal);
    (*count_of(transfers, reason))++;
    transfers_step_by(transfers, 0);
    transfers->by_partition[partition] = transfer;
    vnode_set_transfer(transfers->vnodes, partition, &transfer->progress);
    return transfer;
}

/* Free a transfer. Its durable record stays. */
static void transfer_free(struct transfers *transfers, struct transfer *transfer)
{
    ASSERT(transfers->by_partition[transfer->partition] == transfer);
    ASSERT(*count_of(transfers, transfer->progress.reason) > 0);
    transfers->by_partition[transfer->partition] = NULL;
    vnode_set_transfer(transfers->vnodes, transfer->partition, NULL);
    buf_release(&transfer->progress.cursor);
    dotset_release(&transfer->progress.vector);
    dotset_release(&transfer->goal);
    transfer_chunk_release(transfer);
    transfer_request_release(transfer);
    buf_release(&transfer->request.after);
    pending_remove(transfers->env, &transfer->request.pending);
    pending_remove(transfers->env, &transfer->scan);
    (*count_of(transfers, transfer->progress.reason))--;
    mem_free(transfer);
}

static const struct pending_kind LOCAL_SCAN = {.responses = 0};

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
    range.to = key_at_slot(arena, slot_end);
    return range;
}

void transfer_limit_range(const struct transfers *transfers, struct scan_range *range,
                          uint32_t units_max, uint32_t bytes_max)
{
    uint32_t units = throttle_step_units(transfers->env, units_max);

    range->entries_max = MIN(units, transfers->env->config->transfer_chunk_keys);
    range->bytes_max = (uint32_t)MIN((uint64_t)units * 1024, (uint64_t)bytes_max);
}

/* Return the transfer whose latest local scan has this id, or NULL. */
static struct transfer *transfer_find(struct transfers *transfers, uint64_t scan_id)
{
    struct pending_request *scan = pending_find(transfers->env, &LOCAL_SCAN, scan_id);

    return scan != NULL ? CONTAINER_OF(scan, struct transfer, scan) : NULL;
}

/* Write the durable record of a transfer to the open batch. The record: format u8, reason u8,
 * sender u16, merged_count u8, one u16 per merged member, cursor size varint, cursor, the dot set
 * of the chunks, the goal. */
static void transfer_save(struct transfers *transfers, const struct transfer *transfer)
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
    dotset_encode(&transfer->progress.vector, &value);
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
        err = dotset_decode(&transfer->progress.vector, &in, RECORD_INTERVALS_MAX);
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

bool transfer_copy_is_intact(const struct transfers *transfers, uint16_t partition)
{
    const struct partition_health *health = &transfers->health->partitions[partition];

    return !health->corrupt && health->loss == LOSS_NONE && health->since_ns == 0;
}

/* The catch-up of a vnode. In TRANSFER_TRUNCATED the
 * vnode has lost nothing that it acknowledged, and keeps counting toward quorums
 * (model/catch_up_model.py). In the other states it counts toward none.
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
    transfer->requested_ns = transfer->all_live_ns = transfers->env->now.ns;
    dotset_copy(&transfer->goal, &p->vector);
    dotset_copy(&transfer->progress.vector, &missing);
    dotset_release(&missing);
    vnode_mark_changed(p);
    transfers_step_by(transfers, 0);
}

/* Return a vnode to its state before the push phase: ready, or fetching missed writes. */
static void stop_push(struct transfers *transfers, uint16_t partition)
{
    struct vnode *p = &transfers->vnodes->partitions[partition];
    bool was_suspect = transfers->by_partition[partition]->was_suspect;
    struct dotset missing;

    ASSERT(transfers->by_partition[partition]->progress.reason == TRANSFER_CORRUPT);
    dotset_init(&missing);
    dotset_copy(&missing, &transfers->by_partition[partition]->progress.vector);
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
        transfer_chunk_release(transfer);
        transfer_request_release(transfer);
        transfer->retry = false;
        transfer->slot_end = 0;
        transfer->merged_count = 0;
        transfer->sender = QUORUM_MEMBER_NONE;
        transfer->refused = transfer->rebuilding = transfer->waiting = 0;
        transfer->progress.vector.count = 0;
        buf_clear(&transfer->progress.cursor);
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
 * dots stays forever, because the node may become a replica again. The keys are then scanned and
 * deleted a few at a time; a range delete would slow down every read. Until the cleanup ends, the
 * vnode accepts no writes, even if it has become a replica again. */

enum {
    DROP_BYTES_MAX = 1024 * 1024,
    FAILED_MS = 2000, /* The pause after a failed scan. The scrub reacts in half this time. */
};

/* Begin to delete a partition. The replicas must hold all writes that were applied here, or have
 * stopped waiting for them. */
static void cleanup_begin(struct transfers *transfers, uint16_t index)
{
    vnode_clear_tombstones(&transfers->vnodes->partitions[index], SIZE_MAX);
    handoff_state_set_dropped(transfers->vnodes, index);
    transfer_discard_vnode(transfers, index);
    transfer_begin(transfers, index, TRANSFER_DROPPING);
}

/* Delete one key. Return false if a read of the key is in flight, which would put it back into the
 * cache. */
static bool drop_key(struct transfers *transfers, const struct quorum_scanned *entry)
{
    struct env *env = transfers->env;
    struct object before, empty;
    uint64_t sequence;

    if (store_is_loading(transfers->store, entry->key)) {
        return false;
    }
    object_init(&empty);
    env->stats.cleanup_keys_deleted++;
    if (store_may_bypass_cache(transfers->store, entry->key) &&
        object_decode(entry->value, entry->key, &env->step, &before) == OK) {
        store_save_uncached(transfers->store, entry->key, &empty, &before);
        return true;
    }
    bool held = store_peek(transfers->store, entry->key, &before, &sequence);
    if (!held && object_decode(entry->value, entry->key, &env->step, &before) == OK) {
        store_cache_scanned(transfers->store, entry->key, entry->value);
        /* Get the record as the key counts see it. */
        held = store_peek(transfers->store, entry->key, &before, &sequence);
        ASSERT(held);
    }
    if (held) {
        store_save(transfers->store, entry->key, &empty, &before);
        return true;
    }
    summary_on_lost(transfers->summary, entry->key);
    quarantine_on_saved(transfers->quarantine, entry->key);
    group_commit_put(transfers->commit, QUORUM_FAMILY_DATA, entry->key, NULL);
    return true;
}

static void cleanup_on_scan(void *context, uint64_t id, enum err err,
                            const struct quorum_scanned *entries, size_t count, bool more)
{
    struct transfers *transfers = context;
    struct transfer *transfer = transfer_find(transfers, id);

    if (transfer == NULL || !transfer->scanning) {
        return;
    }
    uint16_t partition = transfer->partition;
    uint64_t bytes = 0;

    err = range_scan_omit_malformed(transfers->env, err, &entries, &count, more);
    transfer->scanning = false;
    transfers_step_by(transfers, 0);
    for (size_t i = 0; i < count && err == OK; i++) {
        transfer->retry = !drop_key(transfers, &entries[i]) || transfer->retry;
        bytes += entries[i].value.size;
    }
    throttle_end(&transfers->deletes, count + bytes / 1024);
    buf_clear(&transfer->progress.cursor);
    if (err == OK && more && count > 0) {
        buf_put_bytes(&transfer->progress.cursor, entries[count - 1].key);
    } else if (err == OK && !transfer->retry) {
        store_drop_range_tombstones(transfers->store, partition);
        store_invalidate_cache(transfers->store, partition, UINT32_MAX);
        summary_on_emptied(transfers->summary, partition);
        catchup_end(transfers, partition);
    } else {
        transfer->retry = false; /* Start another pass. */
        if (err != OK) {
            /* No other reader may ever notice the corrupt file. */
            vnodes_notify_scan_failed(transfers->vnodes, err);
            transfer->requested_ns = transfers->env->now.ns;
        }
    }
}

/* Return true unless a scan is in flight or has just failed. */
static bool cleanup_is_due(const struct transfers *transfers, const struct transfer *transfer)
{
    uint64_t waited_ns = transfers->env->now.ns - transfer->requested_ns;

    ASSERT(transfer->progress.reason == TRANSFER_DROPPING);
    return !transfer->scanning &&
           (transfer->requested_ns == 0 || waited_ns >= FAILED_MS * NS_PER_MS);
}

/* Scan the next keys and then delete them. No batch may be open. The cleanup ends in the callback
 * of its last scan. */
static void cleanup_scan(struct transfers *transfers, struct transfer *transfer)
{
    uint32_t first, end;

    ASSERT(transfer->scanning);
    ASSERT(!transfers->commit->batch_open);
    partition_slots(transfers->env, transfer->partition, &first, &end);
    struct scan_range range =
        transfer_range(transfers, transfer->partition, buf_bytes(&transfer->progress.cursor), end);
    transfer_limit_range(transfers, &range, UINT32_MAX, DROP_BYTES_MAX);
    range_scan(transfers->env, (struct scan_waiter){cleanup_on_scan, transfers, transfer->scan.id},
               range);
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

/* Record that a transfer has completed. In a joint epoch, the vnode may then count as joined. */
static void handoff_on_transfer_done(struct transfers *transfers, const struct transfer *transfer)
{
    ASSERT(transfer->progress.reason != TRANSFER_DROPPING);
    if (transfers->env->replica_sets[transfer->partition].old.count > 0 && !transfer->merges_all &&
        !transfer_fetches_missed_writes(transfer->progress.reason) &&
        transfer->progress.reason != TRANSFER_DRAINING) {
        handoff_state_set_joined(transfers->vnodes, transfer->partition);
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
 * epoch only after it has durably joined. If it has no record of that, and has lost data before,
 * then it has lost the joined data too. */
static bool lost_handoff_state(const struct transfers *transfers, uint16_t partition,
                               const struct replica_list *before)
{
    const struct env *env = transfers->env;

    return store_epoch_of(transfers->epochs, env->options.self) > 0 && before->self < 0 &&
           placement_is_new_replica(env, partition) &&
           env->replica_sets[partition].old.count == 0 && !MUTANT(restored_replica_skips_transfer);
}

static void change_replicas(struct transfers *transfers, uint16_t index,
                            const struct replica_sets *replicas)
{
    struct replica_list before = transfers->env->replicas[index];

    ASSERT(replicas->epoch > transfers->env->replica_sets[index].epoch);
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
            now_ns - transfer->requested_ns >= PUSH_TIMEOUT_MS * NS_PER_MS) {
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

void data_loss_begin(struct transfers *transfers, uint32_t epoch, bool is_unsynced)
{
    struct env *env = transfers->env;
    uint16_t self = env->options.self;

    ASSERT(epoch > transfers->epochs->noted[self]);
    rounds_on_discard(transfers->rounds, ROUND_ALL_PARTITIONS);
    for (uint32_t p = 0; p < env->options.partitions_count; p++) {
        vnode_reset_peer_status(&transfers->vnodes->partitions[p]);
    }
    group_commit_discard_log(
        transfers->commit); /* The open batch's log entries go with the dot sets. */
    for (uint32_t p = 0; p < env->options.partitions_count; p++) {
        bool replica = replica_index(env, (uint16_t)p, self) >= 0;
        handoff_state_clear_joined(transfers->vnodes, (uint16_t)p);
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
            struct transfer *transfer = begin_again(transfers, partition);
            transfer->is_accepted = transfer->merges_all = true;
            transfer_save(transfers, transfer);
        } else if (reason == TRANSFER_DATA_LOSS) {
            catchup_end(transfers, partition);
        }
    }
}

/* Receiving a partition.
 *
 *   compare digests -> advance the cursor past the equal slots -> copy the differing ones -> repeat
 *
 *   copy: request the keys after the cursor -> receive a chunk, and request the next one
 *         -> scan the local keys of its range -> merge the keys of both -> advance the cursor
 *
 * Each chunk is merged under its own dot set (model/partition_model.py). Every key of the range is
 * merged, including local keys that the sender does not list. At the end the vnode gains the
 * intersection of all chunks' dot sets. Until then those dots count as known only for keys up to
 * the cursor (vnode_transfer_covers). The cursor is written with the last batch of a chunk, once
 * the earlier batches are durable. A crash of either side therefore repeats only the chunks that
 * were in flight. */

enum {
    COPIES_MAX = 16,            /* The partitions whose keys are copied concurrently. */
    CLEANUPS_MAX = 2,           /* More scans would occupy the threads that read for clients. */
    COMPARISONS_MAX = 32,       /* The requests for digests that may be in flight. */
    STEP_MS = 50,               /* The polling interval while any transfer exists. */
    REQUEST_TIMEOUT_MS = 10000, /* Long, because a throttled sender responds late. */
    UNREADABLE_MS = 1000,       /* The delay of a retry after a local read error. */
    REFUSED_MS = 2000,          /* How long a source that has refused is skipped. */
    OWN_KEYS_FACTOR = 4, /* The local scan reads up to this many times the keys of a chunk. */
    OWN_BYTES_MAX = 4 * 1024 * 1024,
};

/* A sender is replaced after it has been unavailable for this long. */
enum { SENDER_DOWN_MS = 5000 };
/* After `ringfort recover`, the other replicas have this long to start. */
enum { RECOVERY_WAIT_MS = 10000 };

/* Choosing the replicas from which a transfer copies. */

/* Return how many sources a transfer must merge. After data loss, that is enough to intersect every
 * past read and write quorum. 0 means that there is no other replica. */
static unsigned transfer_sources_needed(const struct transfers *transfers,
                                        const struct transfer *transfer)
{
    const struct env *env = transfers->env;
    const struct replica_set *set = placement_authoritative_set(env, transfer->partition);
    unsigned self = replica_set_index(set, env->options.self) >= 0, others = set->count - self;
    unsigned intersecting = MAX(set->count - set->w, set->count - set->r) + 1U;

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
 * carries nearly all data, so it comes from this node's region if possible. */
static uint64_t copy_score(const struct transfers *transfers, const struct transfer *transfer,
                           uint16_t member)
{
    const struct env *env = transfers->env;
    int replica = replica_index(env, transfer->partition, member);
    bool is_required = replica >= 0 && (regional_sources(env, transfer) >> replica & 1) != 0;

    if (!is_required && !transfer->merges_all && transfer->merged_count > 0 &&
        transfer->merged_count >= transfer_sources_needed(transfers, transfer)) {
        return 0;
    }
    return (env->members[member].is_remote ? 1U : 3U) + is_required;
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

/* Forget the current sender. A transfer that needs whole copies restarts at the first key, because
 * parts of two copies do not make a whole one. */
static void transfer_drop_sender(struct transfer *transfer)
{
    ASSERT(transfer->merge.chunk == NULL);
    transfer_request_release(transfer);
    transfer->sender = QUORUM_MEMBER_NONE;
    transfer->sender_down_ns = 0;
    transfer->slot_end = 0;
    transfer->needs_other_source = false;
    if (!transfer_fetches_missed_writes(transfer->progress.reason)) {
        buf_clear(&transfer->progress.cursor);
        transfer->progress.vector.count = 0;
    }
}

/* Set transfer->sender. The current sender is kept if possible, and is awaited for a few seconds if
 * it is unavailable. Return false if no source can be asked now. */
static bool transfer_choose_sender(struct transfers *transfers, struct transfer *transfer)
{
    unsigned count;
    const uint16_t *replicas = transfer_sources(transfers, transfer, &count);
    uint64_t best = 0;
    uint16_t chosen = QUORUM_MEMBER_NONE;

    ASSERT(transfer->merge.chunk == NULL);
    for (unsigned i = 0; i < count; i++) {
        uint64_t score = source_score(transfers, transfer, i, replicas[i]);
        if (replicas[i] == transfer->sender && score > 0) {
            transfer->sender_down_ns = 0;
            return true;
        }
        if (score > best) {
            best = score;
            chosen = replicas[i];
        }
    }
    if (transfer->sender != QUORUM_MEMBER_NONE && transfer->sender_down_ns == 0) {
        transfer->sender_down_ns = transfers->env->now.ns;
    }
    bool keep_waiting =
        transfer->sender != QUORUM_MEMBER_NONE &&
        transfers->env->now.ns - transfer->sender_down_ns < SENDER_DOWN_MS * NS_PER_MS;
    if (keep_waiting || chosen == QUORUM_MEMBER_NONE) {
        return false;
    }
    transfer_drop_sender(transfer);
    transfer->sender = chosen;
    return true;
}

/* Merging a received chunk with the local keys of the same range.
 *
 * One scan yields the local records of the whole range, so no key is read on its own. The results
 * go to the open batch in key order, without cache entries or dot log entries. Only a key that
 * clients are using takes the path of ordinary writes: a key that is cached, is being read, or was
 * written after the scan began. */

/* While the node has clients, a chunk is merged over several event loop iterations. */
enum { CHUNK_STEPS = 8, STEP_KEYS_MAX = 128 };

static void transfer_apply_continue(struct transfers *transfers, struct transfer *transfer);

/* Drop the current chunk because local records are unreadable, and request it again in a second. */
static void transfer_retry_later(struct transfers *transfers, struct transfer *transfer)
{
    ASSERT(transfer->merge.chunk != NULL);
    transfer_chunk_release(transfer);
    transfer_request_release(transfer);
    pending_remove(transfers->env, &transfer->request.pending);
    transfer->retry = true;
    transfer->requested_ns =
        transfers->env->now.ns - (REQUEST_TIMEOUT_MS - UNREADABLE_MS) * NS_PER_MS;
    transfer->request.awaited = true; /* The request timeout triggers the retry. */
}

/* Note that the local scan no longer describes `key`. */
static void mark_changed(struct chunk_merge *merge, struct bytes key)
{
    uint32_t low = 0, high = merge->entries_count;

    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        int order = bytes_compare(merge->entries[middle].key, key);
        if (order == 0) {
            merge->entries[middle].changed = !MUTANT(transfer_overwrites_live_write);
            return;
        }
        low = order < 0 ? middle + 1 : low;
        high = order < 0 ? high : middle;
    }
}

/* Return the key that is merged next. */
static struct bytes current_key(const struct chunk_merge *merge)
{
    ASSERT(merge->at < merge->entries_count + merge->written_count);
    return merge->at < merge->entries_count ? merge->entries[merge->at].key
                                            : merge->written[merge->at - merge->entries_count];
}

/* Note that a record changes. If the current chunk covers the key, it is merged again. */
static void on_change(void *context, struct bytes key, const struct object *before,
                      const struct object *after)
{
    struct transfers *transfers = context;
    struct transfer *transfer = transfers->by_partition[partition_of_key(transfers->env, key)];

    (void)before;
    (void)after;
    if (transfer == NULL || transfer->merge.chunk == NULL) {
        return;
    }
    struct chunk_merge *merge = &transfer->merge;
    if ((merge->applying && bytes_equal(key, current_key(merge))) ||
        bytes_compare(key, buf_bytes(&transfer->progress.cursor)) <= 0 ||
        (merge->until.size > 0 && bytes_compare(key, merge->until) > 0)) {
        return;
    }
    mark_changed(merge, key);
    if (merge->written_count == merge->written_capacity) {
        merge->written_capacity = MAX(64U, merge->written_capacity * 2);
        merge->written = mem_resize(merge->written, merge->written_capacity * sizeof(key));
    }
    merge->written[merge->written_count++] = arena_copy_bytes(&merge->arena, key);
}

/* Return the chunk's entry for a key, or an empty entry if the chunk does not list the key. */
static struct message_key find_in_chunk(const struct message_chunk *chunk, struct bytes key)
{
    uint32_t low = 0, high = chunk->keys_count;

    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        int order = bytes_compare(chunk->keys[middle].key, key);
        if (order == 0) {
            return chunk->keys[middle];
        }
        low = order < 0 ? middle + 1 : low;
        high = order < 0 ? high : middle;
    }
    return (struct message_key){.key = key};
}

/* Record that the open batch holds a merged key or a cursor. */
static void record_save(const struct transfers *transfers, struct transfer *transfer)
{
    ASSERT(transfer->saved <= transfers->commit->sequence);
    if (transfer->saved != transfers->commit->sequence) {
        transfer->saved_before = transfer->saved;
        transfer->saved = transfers->commit->sequence;
        group_commit_require_sync(transfers->commit); /* A later cursor vouches for this batch. */
    }
}

/* Return true if an earlier batch with merged keys is not durable. The transfer then waits, so that
 * it cannot run ahead of the disk. */
static bool transfer_has_unsynced_keys(const struct transfers *transfers,
                                       const struct transfer *transfer)
{
    bool open = transfer->saved == transfers->commit->sequence;

    return transfers->commit->durable < (open ? transfer->saved_before : transfer->saved);
}

/* Log a lost record: the last source lists the key but cannot read it, and this node has nothing
 * either. */
static void log_if_lost(struct transfers *transfers, const struct transfer *transfer,
                        struct bytes key, const struct object *object)
{
    const struct message_chunk *chunk = transfer->merge.chunk;

    if (!object_is_empty(object) || chunk->vector->vector.count > 0 ||
        find_in_chunk(chunk, key).versions_count > 0) {
        return;
    }
    for (uint32_t i = 0; i < chunk->keys_count; i++) {
        if (bytes_equal(chunk->keys[i].key, key)) {
            env_log(transfers->env, LOG_ERROR,
                    "a record in slot %u is lost: no replica can read it", key_slot(key));
            return;
        }
    }
}

/* Keep local versions when the only old replica lacks them. That replica may have discarded an
 * unreadable record whose dots are still in its dot set. A deleted version would have left a
 * tombstone, because none is collected before this node has it. So a version that this node has
 * applied stays, unless something in the chunk replaces it. */
static void keep_own_versions(struct transfers *transfers, const struct transfer *transfer,
                              struct message_key *theirs, const struct object *own)
{
    const struct dotset *vector = &transfers->vnodes->partitions[transfer->partition].vector;
    uint32_t count = theirs->versions_count;

    if (transfer->progress.reason != TRANSFER_JOINING ||
        transfers->env->replica_sets[transfer->partition].old.count != 1 ||
        MUTANT(handoff_drops_abandoned)) {
        return;
    }
    struct version *held =
        ARENA_ARRAY(&transfers->env->step, struct version, count + own->versions_count);
    for (uint32_t i = 0; i < count; i++) {
        held[i] = theirs->versions[i];
    }
    for (uint32_t i = 0; i < own->versions_count; i++) {
        const struct version *version = &own->versions[i];
        if (version->kind != VERSION_TOMBSTONE && version->kind != VERSION_RANGE_TOMBSTONE &&
            dotset_has(vector, version->dot) &&
            version_may_be_lost(version, theirs, false /* may_lack */, NULL)) {
            held[count++] = *version;
        }
    }
    theirs->versions = held;
    theirs->versions_count = count;
}

static void on_range_tombstone_loaded(void *context, const struct load_waiter *waiter,
                                      struct bytes key, enum err err)
{
    struct transfers *transfers = context;

    (void)waiter;
    (void)key;
    transfers_step_by(transfers, err == OK ? 0 : UINT64_MAX);
}

/* Store a range tombstone as read repair would. Return true once it is durable or obsolete here. */
static bool store_range_tombstone(struct transfers *transfers, uint16_t partition,
                                  const struct range_tombstone *range)
{
    struct env *env = transfers->env;
    const struct vnode *vnode = &transfers->vnodes->partitions[partition];
    uint32_t slot = slot_partition_first(partition, env->options.partitions_count);
    struct bytes key = key_encode_range_tombstone(&env->step, range->database, (uint16_t)slot);
    const struct load_waiter waiter = {.on_load = on_range_tombstone_loaded, .context = transfers};
    const struct range_tombstone *held = range_tombstone_find(vnode, range->dot);
    struct object before;
    uint64_t sequence;

    if (held != NULL) {
        return held->sequence <= transfers->commit->durable;
    }
    /* The merge deals with an unreadable record. */
    if (dotset_has(&vnode->vector, range->dot) || quarantine_has(transfers->quarantine, key)) {
        return true;
    }
    if (store_is_loading(transfers->store, key) ||
        store_load(transfers->store, key, waiter, &before, &sequence) == LOAD_WAITING) {
        return false;
    }
    const struct version version = range_tombstone_version(range, &env->step);
    struct object object = object_clone(&before, &env->step);
    if (!vnode_repair(vnode, &object, &version, 1, NULL, 0, &env->step)) {
        return sequence <= transfers->commit->durable; /* A later flush has replaced it. */
    }
    hlc_observe(env, version.timestamp);
    store_save(transfers->store, key, &object, &before);
    return false;
}

/* Store the range tombstones of a sender's `response` that the vnode lacks. Return true once they
 * are durable; until then, the caller must not merge the response and must call again.
 *
 * Rule 2 of model/catch_up_model.py. No key may be dropped on disk without
 * the range tombstone that has deleted it. A new or rebuilt
 * vnode needs them too, because it may serve before it learns of a flush that began meanwhile. */
static bool transfer_store_range_tombstones(struct transfers *transfers,
                                            const struct transfer *transfer,
                                            const struct message_chunk *response)
{
    struct reader in = reader_of(response->range_tombstones);
    struct range_tombstone range;
    bool are_stored = true;

    if (MUTANT(chunk_omits_range_tombstones)) {
        return true;
    }
    while (reader_left(&in) > 0 && range_tombstone_get(&in, &range)) {
        if (range.timestamp <= timestamp_limit(transfers->env->now.wall_ms)) {
            are_stored =
                store_range_tombstone(transfers, transfer->partition, &range) && are_stored;
        }
        dotset_release(&range.gone);
    }
    return are_stored;
}

/* Return false if the vnode has kept its data, and so needs no other GC watermark. */
static bool takes_watermark(const struct transfer *transfer)
{
    return !transfer_fetches_missed_writes(transfer->progress.reason) &&
           transfer->progress.reason != TRANSFER_DRAINING;
}

/* Rule 3 of model/txn_model.py: a vnode holds every tombstone that it covers, or a higher version,
 * or has a higher watermark. A new vnode can learn that a tombstone is obsolete from a replica that
 * has collected it, and then get its watermark from a replica that has not. Such a tombstone, which
 * may be an expired value or a range tombstone, is stored although it is covered. */
static void restore_tombstones(struct transfers *transfers, const struct transfer *transfer,
                               const struct message_key *theirs, struct object *object)
{
    struct rank known = rank_max(rank_highest(object->versions, object->versions_count),
                                 gc_watermark_of(transfers->vnodes, transfer->partition));

    for (uint32_t i = 0; i < theirs->versions_count; i++) {
        struct version version = theirs->versions[i];
        bool ends = version.kind == VERSION_TOMBSTONE ||
                    (version.kind == VERSION_VALUE && version.expiry_ms != 0);
        bool plain = (version.flags & (VERSION_CAUSAL | VERSION_IMPLIED)) == 0;
        bool range = version.kind == VERSION_RANGE_TOMBSTONE;
        if (!(range || (ends && plain)) || rank_compare(rank_of(&version), known) <= 0) {
            continue;
        }
        struct dotset only;
        dotset_init(&only);
        (void)dotset_add(&only, version.dot);
        object_prune_residual(object, &only);
        dotset_release(&only);
        if (!range) {
            version_make_tombstone(&version);
            version.payload_absent = false;
        }
        (void)object_insert(object, &(struct dotset){0}, &version, &transfers->env->step);
    }
}

/* Merge `theirs`, the chunk's state of the current key, into `before`, the local record. Store the
 * result, in the cache too if `before` came from there, and advance to the next key. */
static void merge_key(struct transfers *transfers, struct transfer *transfer,
                      struct message_key theirs, const struct object *before, bool cached)
{
    struct env *env = transfers->env;
    struct bytes key = theirs.key;
    struct object object = object_clone(before, &env->step);

    ASSERT(!transfer->merge.applying);
    for (uint32_t i = 0; i < theirs.versions_count; i++) {
        hlc_observe(env, theirs.versions[i].timestamp);
    }
    keep_own_versions(transfers, transfer, &theirs, before);
    lost_record_on_versions(transfers->health, transfer->partition, before, theirs.versions,
                            theirs.versions_count);
    vnode_join_key(&transfers->vnodes->partitions[transfer->partition], &object,
                   &transfer->merge.chunk->vector->vector, theirs.versions, theirs.versions_count,
                   theirs.residual, theirs.residual_count, &env->step);
    if (takes_watermark(transfer) && !key_is_decision(key)) {
        restore_tombstones(transfers, transfer, &theirs, &object);
    }
    env->stats.sync_keys++;
    bool last = transfer->merged_count + 1U >= transfer_sources_needed(transfers, transfer);
    bool resolved = (transfer->progress.reason == TRANSFER_DATA_LOSS ||
                     transfer->progress.reason == TRANSFER_CORRUPT) &&
                    last && !transfer_restores_dots(transfer) &&
                    vnode_resolve_orphans(transfers->vnodes, transfer->partition,
                                          &transfer->merge.chunk->vector->vector, key, &object);
    orphan_set_note(transfers->orphans, key, &object, &transfer->merge.chunk->vector->vector);
    if (last) {
        log_if_lost(transfers, transfer, key, &object);
    }
    if (resolved || !object_same(&object, before) ||
        transfer->progress.reason == TRANSFER_CORRUPT) {
        transfer->merge.applying = true; /* This write must not queue the key again. */
        (cached ? store_save : store_save_uncached)(transfers->store, key, &object, before);
        transfer->merge.applying = false;
        record_save(transfers, transfer);
    }
    transfer->merge.at++;
}

/* Replace an unreadable record, on the only replica, with what the leaving members hold of it.
 * Writes that only this node had are lost. If no leaving member has the key, the record stays
 * quarantined. Return false if other leaving members must be read first. */
static bool restore_quarantined(struct transfers *transfers, struct transfer *transfer,
                                struct bytes key)
{
    const struct message_key theirs = find_in_chunk(transfer->merge.chunk, key);
    struct object none, object;

    ASSERT(transfer->progress.reason == TRANSFER_DRAINING);
    ASSERT(!transfer->merge.applying);
    if (!quarantine_gather(transfers->quarantine, transfer->sender, &theirs,
                           &transfer->merge.chunk->vector->vector, &object)) {
        return false;
    }
    if (object_is_empty(&object)) {
        env_log(transfers->env, LOG_ERROR,
                "cannot read a record in slot %u, and this node is its only replica",
                key_slot(key));
        return true;
    }
    store_discard(transfers->store, key);
    object_init(&none);
    object_prune_residual(&object, &transfers->vnodes->partitions[transfer->partition].vector);
    transfer->merge.applying = true;
    store_save(transfers->store, key, &object, &none);
    transfer->merge.applying = false;
    record_save(transfers, transfer);
    return true;
}

/* Switch to another leaving member, because a key of this sender cannot be merged before that one
 * is read. */
static void postpone_sender(struct transfers *transfers, struct transfer *transfer)
{
    unsigned count;
    const uint16_t *sources = transfer_sources(transfers, transfer, &count);

    ASSERT(transfer->needs_other_source);
    for (unsigned i = 0; i < count; i++) {
        transfer->refused |= (uint32_t)(sources[i] == transfer->sender) << i;
    }
    transfer_drop_sender(transfer);
}

/* Finish with a sender whose whole copy has been merged. */
static void sender_done(struct transfers *transfers, struct transfer *transfer)
{
    struct vnode *partition = &transfers->vnodes->partitions[transfer->partition];

    ASSERT(transfer->merge.chunk == NULL);
    vnode_join_vector(partition, &transfer->progress.vector);
    vnode_checkpoint(transfers->vnodes, transfer->partition);
    transfer_add_merged(transfer, transfer->sender);
    if (transfer->progress.reason == TRANSFER_DRAINING) {
        handoff_on_drained(transfers, transfer->partition, transfer->sender);
    }
    transfer->sender = QUORUM_MEMBER_NONE;
    transfer->retry = false;
    transfer->slot_end = 0;
    transfer->cost_left = 0;
    buf_clear(&transfer->progress.cursor);
    transfer->progress.vector.count = 0;
    transfer_save(transfers, transfer);
}

/* Advance the cursor to `until`, or past the last key if that is empty. The keys in between are
 * merged with the state that `chunk` describes. Both arguments may be freed by the call. */
static void advance(struct transfers *transfers, struct transfer *transfer,
                    const struct message_chunk *chunk, struct bytes until)
{
    const struct dotset *vector = &chunk->vector->vector;

    ASSERT(!transfer_has_unsynced_keys(transfers, transfer));
    /* Rule 3 of model/txn_model.py. The vnode issues no intent before it has the sender's dot set
     * too. */
    if (takes_watermark(transfer) && !MUTANT(txn_watermark_not_sent) &&
        chunk->watermark.origin.counter != 0) {
        gc_watermark_raise(transfers->vnodes, transfer->partition, chunk->watermark);
    }
    if (transfer->progress.cursor.size == 0) {
        dotset_copy(&transfer->progress.vector, vector);
    } else {
        dotset_intersect(&transfer->progress.vector, vector);
    }
    buf_clear(&transfer->progress.cursor);
    buf_put_bytes(&transfer->progress.cursor, until);
    transfer_chunk_release(transfer);
    transfers_step_by(transfers, 0);
    if (until.size == 0 && transfer->needs_other_source) {
        postpone_sender(transfers, transfer);
    } else if (until.size == 0) {
        sender_done(transfers, transfer);
    } else if (!transfer->needs_other_source) { /* Otherwise a restart reads this range again. */
        transfer_save(transfers, transfer);
        record_save(transfers, transfer);
    }
}

/* Compare the sender's digests with the local ones, advance the cursor past the slots that are
 * equal, and note which slots to copy next. transfer_has_unsynced_keys must be false. */
static void transfer_skip_equal(struct transfers *transfers, struct transfer *transfer,
                                const struct message_chunk *response)
{
    struct slot_difference difference = digest_compare(transfers, transfer, response->digests);
    uint32_t next =
        transfer_next_slot(transfers, transfer->partition, buf_bytes(&transfer->progress.cursor));

    ASSERT(transfer->merge.chunk == NULL);
    ASSERT(difference.first >= next);
    estimate_on_comparison(transfers, transfer, difference.cost);
    transfer->slot_end = difference.end;
    transfer->cost_left = difference.cost;
    transfers_step_by(transfers, 0);
    if (difference.first == difference.end) {
        advance(transfers, transfer, response, (struct bytes){NULL, 0});
    } else if (difference.first > next) {
        advance(transfers, transfer, response,
                transfer_slot_cursor(transfers, difference.first - 1));
    }
}

static void chunk_applied(struct transfers *transfers, struct transfer *transfer)
{
    const struct chunk_merge *merge = &transfer->merge;
    uint64_t cost = 0;

    ASSERT(merge->at == merge->entries_count + merge->written_count);
    for (uint32_t i = 0; i < merge->entries_count; i++) {
        const struct message_key *theirs = merge->entries[i].theirs;
        for (uint32_t j = 0; theirs != NULL && j < theirs->versions_count; j++) {
            cost += version_cost(&theirs->versions[j]);
        }
    }
    transfer->cost_left -= MIN(cost, transfer->cost_left);
    estimate_on_progress(transfers, cost);
    advance(transfers, transfer, merge->chunk, merge->until);
}

static bool omits_values(const struct message_key *key)
{
    for (uint32_t i = 0; i < key->versions_count; i++) {
        if (key->versions[i].payload_absent) {
            return true;
        }
    }
    return false;
}

static void transfer_on_loaded(void *context, const struct load_waiter *waiter, struct bytes key,
                               enum err err)
{
    struct transfers *transfers = context;
    struct transfer *transfer = transfer_find(transfers, waiter->id);

    if (transfer == NULL || transfer->merge.chunk == NULL) {
        return;
    }
    const struct message_key theirs = find_in_chunk(transfer->merge.chunk, key);
    ASSERT(bytes_equal(current_key(&transfer->merge), key));
    if (err != OK && quarantine_has(transfers->quarantine, key) &&
        placement_has_other_copy(transfers->env, transfer->partition)) {
        if (vnode_is_untrusted(transfers->vnodes, transfer->partition)) {
            rebuild_restart(transfers, transfer->partition);
        } else {
            transfer_retry_later(transfers, transfer); /* The vnode must be rebuilt first. */
        }
        return;
    } else if (err != OK && quarantine_has(transfers->quarantine, key) &&
               transfer->progress.reason == TRANSFER_DRAINING && !omits_values(&theirs)) {
        transfer->needs_other_source =
            !restore_quarantined(transfers, transfer, key) || transfer->needs_other_source;
        transfer->merge.at++;
    } else if (err != OK) {
        /* Skipping the key would add dots to the dot set whose writes were not merged. By the next
         * attempt the record is readable, or the scrub has quarantined it. */
        transfer_retry_later(transfers, transfer);
        return;
    }
    transfer_apply_continue(transfers, transfer);
}

/* Merge the current entry with the record that the scan has found, if that is still its state and
 * no client uses the key. Otherwise return false, after caching the record if it is valid. */
static bool merge_scanned(struct transfers *transfers, struct transfer *transfer)
{
    const struct merge_entry *entry = &transfer->merge.entries[transfer->merge.at];
    struct object object = {0};
    uint64_t sequence;

    if (entry->changed ||
        (entry->record.size > 0 &&
         object_decode(entry->record, entry->key, &transfers->env->step, &object) != OK)) {
        return false;
    }
    if (store_may_bypass_cache(transfers->store, entry->key)) {
        merge_key(transfers, transfer,
                  entry->theirs != NULL ? *entry->theirs : (struct message_key){.key = entry->key},
                  &object, false /* cached */);
        return true;
    }
    if (!store_peek(transfers->store, entry->key, &object, &sequence) &&
        !store_is_loading(transfers->store, entry->key)) {
        store_cache_scanned(transfers->store, entry->key, entry->record);
    }
    return false;
}

/* Merge the current key through the cache. Return false if it must be read from the disk first. */
static bool merge_cached(struct transfers *transfers, struct transfer *transfer)
{
    struct bytes key = current_key(&transfer->merge);
    struct load_waiter waiter = {
        .on_load = transfer_on_loaded, .context = transfers, .id = transfer->scan.id};
    struct object object;
    uint64_t sequence;

    if (transfer->merge.until.size > 0 && bytes_compare(key, transfer->merge.until) > 0) {
        transfer->merge.at++; /* The key was written before the local scan shortened the range. */
        return true;
    }
    if (store_load(transfers->store, key, waiter, &object, &sequence) == LOAD_WAITING) {
        return false;
    }
    merge_key(transfers, transfer, find_in_chunk(transfer->merge.chunk, key), &object,
              true /* cached */);
    return true;
}

/* Continue a merge that has yielded or waited for a disk read.
 *
 * The merge pauses for disk reads, and yields regularly so that clients are served. Keys that were
 * written meanwhile are merged without yielding, or clients could add them faster than they are
 * merged. The cursor advances in the step that finds no key left. */
static void transfer_apply_continue(struct transfers *transfers, struct transfer *transfer)
{
    struct chunk_merge *merge = &transfer->merge;
    uint32_t keys = transfers->env->config->transfer_chunk_keys;
    uint32_t step_keys = MIN(keys / CHUNK_STEPS + 1, (uint32_t)STEP_KEYS_MAX);
    uint32_t end = merge->at + (throttle_rate(transfers->env) == 0 ? keys : step_keys);

    ASSERT(merge->chunk != NULL);
    merge->yielded = false;
    for (;;) {
        bool scanned = merge->at < merge->entries_count;
        if (scanned ? merge->at >= end : transfer_has_unsynced_keys(transfers, transfer)) {
            merge->yielded = true;
            transfers_step_by(transfers, scanned ? 0 : UINT64_MAX);
            transfers->waits_for_sync = transfers->waits_for_sync || !scanned;
            return;
        }
        if (merge->at == merge->entries_count + merge->written_count) {
            break;
        }
        if (!(scanned && merge_scanned(transfers, transfer)) &&
            !merge_cached(transfers, transfer)) {
            return;
        }
    }
    chunk_applied(transfers, transfer);
}

/* Start to merge the transfer's chunk with `own`, the sorted local records of its range. `own` is
 * borrowed. A key that is written meanwhile is merged again at the end. */
static void transfer_apply(struct transfers *transfers, struct transfer *transfer,
                           const struct quorum_scanned *own, size_t count)
{
    struct chunk_merge *merge = &transfer->merge;
    const struct message_chunk *chunk = merge->chunk;
    uint32_t i = 0;
    size_t j = 0;

    ASSERT(!transfer->scanning);
    ASSERT(merge->entries_count == 0);
    merge->entries = ARENA_ARRAY(&merge->arena, struct merge_entry, chunk->keys_count + count);
    while (i < chunk->keys_count || j < count) {
        int order = i == chunk->keys_count ? 1
                    : j == count           ? -1
                                           : bytes_compare(chunk->keys[i].key, own[j].key);
        struct merge_entry entry = {
            .key = order <= 0 ? chunk->keys[i].key : arena_copy_bytes(&merge->arena, own[j].key),
            .theirs = order <= 0 ? &chunk->keys[i] : NULL,
        };
        if (merge->until.size > 0 && bytes_compare(entry.key, merge->until) > 0) {
            break;
        }
        if (order >= 0) {
            entry.record = arena_copy_bytes(&merge->arena, own[j].value);
        }
        merge->entries[merge->entries_count++] = entry;
        i += order <= 0;
        j += order >= 0;
    }
    for (uint32_t k = 0; k < merge->written_count; k++) {
        mark_changed(merge, merge->written[k]);
    }
    transfer_apply_continue(transfers, transfer);
}

/* Requesting chunks, and scheduling the transfers. */

/* The transfers that are waiting for a peer or the disk, or are merging. */
struct in_flight {
    unsigned copies, comparisons, cleanups;
};

static const struct pending_kind CHUNK_REQUEST;

static void on_timer(void *context, struct timer *timer);

void transfers_init(struct transfers *transfers, struct vnode_layer *layer,
                    struct store_epochs *epochs)
{
    *transfers = (struct transfers){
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
    };
    transfers->by_partition = mem_alloc_zero(transfers->env->options.partitions_count,
                                             sizeof(transfers->by_partition[0]));
    map_init(&transfers->sender.checks);
    transfers->timer =
        (struct timer){.fire = on_timer, .context = transfers, .rank = TIMER_RANK_TRANSFERS};
    vnodes_observe(transfers->vnodes,
                   (struct vnode_observer){.context = transfers, .on_change = on_change});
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

/* -- Requests. */

/* Return true if the last comparison has found differing keys after `cursor`. */
static bool wants_keys(const struct transfers *transfers, const struct transfer *transfer,
                       struct bytes cursor)
{
    return transfer_next_slot(transfers, transfer->partition, cursor) < transfer->slot_end;
}

/* Ask the sender for the keys after `after`, or for digests if none are known to differ. */
static void send_request(struct transfers *transfers, struct transfer *transfer, struct bytes after)
{
    struct env *env = transfers->env;
    uint16_t partition = transfer->partition;
    struct chunk_request *request = &transfer->request;
    const struct message_vector vector = {partition,
                                          transfers->vnodes->partitions[partition].vector};

    ASSERT(transfer->sender != QUORUM_MEMBER_NONE);
    ASSERT(!request->awaited);
    ASSERT(request->response == NULL);
    pending_remove(env, &request->pending);
    pending_add(env, &request->pending, &CHUNK_REQUEST, transfers, UINT64_MAX);
    buf_clear(&request->after);
    buf_put_bytes(&request->after, after);
    request->awaited = true;
    request->for_digests = !wants_keys(transfers, transfer, after);
    transfer->requested_ns = env->now.ns;
    struct message message = {
        .type = MESSAGE_CHUNK_REQUEST,
        .partition = partition,
        .request = request->pending.id,
        .chunk_request.after = after,
        .chunk_request.recovering = transfer->merges_all,
        .chunk_request.store_epoch = transfers->epochs->noted[env->options.self],
        .chunk_request.rebuilding = vnode_is_untrusted(transfers->vnodes, partition),
    };
    if (!request->for_digests) {
        throttle_begin(env, &transfers->receives);
        message.chunk_request.units_max = throttle_step_units(env, UINT32_MAX);
        env->stats.transfer_batches_retried += transfer->retry;
        transfer->retry = true;
        message.chunk_request.slot_end = transfer->slot_end;
        /* The only replica wants all values, in case it cannot read its own. */
        message.chunk_request.vector = placement_has_other_copy(env, partition) ? &vector : NULL;
    }
    send_message(env, transfer->sender, &message);
}

/* Return true if the throttle permits more work now. Otherwise set the timer. */
static bool may_work(struct transfers *transfers, struct throttle_stream *stream)
{
    uint64_t retry_ns;

    if (throttle_permits(transfers->env, stream, &retry_ns)) {
        return true;
    }
    transfers_step_by(transfers, retry_ns);
    return false;
}

/* Return false while the transfer is paused, writes are stopped, or the disk is too full for it. */
static bool may_request(const struct transfers *transfers, const struct transfer *transfer)
{
    enum transfer_reason reason = transfer->progress.reason;
    bool moves = reason == TRANSFER_JOINING || reason == TRANSFER_DRAINING;

    /* A join may not use the disk reserve, because the old replicas still hold the data. */
    return !(moves && transfers->paused) && transfers->env->write_stall != WRITE_STALL_STOPPED &&
           disk_space_here(transfers->env, reason != TRANSFER_JOINING);
}

/* Request the following chunk, so that the sender reads it while this one is merged. */
static void prefetch(struct transfers *transfers, struct transfer *transfer)
{
    struct chunk_merge *merge = &transfer->merge;

    ASSERT(merge->chunk != NULL);
    if (!merge->prefetched && !merge->chunk->complete &&
        wants_keys(transfers, transfer, merge->chunk->last) &&
        bytes_equal(merge->until, merge->chunk->last) && may_request(transfers, transfer) &&
        member_is_live(transfers->env, transfer->sender) &&
        may_work(transfers, &transfers->receives)) {
        merge->prefetched = true;
        send_request(transfers, transfer, merge->chunk->last);
    }
}

/* -- Local scans. */

static void transfer_on_scan(void *context, uint64_t id, enum err err,
                             const struct quorum_scanned *entries, size_t count, bool more)
{
    struct transfers *transfers = context;
    struct transfer *transfer = transfer_find(transfers, id);

    if (transfer == NULL || transfer->merge.chunk == NULL || !transfer->scanning) {
        return;
    }
    err = range_scan_omit_malformed(transfers->env, err, &entries, &count, more);
    if (err != OK) {
        env_log(transfers->env, LOG_ERROR,
                "transfer of partition %u cannot read the local records, and will retry: %s",
                transfer->partition, err_text(err));
        vnodes_notify_suspect(transfers->vnodes, transfer->partition);
        transfer_retry_later(transfers, transfer);
        return;
    }
    transfer->scanning = false;
    if (more && count > 0) {
        transfer->merge.until = arena_copy_bytes(&transfer->merge.arena, entries[count - 1].key);
    }
    transfer_apply(transfers, transfer, entries, count);
}

/* Scan the local keys of the chunk's range. on_change notes the keys that change. */
static void scan_own(struct transfers *transfers, struct transfer *transfer)
{
    struct env *env = transfers->env;
    const struct message_chunk *chunk = transfer->merge.chunk;
    uint32_t first, end;

    ASSERT(chunk != NULL);
    ASSERT(!transfers->commit->batch_open);
    partition_slots(env, transfer->partition, &first, &end);
    struct scan_range range =
        transfer_range(transfers, transfer->partition, buf_bytes(&transfer->progress.cursor), end);
    if (!chunk->complete) {
        range.to = transfer_range(transfers, transfer->partition, chunk->last, end).from;
    }
    range.entries_max = OWN_KEYS_FACTOR * env->config->transfer_chunk_keys;
    range.bytes_max = OWN_BYTES_MAX;
    range_scan(env, (struct scan_waiter){transfer_on_scan, transfers, transfer->scan.id}, range);
}

/* Start a deferred scan, unless a batch is open: the scan must see all writes so far. */
static void start_scan(struct transfers *transfers, struct transfer *transfer)
{
    ASSERT(transfer->scan_deferred);
    if (transfers->commit->batch_open) {
        transfers->waits_for_batch = true;
        return;
    }
    transfer->scan_deferred = false;
    if (transfer->progress.reason == TRANSFER_DROPPING) {
        cleanup_scan(transfers, transfer);
    } else {
        scan_own(transfers, transfer);
    }
}

static void schedule_scan(struct transfers *transfers, struct transfer *transfer)
{
    ASSERT(!transfer->scanning);
    pending_remove(transfers->env, &transfer->scan); /* The scan gets a new id. */
    pending_add(transfers->env, &transfer->scan, &LOCAL_SCAN, transfers, UINT64_MAX);
    transfer->scanning = transfer->scan_deferred = true;
    start_scan(transfers, transfer);
}

/* -- Steps. */

/* Return true if the chunk omits only the payloads of values whose dots the vnode has applied. */
static bool holds_omitted_values(const struct vnode *vnode, const struct message_chunk *chunk)
{
    for (uint32_t i = 0; i < chunk->keys_count; i++) {
        for (uint32_t j = 0; j < chunk->keys[i].versions_count; j++) {
            const struct version *version = &chunk->keys[i].versions[j];
            if (version->payload_absent &&
                (version->kind != VERSION_VALUE || !dotset_has(&vnode->vector, version->dot))) {
                return false;
            }
        }
    }
    return true;
}

/* Begin to merge the chunk that has arrived. */
static void begin_merge(struct transfers *transfers, struct transfer *transfer)
{
    const struct message_chunk *chunk = transfer->request.response;

    ASSERT(transfer->merge.chunk == NULL);
    transfer->merge = (struct chunk_merge){
        .chunk = chunk,
        .arena = transfer->request.arena,
        .until = chunk->complete ? (struct bytes){NULL, 0} : chunk->last,
    };
    transfer->request.response = NULL;
    transfer->retry = false;
    /* The dot set only grows during a transfer, so the result holds for the whole merge. */
    if (!holds_omitted_values(&transfers->vnodes->partitions[transfer->partition], chunk)) {
        transfer_retry_later(transfers, transfer);
        return;
    }
    prefetch(transfers, transfer);
    schedule_scan(transfers, transfer);
}

/* Act on the response that has arrived, now that no chunk is being merged. */
static void take_response(struct transfers *transfers, struct transfer *transfer)
{
    struct chunk_request *request = &transfer->request;

    ASSERT(request->response != NULL);
    if (!bytes_equal(buf_bytes(&request->after), buf_bytes(&transfer->progress.cursor))) {
        transfer_request_release(transfer); /* Only a part of the previous chunk was merged. */
        transfer->retry = false;
        transfers_step_by(transfers, 0);
    } else if (!transfer_store_range_tombstones(transfers, transfer, request->response)) {
        transfers->waits_for_sync = true;
    } else if (!request->for_digests) {
        begin_merge(transfers, transfer);
    } else if (transfer_has_unsynced_keys(transfers, transfer)) {
        transfers->waits_for_sync = true;
    } else {
        transfer_skip_equal(transfers, transfer, request->response);
        transfer_request_release(transfer);
    }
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

/* End a transfer and free it, once its keys are durable. */
static void finish(struct transfers *transfers, struct transfer *transfer)
{
    uint16_t partition = transfer->partition;

    ASSERT(transfer->merge.chunk == NULL);
    if (transfer_has_unsynced_keys(transfers, transfer)) {
        transfers->waits_for_sync = true;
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

/* End a transfer that has nothing in flight, or send its next request if the limits allow. */
static void end_or_request(struct transfers *transfers, struct transfer *transfer,
                           struct in_flight *in_flight)
{
    bool may_copy = in_flight->copies < COPIES_MAX;

    ASSERT(!transfer->request.awaited);
    if (!may_copy && wants_keys(transfers, transfer, buf_bytes(&transfer->progress.cursor))) {
        return; /* This is the state of most partitions, so it is checked first. */
    }
    if (has_enough(transfers, transfer)) {
        finish(transfers, transfer);
        return;
    }
    if (!may_request(transfers, transfer) || !transfer_choose_sender(transfers, transfer)) {
        return;
    }
    struct bytes cursor = buf_bytes(&transfer->progress.cursor);
    bool copies = wants_keys(transfers, transfer, cursor);
    if (copies ? may_work(transfers, &transfers->receives)
               : in_flight->comparisons < COMPARISONS_MAX) {
        send_request(transfers, transfer, cursor);
        in_flight->copies += copies;
        in_flight->comparisons += !copies;
    } else if (copies) {
        in_flight->copies = COPIES_MAX; /* The throttle holds back the later partitions too. */
    }
}

/* Take the next step of a transfer. The call may free `transfer`. */
static void transfer_step(struct transfers *transfers, struct transfer *transfer,
                          struct in_flight *in_flight)
{
    uint64_t waited_ns = transfers->env->now.ns - transfer->requested_ns;

    ASSERT(transfers->by_partition[transfer->partition] == transfer);
    if (waited_ns > REFUSED_MS * NS_PER_MS) {
        transfer->refused = 0;
    }
    if (transfers->commit->durable < transfers->vnodes->handoffs[transfer->partition].log_floor) {
        /* A power failure could still restore the discarded dot set. */
        transfers->waits_for_sync = true;
    } else if (transfer->progress.reason == TRANSFER_DROPPING) {
        if (in_flight->cleanups < CLEANUPS_MAX && cleanup_is_due(transfers, transfer) &&
            may_work(transfers, &transfers->deletes)) {
            throttle_begin(transfers->env, &transfers->deletes);
            schedule_scan(transfers, transfer);
            in_flight->cleanups++;
        }
    } else if (transfer->progress.sending_writes) {
        rebuild_push_step(transfers, transfer);
    } else if (transfer->merge.chunk != NULL) {
        prefetch(transfers, transfer);
        if (transfer->merge.yielded) {
            transfer_apply_continue(transfers, transfer);
        }
    } else if (transfer->request.response != NULL) {
        take_response(transfers, transfer);
    } else if (!transfer->request.awaited || waited_ns >= REQUEST_TIMEOUT_MS * NS_PER_MS) {
        transfer->request.awaited = false;
        end_or_request(transfers, transfer, in_flight);
    }
}

static void step_all(struct transfers *transfers)
{
    uint32_t partitions = transfers->env->options.partitions_count;
    struct in_flight in_flight = {0};

    /* Deferred scans go first, before a merge opens another batch. */
    for (uint32_t p = 0; p < partitions; p++) {
        struct transfer *transfer = transfers->by_partition[p];
        if (transfer == NULL) {
            continue;
        }
        if (transfer->scan_deferred) {
            start_scan(transfers, transfer);
        }
        if (transfer->progress.reason == TRANSFER_DROPPING) {
            in_flight.cleanups += transfer->scanning;
            continue;
        }
        bool requested = transfer->request.awaited || transfer->request.response != NULL;
        bool compares = requested && transfer->request.for_digests;
        in_flight.comparisons += compares;
        in_flight.copies +=
            !compares && (requested || transfer->scanning || transfer->merge.chunk != NULL);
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
        at_ns = MIN(at_ns, transfers->at_ns);
    }
    return at_ns;
}

/* Serve chunk requests, and advance a few transfers. */
static void run_due(struct transfers *transfers)
{
    struct env *env = transfers->env;

    transfer_send_step(transfers);
    if (transfers->at_ns > env->now.ns) {
        return;
    }
    transfers->at_ns = env->now.ns + STEP_MS * NS_PER_MS;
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
        transfers_step_by(transfers, 0);
        return;
    }
    for (uint32_t p = 0; p < transfers->env->options.partitions_count; p++) {
        struct transfer *transfer = transfers->by_partition[p];
        if (transfer != NULL && transfer->sender == member) {
            transfer->request.awaited = false;
        }
    }
}

/* The source is skipped for a while. */
static void on_refuse(struct transfers *transfers, struct transfer *transfer,
                      const struct message *refuse)
{
    uint16_t from = transfer->sender;
    unsigned count;

    transfer->request.awaited = false;
    if (transfer->merge.chunk != NULL) {
        return; /* The request is repeated when the previous chunk has been merged. */
    }
    const uint16_t *sources = transfer_sources(transfers, transfer, &count);
    for (unsigned i = 0; i < count; i++) {
        transfer->refused |= (uint32_t)(sources[i] == from) << i;
    }
    int replica = replica_index(transfers->env, transfer->partition, from);
    if (refuse->refusal.reason == REFUSE_CATCHING_UP && replica >= 0) {
        transfer->rebuilding |= 1U << replica;
    }
    if (refuse->refusal.reason != REFUSE_BUSY) {
        /* Otherwise two rebuilding nodes could wait for each other forever. */
        transfer_drop_sender(transfer);
        if (transfer->is_accepted) {
            transfer_add_merged(transfer, from);
        }
    }
    if (refuse->refusal.reason == REFUSE_CATCHING_UP && transfer->is_unsynced &&
        !transfer->merges_all && transfer_sources_are_live(transfers, transfer)) {
        transfer->merges_all = true; /* The source has lost data too: see data_loss_begin. */
        transfer->refused = 0;
        transfer_save(transfers, transfer);
    }
}

/* -- Receiving a chunk. */

/* Return true if a chunk's keys are sorted, and it covers a range of the partition that begins
 * where the request does. */
static bool chunk_is_valid(const struct transfers *transfers, const struct transfer *transfer,
                           const struct message_chunk *chunk)
{
    struct bytes after = buf_bytes(&transfer->request.after), before = after;

    for (uint32_t i = 0; i < chunk->keys_count; i++) {
        if (bytes_compare(chunk->keys[i].key, before) <= 0 ||
            partition_of_key(transfers->env, chunk->keys[i].key) != transfer->partition) {
            return false;
        }
        before = chunk->keys[i].key;
    }
    return chunk->complete ||
           (bytes_compare(chunk->last, after) > 0 && bytes_compare(chunk->last, before) >= 0 &&
            transfer_cursor_is_valid(transfers, transfer->partition, chunk->last));
}

/* Return the work of merging a chunk. */
static uint64_t chunk_cost(const struct message_chunk *chunk)
{
    uint64_t cost = 0;

    for (uint32_t i = 0; i < chunk->keys_count; i++) {
        for (uint32_t j = 0; j < chunk->keys[i].versions_count; j++) {
            cost += version_cost(&chunk->keys[i].versions[j]);
        }
    }
    return cost;
}

/* Copy a chunk, and merge it when its turn comes. An invalid chunk is ignored. */
static void on_chunk(struct transfers *transfers, struct transfer *transfer,
                     const struct message *chunk)
{
    struct env *env = transfers->env;

    if (chunk->partition != transfer->partition ||
        (!transfer->request.for_digests && !chunk_is_valid(transfers, transfer, &chunk->chunk))) {
        return;
    }
    struct chunk_request *request = &transfer->request;
    uint64_t bytes = message_keys_bytes(chunk);
    request->awaited = false;
    arena_init(&request->arena, 16 * 1024);
    request->response = &message_copy(chunk, &request->arena)->chunk;
    env->stats.transfer_bytes_received += bytes;
    env->stats.transfer_bytes_by_reason[transfer->progress.reason] += bytes;
    if (!request->for_digests) {
        env->stats.transfer_batches_received++;
        throttle_end(&transfers->receives, chunk_cost(&chunk->chunk) / VERSION_COST);
        transfers_step_by(transfers, 0); /* The chunk may have been smaller than its charge. */
    }
    if (transfer->merge.chunk == NULL) {
        take_response(transfers, transfer);
    }
}

static void on_response(struct pending_request *pending, uint16_t from,
                        const struct message *message)
{
    struct transfer *transfer = CONTAINER_OF(pending, struct transfer, request.pending);

    if (transfer->request.awaited && transfer->sender == from) {
        (message->type == MESSAGE_CHUNK ? on_chunk : on_refuse)(pending->context, transfer,
                                                                message);
    }
}

static const struct pending_kind CHUNK_REQUEST = {
    .responses = PENDING_RESPONSE(MESSAGE_CHUNK) | PENDING_RESPONSE(MESSAGE_REFUSE),
    .is_background = true,
    .on_response = on_response,
};

void transfer_on_batch_closed(struct transfers *transfers)
{
    ASSERT(!transfers->commit->batch_open);
    transfer_send_on_batch_closed(transfers);
    if (transfers->waits_for_batch) {
        transfers->waits_for_batch = false;
        transfers_step_by(transfers, 0);
    }
}

void transfers_set_paused(struct transfers *transfers, bool paused)
{
    if (transfers->paused && !paused) {
        transfers_step_by(transfers, 0); /* Resume immediately. */
    }
    transfers->paused = paused;
}

void transfers_on_durable(struct transfers *transfers)
{
    transfers_step_by(transfers, transfers->waits_for_sync ? 0 : UINT64_MAX);
    transfers->waits_for_sync = false;
}
