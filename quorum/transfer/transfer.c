/* quorum/transfer/transfer.c - begins, records and ends the transfers into this node's vnodes. */
#include "quorum/transfer/transfer.h"

#include "base/mutant.h"
#include "quorum/blob/blob.h"
#include "quorum/env/env.h"
#include "quorum/env/members.h"
#include "quorum/env/placement.h"
#include "quorum/env/range_scan.h"
#include "quorum/env/throttle.h"
#include "quorum/record/message.h"
#include "quorum/replica/epoch_fence.h"
#include "quorum/replica/missed_writes.h"
#include "quorum/round/round.h"
#include "quorum/transfer/store_epoch.h"
#include "quorum/vnode/group_commit.h"
#include "quorum/vnode/handoff_state.h"
#include "quorum/vnode/health.h"
#include "quorum/vnode/orphan_set.h"
#include "quorum/vnode/quarantine.h"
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
static uint32_t *count_of(struct transfers *transfers, enum transfer_reason reason)
{
    return reason < TRANSFER_DROPPING || reason == TRANSFER_TRUNCATED
               ? &transfers->catching_up_count
               : &transfers->moving_count;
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

void transfer_free(struct transfers *transfers, struct transfer *transfer)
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

static const struct pending_kind LOCAL_SCAN = {.responses = 0};

void transfer_renew_scan(struct transfers *transfers, struct transfer *transfer)
{
    pending_remove(transfers->env, &transfer->scan);
    pending_add(transfers->env, &transfer->scan, &LOCAL_SCAN, transfers, UINT64_MAX);
}

void transfers_step_by(struct transfers *transfers, uint64_t at_ns)
{
    transfers->at_ns = MIN(transfers->at_ns, at_ns);
    timer_set_by(transfers->env->background, &transfers->timer, at_ns);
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
    uint32_t keys = transfers->env->config->transfer_chunk_keys;

    return transfers->throttle.alone ? keys : MIN(keys, (uint32_t)KEYS_BUSY_MAX);
}

struct transfer *transfer_find(struct transfers *transfers, uint64_t scan_id)
{
    struct pending_request *scan = pending_find(transfers->env, &LOCAL_SCAN, scan_id);

    return scan != NULL ? CONTAINER_OF(scan, struct transfer, scan) : NULL;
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

/* Empty a vnode's dot set and dot log, durably with the open batch. The records stay. */
static void transfer_reset_vnode(struct transfers *transfers, uint16_t index)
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

/* Delete the durable record of a vnode's transfer, in the open batch. */
static void transfer_delete_record(struct transfers *transfers, uint16_t partition)
{
    ASSERT(transfers->by_partition[partition] == NULL);
    group_commit_put_meta(transfers->commit, record_name(&transfers->env->step, partition), NULL);
    group_commit_require_sync(transfers->commit);
}

const uint16_t *transfer_sources(const struct transfers *transfers, const struct transfer *transfer,
                                 unsigned *count)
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

    return !health->corrupt && !health->unverified && health->loss == LOSS_NONE &&
           health->since_ns == 0 && transfers->health->mismatch != partition;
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
    transfer->requested_ns = transfers->env->now.ns;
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
    }
    dotset_release(&missing);
}

/* Cancel the push phase, and return the vnode to its previous state. */
static void catchup_cancel_push(struct transfers *transfers, uint16_t partition)
{
    ASSERT(transfers->by_partition[partition]->progress.sending_writes);
    stop_push(transfers, partition);
    vnodes_notify_status(transfers->vnodes, partition);
    handoff_next(transfers, partition);
}

void catchup_end(struct transfers *transfers, uint16_t partition)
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
        transfer->refused = 0;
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
    blob_on_lost(transfers->blobs, entry->key);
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

    transfer->scanning = false;
    transfers->receives.work = count;
    transfers_step_by(transfers, 0);
    for (size_t i = 0; i < count && err == OK; i++) {
        transfer->retry = !drop_key(transfers, &entries[i]) || transfer->retry;
    }
    buf_clear(&transfer->progress.cursor);
    if (err == OK && more && count > 0) {
        buf_put_bytes(&transfer->progress.cursor, entries[count - 1].key);
    } else if (err == OK && !transfer->retry) {
        store_drop_range_tombstones(transfers->store, partition);
        health_on_emptied(transfers->health, partition);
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

bool cleanup_is_due(const struct transfers *transfers, const struct transfer *transfer)
{
    uint64_t waited_ns = transfers->env->now.ns - transfer->requested_ns;

    ASSERT(transfer->progress.reason == TRANSFER_DROPPING);
    return !transfer->scanning &&
           (transfer->requested_ns == 0 || waited_ns >= (uint64_t)FAILED_MS * 1000000);
}

void cleanup_scan(struct transfers *transfers, struct transfer *transfer)
{
    uint32_t first, end;

    ASSERT(transfer->scanning);
    ASSERT(!transfers->commit->batch_open);
    partition_slots(transfers->env, transfer->partition, &first, &end);
    struct scan_range range =
        transfer_range(transfers, transfer->partition, buf_bytes(&transfer->progress.cursor), end);
    range.entries_max = transfer_keys_max(transfers);
    range.bytes_max = DROP_BYTES_MAX;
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

void handoff_on_transfer_done(struct transfers *transfers, const struct transfer *transfer)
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

void handoff_on_drained(struct transfers *transfers, uint16_t partition, uint16_t leaving_member)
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

void rebuild_restart(struct transfers *transfers, uint16_t partition)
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

/* Push to each source that lacks some of this vnode's writes, if a push is due. Set `done` if no
 * source can gain more. Return false if a source is down or rebuilding. */
static bool push_to_replicas(struct transfers *transfers, struct transfer *transfer, bool *done)
{
    struct env *env = transfers->env;
    const struct vnode *partition = &transfers->vnodes->partitions[transfer->partition];
    bool due = env->now.ns >= transfer->push_at_ns;
    unsigned count;
    const uint16_t *sources = transfer_sources(transfers, transfer, &count);

    ASSERT(transfer->progress.reason == TRANSFER_CORRUPT);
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
            (uint64_t)(2 * env->config->anti_entropy_interval_ms + REPORT_DELAY_MS) * 1000000;
    }
    return true;
}

void rebuild_push_step(struct transfers *transfers, struct transfer *transfer)
{
    uint64_t waited_ns = transfers->env->now.ns - transfer->requested_ns;
    uint16_t partition = transfer->partition;
    bool done;

    ASSERT(transfer->progress.sending_writes);
    if (!push_to_replicas(transfers, transfer, &done)) {
        /* The other replicas need this one, and nothing is discarded yet. */
        catchup_cancel_push(transfers, partition);
    } else if (done || waited_ns >= (uint64_t)PUSH_TIMEOUT_MS * 1000000 ||
               MUTANT(rebuild_without_flush)) {
        rebuild_discard(transfers, partition);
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
