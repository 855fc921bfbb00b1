/* quorum/transfer/apply.c - merges a received chunk with the local keys of the same range. */
#include "quorum/transfer/apply.h"

#include "base/mutant.h"
#include "quorum/env/env.h"
#include "quorum/env/hlc.h"
#include "quorum/env/placement.h"
#include "quorum/record/message.h"
#include "quorum/replica/lost_record.h"
#include "quorum/transfer/handoff.h"
#include "quorum/transfer/rebuild.h"
#include "quorum/transfer/receive.h"
#include "quorum/transfer/source.h"
#include "quorum/transfer/transfer.h"
#include "quorum/vnode/commit.h"
#include "quorum/vnode/gc_watermark.h"
#include "quorum/vnode/orphan_set.h"
#include "quorum/vnode/quarantine.h"
#include "quorum/vnode/status.h"
#include "quorum/vnode/store.h"
#include "quorum/vnode/store_discard.h"
#include "quorum/vnode/vnodes.h"

enum { CHUNK_STEPS = 8 }; /* A full chunk is merged over this many event loop iterations. */

static void keys_add(struct transfer *transfer, struct bytes key)
{
    ASSERT(transfer->chunk != NULL);
    if (transfer->keys_count == transfer->keys_capacity) {
        transfer->keys_capacity = MAX(64U, transfer->keys_capacity * 2);
        transfer->keys = mem_resize(transfer->keys, transfer->keys_capacity * sizeof(key));
    }
    transfer->keys[transfer->keys_count++] = arena_copy_bytes(&transfer->arena, key);
}

void transfer_on_change(struct transfers *transfers, struct bytes key)
{
    struct transfer *transfer = transfers->by_partition[partition_of_key(transfers->env, key)];

    if (transfer != NULL && transfer->chunk != NULL && !transfer->applying &&
        bytes_compare(key, buf_bytes(&transfer->progress.cursor)) > 0 &&
        (transfer->chunk->complete || bytes_compare(key, transfer->chunk->last) <= 0)) {
        keys_add(transfer, key);
    }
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

/* Record that the open batch holds a merged key. */
static void record_save(const struct transfers *transfers, struct transfer *transfer)
{
    ASSERT(transfer->saved <= transfers->commit->sequence);
    if (transfer->saved != transfers->commit->sequence) {
        transfer->saved_before = transfer->saved;
        transfer->saved = transfers->commit->sequence;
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
    const struct message_chunk *chunk = transfer->chunk;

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

/* Return false if the vnode has kept its data, and so needs no other GC watermark. */
static bool takes_watermark(const struct transfer *transfer)
{
    return transfer->progress.reason != SYNC_TRUNCATED &&
           transfer->progress.reason != SYNC_DRAINING;
}

/* Rule 3 of model/txn_model.py: a vnode holds every tombstone that it covers, or a higher version,
 * or has a higher watermark. A new vnode can learn that a tombstone is obsolete from a replica that
 * has collected it, and then get its watermark from a replica that has not. Such a tombstone, which
 * may be an expired value, is stored although it is covered. */
static void restore_tombstones(struct transfers *transfers, const struct transfer *transfer,
                               const struct message_key *theirs, struct object *object)
{
    struct rank known = rank_max(rank_highest(object->versions, object->versions_count),
                                 gc_watermark_of(transfers->vnodes, transfer->partition));

    for (uint32_t i = 0; i < theirs->versions_count; i++) {
        struct version version = theirs->versions[i];
        bool ends = version.kind == VERSION_TOMBSTONE ||
                    (version.kind == VERSION_VALUE && version.expiry_ms != 0);
        if (!ends || (version.flags & (VERSION_CAUSAL | VERSION_IMPLIED)) != 0 ||
            rank_compare(rank_of(&version), known) <= 0) {
            continue;
        }
        struct dotset only;
        dotset_init(&only);
        (void)dotset_add(&only, version.dot);
        object_prune_residual(object, &only);
        dotset_release(&only);
        version_make_tombstone(&version);
        (void)object_insert(object, &(struct dotset){0}, &version, &transfers->env->step);
    }
}

/* Merge what the chunk says about `key` into `before`, the local record, and store the result. */
static void merge_key(struct transfers *transfers, struct transfer *transfer, struct bytes key,
                      const struct object *before)
{
    struct env *env = transfers->env;
    struct message_key theirs = find_in_chunk(transfer->chunk, key);
    struct object object = object_clone(before, &env->step);

    ASSERT(transfer->applying);
    for (uint32_t i = 0; i < theirs.versions_count; i++) {
        hlc_observe(env, theirs.versions[i].timestamp);
    }
    if (MUTANT(handoff_skips_orphans) && transfer->progress.reason >= SYNC_JOINING) {
        theirs = covered_only(transfers, transfer->chunk, theirs);
    }
    keep_own_versions(transfers, transfer, &theirs, before);
    if (theirs.versions_count == 0 && theirs.residual_count == 0 &&
        MUTANT(transfer_skips_local_keys)) {
        return;
    }
    lost_record_on_versions(transfers->health, transfer->partition, before, theirs.versions,
                            theirs.versions_count);
    vnode_join_key(&transfers->vnodes->partitions[transfer->partition], &object,
                   &transfer->chunk->clock->clock, theirs.versions, theirs.versions_count,
                   theirs.residual, theirs.residual_count, &env->step);
    if (takes_watermark(transfer) && !key_is_decision(key)) {
        restore_tombstones(transfers, transfer, &theirs, &object);
    }
    /* The sender has collected the range tombstone, and other replicas may still hold it. */
    if (transfer->progress.reason == SYNC_TRUNCATED && key_is_range_tombstone(key) &&
        object.versions_count == 0) {
        gc_watermark_on_collected(transfers->vnodes, key, before, &object);
    }
    env->stats.sync_keys++;
    bool last = transfer->merged_count + 1U >= transfer_sources_needed(transfers, transfer);
    bool resolved = (transfer->progress.reason == SYNC_DATA_LOSS ||
                     transfer->progress.reason == SYNC_CORRUPT) &&
                    last &&
                    vnode_resolve_orphans(transfers->vnodes, transfer->partition,
                                          &transfer->chunk->clock->clock, key, &object);
    orphan_set_note(transfers->orphans, key, &object, &transfer->chunk->clock->clock);
    if (last) {
        log_if_lost(transfers, transfer, key, &object);
    }
    if (resolved || !object_same(&object, before) || transfer->progress.reason == SYNC_CORRUPT) {
        store_save(transfers->store, key, &object, before);
        record_save(transfers, transfer);
    }
}

/* Replace an unreadable record, on the only replica, with what the leaving members hold of it.
 * Writes that only this node had are lost. If no leaving member has the key, the record stays
 * quarantined. Return false if other leaving members must be read first. */
static bool restore_quarantined(struct transfers *transfers, struct transfer *transfer,
                                struct bytes key)
{
    const struct message_key theirs = find_in_chunk(transfer->chunk, key);
    struct object none, object;

    ASSERT(transfer->progress.reason == SYNC_DRAINING);
    ASSERT(!transfer->applying);
    if (!quarantine_gather(transfers->quarantine, transfer->sender, &theirs,
                           &transfer->chunk->clock->clock, &object)) {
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
    transfer->applying = true;
    store_save(transfers->store, key, &object, &none);
    transfer->applying = false;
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
    transfers->at_ns = 0;
}

/* Finish with a sender whose whole copy has been merged. */
static void sender_done(struct transfers *transfers, struct transfer *transfer)
{
    struct vnode *partition = &transfers->vnodes->partitions[transfer->partition];

    ASSERT(transfer->chunk == NULL);
    vnode_join_clock(partition, &transfer->progress.clock);
    vnode_checkpoint(transfers->vnodes, transfer->partition);
    if (transfer->merged_count < QUORUM_REPLICAS_MAX &&
        !transfer_has_merged(transfer, transfer->sender)) {
        transfer->merged[transfer->merged_count++] = transfer->sender;
    }
    if (transfer->progress.reason == SYNC_DRAINING) {
        handoff_on_drained(transfers, transfer->partition, transfer->sender);
    }
    transfer->sender = QUORUM_MEMBER_NONE;
    transfer->retry = false;
    buf_clear(&transfer->progress.cursor);
    transfer->progress.clock.count = 0;
    transfer_save(transfers, transfer);
    transfers->at_ns = 0;
}

static void transfer_on_durable(void *context, const struct durable_waiter *waiter)
{
    struct transfers *transfers = context;
    struct transfer *transfer = transfer_find(transfers, waiter->id);

    if (transfer == NULL || !transfer->awaiting_chunk || transfer->chunk != NULL) {
        return;
    }
    transfer->awaiting_chunk = false;
    (void)transfer_step(transfers, transfer);
}

/* Advance the cursor past a merged chunk. The next request follows once the cursor is durable. */
static void chunk_applied(struct transfers *transfers, struct transfer *transfer)
{
    const struct dotset *clock = &transfer->chunk->clock->clock;
    bool ended = transfer->chunk->complete && transfer->apply_until.size == 0;
    struct rank watermark;

    /* Rule 3 of model/txn_model.py. The vnode issues no intent before it has the sender's dot set
     * too. */
    if (takes_watermark(transfer) && !MUTANT(txn_watermark_not_sent) &&
        rank_decode(transfer->chunk->watermark, &watermark)) {
        gc_watermark_raise(transfers->vnodes, transfer->partition, watermark);
    }

    ASSERT(transfer->at == transfer->keys_count);
    ASSERT(!transfer_has_unsynced_keys(transfers, transfer));
    if (transfer->progress.cursor.size == 0) {
        dotset_copy(&transfer->progress.clock, clock);
    } else {
        dotset_intersect(&transfer->progress.clock, clock);
    }
    if (MUTANT(chunk_early_vector)) {
        vnode_join_clock(&transfers->vnodes->partitions[transfer->partition], clock);
    }
    struct buf cursor;
    buf_init(&cursor, SIZE_MAX);
    buf_put_bytes(&cursor, transfer->apply_until); /* Copy the key before its arena is freed. */
    transfer_chunk_release(transfer);
    buf_release(&transfer->progress.cursor);
    transfer->progress.cursor = cursor;
    transfer->retry = false;
    if (ended && transfer->needs_other_source) {
        postpone_sender(transfers, transfer);
        return;
    }
    if (ended) {
        sender_done(transfers, transfer);
        return;
    }
    if (!transfer->needs_other_source) { /* Otherwise a restart must read this range again. */
        transfer_save(transfers, transfer);
    }
    transfer->awaiting_chunk = true; /* No request is sent until the cursor is durable. */
    transfer->requested_ns = transfers->env->now.ns;
    commit_wait(transfers->commit, transfers->commit->sequence,
                (struct durable_waiter){.on_durable = transfer_on_durable,
                                        .context = transfers,
                                        .id = transfer->request_id});
}

static void transfer_on_loaded(void *context, const struct load_waiter *waiter, struct bytes key,
                               enum err err)
{
    struct transfers *transfers = context;
    struct transfer *transfer = transfer_find(transfers, waiter->id);

    if (transfer == NULL || transfer->chunk == NULL || transfer->at >= transfer->keys_count ||
        !bytes_equal(transfer->keys[transfer->at], key)) {
        return;
    }
    if (err != OK && MUTANT(transfer_skips_unreadable)) {
        transfer->at++;
    } else if (err != OK && quarantine_has(transfers->quarantine, key) &&
               placement_has_other_copy(transfers->env, transfer->partition)) {
        if (vnode_is_untrusted(transfers->vnodes, transfer->partition)) {
            rebuild_restart(transfers, transfer->partition);
        } else {
            transfer_retry_later(transfers, transfer); /* The vnode must be rebuilt first. */
        }
        return;
    } else if (err != OK && quarantine_has(transfers->quarantine, key) &&
               transfer->progress.reason == SYNC_DRAINING) {
        transfer->needs_other_source =
            !restore_quarantined(transfers, transfer, key) || transfer->needs_other_source;
        transfer->at++;
    } else if (err != OK) {
        /* Skipping the key would add dots to the dot set whose writes were not merged. By the next
         * attempt the record is readable, or the scrub has quarantined it. */
        transfer_retry_later(transfers, transfer);
        return;
    }
    transfer_apply_continue(transfers, transfer);
}

/* The merge pauses for disk reads, and yields regularly so that clients are served. Keys that were
 * written meanwhile are merged without yielding, or clients could add them faster than they are
 * merged. The cursor advances in the step that finds no key left. */
void transfer_apply_continue(struct transfers *transfers, struct transfer *transfer)
{
    uint32_t end = transfer->at + transfers->env->options.transfer_chunk_keys / CHUNK_STEPS + 1;

    ASSERT(transfer->chunk != NULL);
    ASSERT(transfer->at <= transfer->keys_count);
    transfer->yielded = false;
    for (;;) {
        bool initial = transfer->at < transfer->initial_count;
        if (initial ? transfer->at >= end : transfer_has_unsynced_keys(transfers, transfer)) {
            transfer->yielded = true;
            transfers->at_ns = initial ? 0 : transfers->at_ns;
            transfers->waits_for_sync = transfers->waits_for_sync || !initial;
            return;
        }
        if (transfer->at == transfer->keys_count) {
            break;
        }
        struct bytes key = transfer->keys[transfer->at];
        struct object object;
        uint64_t sequence;
        struct load_waiter waiter = {
            .on_load = transfer_on_loaded, .context = transfers, .id = transfer->request_id};
        if (transfer->apply_until.size > 0 && bytes_compare(key, transfer->apply_until) > 0) {
            transfer->at++;
            continue;
        }
        if (store_load(transfers->store, key, waiter, &object, &sequence) == LOAD_WAITING) {
            return;
        }
        transfer->at++;
        transfer->applying = true; /* This write must not queue the key again. */
        merge_key(transfers, transfer, key, &object);
        transfer->applying = false;
    }
    chunk_applied(transfers, transfer);
}

/* Put a scanned record into the cache, where the merge looks for it, unless the key has changed
 * since the scan began. */
static void cache_scanned(struct transfers *transfers, const struct transfer *transfer,
                          uint32_t changed, struct bytes key, struct bytes record)
{
    struct object object;
    uint64_t sequence;

    for (uint32_t i = 0; i < changed; i++) {
        if (bytes_equal(transfer->keys[i], key)) {
            return;
        }
    }
    if (!store_peek(transfers->store, key, &object, &sequence) &&
        (!store_is_loading(transfers->store, key) || MUTANT(transfer_overtakes_read)) &&
        (record.size == 0 || object_decode(record, key, &transfers->env->step, &object) == OK)) {
        store_cache_scanned(transfers->store, key, record);
    }
}

void transfer_apply(struct transfers *transfers, struct transfer *transfer,
                    const struct quorum_scanned *own, size_t count)
{
    const struct message_chunk *chunk = transfer->chunk;
    uint32_t changed = transfer->keys_count, i = 0;
    size_t j = 0;

    ASSERT(!transfer->scanning);
    while (i < chunk->keys_count || j < count) {
        int order = i == chunk->keys_count ? 1
                    : j == count           ? -1
                                           : bytes_compare(chunk->keys[i].key, own[j].key);
        struct bytes key = order <= 0 ? chunk->keys[i].key : own[j].key;
        struct bytes record = order >= 0 ? own[j].value : (struct bytes){NULL, 0};
        if (transfer->apply_until.size == 0 || bytes_compare(key, transfer->apply_until) <= 0) {
            cache_scanned(transfers, transfer, changed, key, record);
            keys_add(transfer, key);
        }
        i += order <= 0;
        j += order >= 0;
    }
    transfer->initial_count = transfer->keys_count;
    transfer_apply_continue(transfers, transfer);
}
