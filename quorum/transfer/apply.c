/* quorum/transfer/apply.c - merges a received chunk with the local keys of the same range.
 *
 * One scan yields the local records of the whole range, so no key is read on its own. The results
 * go to the open batch in key order, without cache entries or dot log entries. Only a key that
 * clients are using takes the path of ordinary writes: a key that is cached, is being read, or was
 * written after the scan began. */
#include "quorum/transfer/apply.h"

#include "base/mutant.h"
#include "quorum/env/env.h"
#include "quorum/env/hlc.h"
#include "quorum/env/placement.h"
#include "quorum/record/message.h"
#include "quorum/record/timestamp.h"
#include "quorum/replica/lost_record.h"
#include "quorum/transfer/digest.h"
#include "quorum/transfer/estimate.h"
#include "quorum/transfer/handoff.h"
#include "quorum/transfer/rebuild.h"
#include "quorum/transfer/receive.h"
#include "quorum/transfer/source.h"
#include "quorum/transfer/transfer.h"
#include "quorum/vnode/commit.h"
#include "quorum/vnode/gc_watermark.h"
#include "quorum/vnode/orphan_set.h"
#include "quorum/vnode/quarantine.h"
#include "quorum/vnode/range_tombstone.h"
#include "quorum/vnode/status.h"
#include "quorum/vnode/store.h"
#include "quorum/vnode/store_discard.h"
#include "quorum/vnode/summary.h"
#include "quorum/vnode/vnodes.h"
#include "ring/slot.h"

/* While the node has clients, a chunk is merged over several event loop iterations. */
enum { CHUNK_STEPS = 8, STEP_KEYS_MAX = 128 };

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

void transfer_on_change(struct transfers *transfers, struct bytes key)
{
    struct transfer *transfer = transfers->by_partition[partition_of_key(transfers->env, key)];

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

/* For a mutant: remove the versions that are not in the sender's dot set. */
static struct message_key covered_only(struct transfers *transfers,
                                       const struct message_chunk *chunk, struct message_key key)
{
    struct version *versions =
        ARENA_ARRAY(&transfers->env->step, struct version, key.versions_count);
    uint32_t count = 0;

    for (uint32_t i = 0; i < key.versions_count; i++) {
        if (dotset_has(&chunk->clock->clock, key.versions[i].dot)) {
            versions[count++] = key.versions[i];
        }
    }
    key.versions = versions;
    key.versions_count = count;
    return key;
}

/* Record that the open batch holds a merged key or a cursor. */
static void record_save(const struct transfers *transfers, struct transfer *transfer)
{
    ASSERT(transfer->saved <= transfers->commit->sequence);
    if (transfer->saved != transfers->commit->sequence) {
        transfer->saved_before = transfer->saved;
        transfer->saved = transfers->commit->sequence;
        commit_require_sync(transfers->commit); /* A later cursor vouches for this batch. */
    }
}

bool transfer_has_unsynced_keys(const struct transfers *transfers, const struct transfer *transfer)
{
    bool open = transfer->saved == transfers->commit->sequence;

    return transfers->commit->durable < (open ? transfer->saved_before : transfer->saved) &&
           !MUTANT(checkpoint_unsynced);
}

/* Log a lost record: the last source lists the key but cannot read it, and this node has nothing
 * either. */
static void log_if_lost(struct transfers *transfers, const struct transfer *transfer,
                        struct bytes key, const struct object *object)
{
    const struct message_chunk *chunk = transfer->merge.chunk;

    if (!object_is_empty(object) || chunk->clock->clock.count > 0 ||
        find_in_chunk(chunk, key).versions_count > 0) {
        return;
    }
    for (uint32_t i = 0; i < chunk->keys_count; i++) {
        if (bytes_equal(chunk->keys[i].key, key)) {
            env_log(transfers->env, 3, "a record in slot %u is lost: no replica can read it",
                    key_slot(key));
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
    const struct dotset *clock = &transfers->vnodes->partitions[transfer->partition].clock;
    struct object held = {0};
    uint32_t count = theirs->versions_count;

    if (transfer->progress.reason != SYNC_JOINING ||
        transfers->env->replica_sets[transfer->partition].old.count != 1 ||
        MUTANT(handoff_drops_abandoned)) {
        return;
    }
    held.versions = ARENA_ARRAY(&transfers->env->step, struct version, count + own->versions_count);
    held.versions_count = count;
    for (uint32_t i = 0; i < count; i++) {
        held.versions[i] = theirs->versions[i];
    }
    for (uint32_t i = 0; i < own->versions_count; i++) {
        const struct version *version = &own->versions[i];
        bool gone = version->kind == VERSION_TOMBSTONE ||
                    version->kind == VERSION_RANGE_TOMBSTONE || object_explains(&held, version);
        for (uint32_t j = 0; j < theirs->residual_count; j++) {
            gone = gone || dot_equal(theirs->residual[j], version->dot);
        }
        if (!gone && dotset_has(clock, version->dot) && object_find(&held, version->dot) == NULL) {
            held.versions[count++] = *version;
        }
    }
    theirs->versions = held.versions;
    theirs->versions_count = count;
}

static void on_range_tombstone_loaded(void *context, const struct load_waiter *waiter,
                                      struct bytes key, enum err err)
{
    struct transfers *transfers = context;

    (void)waiter;
    (void)key;
    transfers->at_ns = err == OK ? 0 : transfers->at_ns;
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
    if (dotset_has(&vnode->clock, range->dot) || quarantine_has(transfers->quarantine, key)) {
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

/* Rule 2 of model/catch_up_model.py. A power failure can drop an earlier batch and keep a later
 * one, so the range tombstones must be durable before the first key is dropped. A new or rebuilt
 * vnode needs them too, because it may serve before it learns of a flush that began meanwhile. */
bool transfer_store_range_tombstones(struct transfers *transfers, const struct transfer *transfer,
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
    return !sync_fetches_missed_writes(transfer->progress.reason) &&
           transfer->progress.reason != SYNC_DRAINING;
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
    if (MUTANT(handoff_skips_orphans) &&
        (transfer->progress.reason == SYNC_JOINING || transfer->progress.reason == SYNC_DRAINING)) {
        theirs = covered_only(transfers, transfer->merge.chunk, theirs);
    }
    keep_own_versions(transfers, transfer, &theirs, before);
    if (theirs.versions_count == 0 && theirs.residual_count == 0 &&
        MUTANT(transfer_skips_local_keys)) {
        transfer->merge.at++;
        return;
    }
    lost_record_on_versions(transfers->health, transfer->partition, before, theirs.versions,
                            theirs.versions_count);
    vnode_join_key(&transfers->vnodes->partitions[transfer->partition], &object,
                   &transfer->merge.chunk->clock->clock, theirs.versions, theirs.versions_count,
                   theirs.residual, theirs.residual_count, &env->step);
    if (takes_watermark(transfer) && !key_is_decision(key)) {
        restore_tombstones(transfers, transfer, &theirs, &object);
    }
    env->stats.sync_keys++;
    bool last = transfer->merged_count + 1U >= transfer_sources_needed(transfers, transfer);
    bool resolved = (transfer->progress.reason == SYNC_DATA_LOSS ||
                     transfer->progress.reason == SYNC_CORRUPT) &&
                    last && !transfer_restores_dots(transfer) &&
                    vnode_resolve_orphans(transfers->vnodes, transfer->partition,
                                          &transfer->merge.chunk->clock->clock, key, &object);
    orphan_set_note(transfers->orphans, key, &object, &transfer->merge.chunk->clock->clock);
    if (last) {
        log_if_lost(transfers, transfer, key, &object);
    }
    if (resolved || !object_same(&object, before) || transfer->progress.reason == SYNC_CORRUPT) {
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

    ASSERT(transfer->progress.reason == SYNC_DRAINING);
    ASSERT(!transfer->merge.applying);
    if (!quarantine_gather(transfers->quarantine, transfer->sender, &theirs,
                           &transfer->merge.chunk->clock->clock, &object)) {
        return false;
    }
    if (object_is_empty(&object)) {
        env_log(transfers->env, 3,
                "cannot read a record in slot %u, and this node is its only replica",
                key_slot(key));
        return true;
    }
    store_discard(transfers->store, key);
    object_init(&none);
    object_prune_residual(&object, &transfers->vnodes->partitions[transfer->partition].clock);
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
    vnode_join_clock(partition, &transfer->progress.clock);
    vnode_checkpoint(transfers->vnodes, transfer->partition);
    transfer_add_merged(transfer, transfer->sender);
    if (transfer->progress.reason == SYNC_DRAINING) {
        handoff_on_drained(transfers, transfer->partition, transfer->sender);
    }
    transfer->sender = QUORUM_MEMBER_NONE;
    transfer->retry = false;
    transfer->slot_end = 0;
    transfer->cost_left = 0;
    buf_clear(&transfer->progress.cursor);
    transfer->progress.clock.count = 0;
    transfer_save(transfers, transfer);
}

/* Advance the cursor to `until`, or past the last key if that is empty. The keys in between are
 * merged with the state that `chunk` describes. Both arguments may be freed by the call. */
static void advance(struct transfers *transfers, struct transfer *transfer,
                    const struct message_chunk *chunk, struct bytes until)
{
    const struct dotset *clock = &chunk->clock->clock;
    struct rank watermark;

    ASSERT(!transfer_has_unsynced_keys(transfers, transfer));
    /* Rule 3 of model/txn_model.py. The vnode issues no intent before it has the sender's dot set
     * too. */
    if (takes_watermark(transfer) && !MUTANT(txn_watermark_not_sent) &&
        rank_decode(chunk->watermark, &watermark)) {
        gc_watermark_raise(transfers->vnodes, transfer->partition, watermark);
    }
    if (transfer->progress.cursor.size == 0) {
        dotset_copy(&transfer->progress.clock, clock);
    } else {
        dotset_intersect(&transfer->progress.clock, clock);
    }
    if (MUTANT(chunk_early_vector)) {
        vnode_join_clock(&transfers->vnodes->partitions[transfer->partition], clock);
    }
    buf_clear(&transfer->progress.cursor);
    buf_put_bytes(&transfer->progress.cursor, until);
    transfer_chunk_release(transfer);
    transfers->at_ns = 0;
    if (until.size == 0 && transfer->needs_other_source) {
        postpone_sender(transfers, transfer);
    } else if (until.size == 0) {
        sender_done(transfers, transfer);
    } else if (!transfer->needs_other_source) { /* Otherwise a restart reads this range again. */
        transfer_save(transfers, transfer);
        record_save(transfers, transfer);
    }
}

void transfer_skip_equal(struct transfers *transfers, struct transfer *transfer,
                         const struct message_chunk *response)
{
    struct slot_difference difference = digest_compare(transfers, transfer, response->digests);
    uint32_t next =
        transfer_next_slot(transfers, transfer->partition, buf_bytes(&transfer->progress.cursor));

    ASSERT(transfer->merge.chunk == NULL);
    ASSERT(difference.first >= next);
    transfer->slot_end = difference.end;
    transfer->cost_left = difference.cost;
    transfers->at_ns = 0;
    estimate_on_progress(transfers, 0);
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
    if (err != OK && MUTANT(transfer_skips_unreadable)) {
        transfer->merge.at++;
    } else if (err != OK && quarantine_has(transfers->quarantine, key) &&
               placement_has_other_copy(transfers->env, transfer->partition)) {
        if (vnode_is_untrusted(transfers->vnodes, transfer->partition)) {
            rebuild_restart(transfers, transfer->partition);
        } else {
            transfer_retry_later(transfers, transfer); /* The vnode must be rebuilt first. */
        }
        return;
    } else if (err != OK && quarantine_has(transfers->quarantine, key) &&
               transfer->progress.reason == SYNC_DRAINING && !omits_values(&theirs)) {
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
        .on_load = transfer_on_loaded, .context = transfers, .id = transfer->scan_id};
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

/* The merge pauses for disk reads, and yields regularly so that clients are served. Keys that were
 * written meanwhile are merged without yielding, or clients could add them faster than they are
 * merged. The cursor advances in the step that finds no key left. */
void transfer_apply_continue(struct transfers *transfers, struct transfer *transfer)
{
    struct chunk_merge *merge = &transfer->merge;
    uint32_t keys = transfers->env->options.transfer_chunk_keys;
    uint32_t step_keys = MIN(keys / CHUNK_STEPS + 1, (uint32_t)STEP_KEYS_MAX);
    uint32_t end = merge->at + (transfers->throttle.alone ? keys : step_keys);

    ASSERT(merge->chunk != NULL);
    merge->yielded = false;
    for (;;) {
        bool scanned = merge->at < merge->entries_count;
        if (scanned ? merge->at >= end : transfer_has_unsynced_keys(transfers, transfer)) {
            merge->yielded = true;
            transfers->at_ns = scanned ? 0 : transfers->at_ns;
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

void transfer_apply(struct transfers *transfers, struct transfer *transfer,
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
