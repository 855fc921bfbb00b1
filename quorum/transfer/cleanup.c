/* quorum/transfer/cleanup.c - deletes a partition of which this node is no longer a replica.
 *
 * The dot set and dot log go first, in one batch that also voids the partition's entries in older
 * log segments. So no restart brings back dots whose keys are gone. The counter of this node's own
 * dots stays forever, because the node may become a replica again. The keys are then scanned and
 * deleted a few at a time; a range delete would slow down every read. Until the cleanup ends, the
 * vnode accepts no writes, even if it has become a replica again. */
#include "quorum/transfer/cleanup.h"

#include "quorum/blob/refs.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/env/range_scan.h"
#include "quorum/env/throttle.h"
#include "quorum/transfer/catchup.h"
#include "quorum/transfer/transfer.h"
#include "quorum/vnode/commit.h"
#include "quorum/vnode/handoff_state.h"
#include "quorum/vnode/health.h"
#include "quorum/vnode/observer.h"
#include "quorum/vnode/quarantine.h"
#include "quorum/vnode/store.h"
#include "quorum/vnode/store_range_tombstone.h"
#include "quorum/vnode/summary.h"
#include "quorum/vnode/vnodes.h"

enum {
    DROP_BYTES_MAX = 1024 * 1024,
    FAILED_MS = 2000, /* The pause after a failed scan. The scrub reacts in half this time. */
};

void cleanup_begin(struct transfers *transfers, uint16_t index)
{
    vnode_clear_tombstones(&transfers->vnodes->partitions[index], SIZE_MAX);
    handoff_state_set_dropped(transfers->vnodes, index);
    transfer_discard_vnode(transfers, index);
    transfer_begin(transfers, index, SYNC_DROPPING);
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
    commit_put(transfers->commit, QUORUM_FAMILY_DATA, entry->key, NULL);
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
    transfers->at_ns = 0;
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

    ASSERT(transfer->progress.reason == SYNC_DROPPING);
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
    range_scan(transfers->env, (struct scan_waiter){cleanup_on_scan, transfers, transfer->scan_id},
               range);
}
