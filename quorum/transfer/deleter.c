/* quorum/transfer/deleter.c - deletes the keys of a partition, a few at a time. */
#include "quorum/transfer/deleter.h"

#include "base/time_units.h"
#include "quorum/env/env.h"
#include "quorum/env/pending.h"
#include "quorum/env/placement.h"
#include "quorum/env/throttle.h"
#include "quorum/transfer/cursor.h"
#include "quorum/transfer/schedule.h"
#include "quorum/vnode/layer.h"

enum {
    SCAN_BYTES_MAX = 1024 * 1024, /* The records of one scan are in memory together. */
    FAILED_MS = 2000, /* The pause after a failed scan. The scrub reacts in half this time. */
};

struct deleter {
    struct deleter_options options;
    struct buf cursor;
    struct pending_request scan;
    bool scanning;    /* The next keys have not been read yet. */
    bool has_skipped; /* This pass has left a key behind, so another one must follow. */
    uint64_t scan_began_ns;
    uint64_t failed_ns; /* When a scan last failed; 0: never. */
};

static const struct pending_kind SCAN = {.responses = 0};

struct deleter *deleter_new(const struct deleter_options *options)
{
    struct deleter *deleter = mem_alloc_zero(1, sizeof(*deleter));

    deleter->options = *options;
    buf_init(&deleter->cursor, SIZE_MAX);
    return deleter;
}

void deleter_free(struct deleter *deleter)
{
    if (deleter != NULL) {
        pending_remove(deleter->options.layer->env, &deleter->scan);
        buf_release(&deleter->cursor);
        mem_free(deleter);
    }
}

/* Delete one key. If a read of the key is in flight, its result would put the key back into the
 * cache. In that case, do nothing and return false. */
static bool drop_key(struct vnode_layer *layer, const struct quorum_scanned *entry)
{
    struct env *env = layer->env;
    struct object before, empty;
    uint64_t sequence;

    if (store_is_loading(&layer->store, entry->key)) {
        return false;
    }
    object_init(&empty);
    env->stats.cleanup_keys_deleted++;
    if (store_may_bypass_cache(&layer->store, entry->key) &&
        object_decode(entry->value, entry->key, &env->step, &before) == OK) {
        store_save_uncached(&layer->store, entry->key, &empty, &before);
        return true;
    }
    bool held = store_peek_for(&layer->store, entry->key, LOAD_TO_CHANGE, &before, &sequence);
    if (!held && object_decode(entry->value, entry->key, &env->step, &before) == OK) {
        store_cache_scanned(&layer->store, entry->key, entry->value);
        /* Read the record back from the cache, in the form in which the key counts include it. */
        held = store_peek(&layer->store, entry->key, &before, &sequence);
        ASSERT(held);
    }
    if (held) {
        store_save(&layer->store, entry->key, &empty, &before);
        return true;
    }
    /* The record is unreadable, so the bookkeeping cannot be told what it held. */
    undo_on_lost(&layer->store.undo, entry->key);
    summary_on_lost(&layer->summary, entry->key);
    quarantine_on_saved(&layer->quarantine, entry->key);
    store_erase(&layer->store, entry->key);
    return true;
}

static void on_scan(void *context, uint64_t id, enum err err, const struct quorum_scanned *entries,
                    size_t count, bool more)
{
    struct pending_request *scan = pending_find(context, &SCAN, id);
    struct deleter *deleter = scan != NULL ? CONTAINER_OF(scan, struct deleter, scan) : NULL;

    if (deleter == NULL || !deleter->scanning) {
        return;
    }
    struct vnode_layer *layer = deleter->options.layer;
    uint16_t partition = deleter->options.partition;
    uint64_t bytes = 0;

    err = range_scan_omit_malformed(layer->env, err, &entries, &count, more);
    deleter->scanning = false;
    transfer_schedule_by(deleter->options.schedule, 0);
    for (size_t i = 0; i < count && err == OK; i++) {
        deleter->has_skipped = !drop_key(layer, &entries[i]) || deleter->has_skipped;
        bytes += entries[i].value.size;
    }
    throttle_charge(layer->env, deleter->scan_began_ns);
    throttle_end(deleter->options.throttle, count + bytes / 1024);
    buf_clear(&deleter->cursor);
    if (err == OK && more && count > 0) {
        buf_put_bytes(&deleter->cursor, entries[count - 1].key);
    } else if (err == OK && !deleter->has_skipped) {
        store_drop_range_tombstones(&layer->store, partition);
        store_invalidate_cache(&layer->store, partition, UINT32_MAX);
        summary_on_emptied(&layer->summary, partition);
        deleter->options.on_done(deleter->options.context, partition);
    } else {
        deleter->has_skipped = false; /* Start another pass. */
        if (err != OK) {
            /* No other reader may ever notice the corrupt file. */
            vnodes_notify_scan_failed(&layer->vnodes, err);
            deleter->failed_ns = layer->env->now.ns;
        }
    }
}

static void scan_next(struct deleter *deleter)
{
    struct env *env = deleter->options.layer->env;
    uint16_t partition = deleter->options.partition;
    uint32_t first, end;

    pending_remove(env, &deleter->scan); /* The scan gets a new id. */
    pending_add(env, &deleter->scan, &SCAN, NULL, UINT64_MAX);
    deleter->scanning = true;
    deleter->scan_began_ns = env->now.ns;
    partition_slots(env, partition, &first, &end);
    struct scan_range range = transfer_range(env, partition, buf_bytes(&deleter->cursor), end);
    transfer_limit_range(env, &range, UINT32_MAX, SCAN_BYTES_MAX);
    range_scan(env, (struct scan_waiter){on_scan, env, deleter->scan.id}, range);
}

bool deleter_step(struct deleter *deleter)
{
    struct env *env = deleter->options.layer->env;
    bool has_just_failed =
        deleter->failed_ns != 0 && env->now.ns - deleter->failed_ns < FAILED_MS * NS_PER_MS;

    if (deleter->scanning || has_just_failed ||
        !transfer_schedule_permits(deleter->options.schedule, deleter->options.throttle)) {
        return false;
    }
    throttle_begin(env, deleter->options.throttle);
    scan_next(deleter);
    return true;
}

bool deleter_is_scanning(const struct deleter *deleter)
{
    return deleter->scanning;
}
