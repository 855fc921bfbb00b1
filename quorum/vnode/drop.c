/* quorum/vnode/drop.c - deletes all records of a vnode as one range of keys. */
#include "quorum/vnode/drop.h"

#include "base/mutant.h"
#include "base/time_units.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/env/range_scan.h"
#include "quorum/vnode/group_commit.h"
#include "quorum/vnode/quarantine.h"
#include "quorum/vnode/store.h"
#include "quorum/vnode/summary.h"
#include "quorum/vnode/vnodes.h"
#include "ring/slot.h"

enum {
    SCAN_UNITS_MAX = 1000, /* A scan reads at most this many keys, and as many kilobytes. */
    CHECK_MS = 100,        /* Between two questions about a running compaction. */
    FAILED_MS = 2000,      /* The pause after a failure. The scrub reacts in half this time. */
};

struct drop {
    enum drop_state state;
    bool may_be_small;
    struct list link;    /* In one list of struct drops, unless it awaits the disk. */
    struct buf from_key; /* While READING: the keys below this one have been read. */
};

static uint16_t partition_of(const struct drops *drops, const struct drop *drop)
{
    return (uint16_t)(drop - drops->partitions);
}

static void wake(struct drops *drops, uint64_t at_ns)
{
    timer_set_by(drops->env->background, &drops->timer, at_ns);
}

static void enqueue(struct drops *drops, struct drop *drop)
{
    list_push_back(drop->state == DROP_READING ? &drops->reading : &drops->deleting, &drop->link);
    wake(drops, 0);
}

/* -- SYNCING. */

static void on_synced(void *context, const struct durable_waiter *waiter)
{
    struct drops *drops = context;
    struct drop *drop = &drops->partitions[waiter->id];

    ASSERT(drop->state == DROP_SYNCING);
    drop->state = DROP_DELETING;
    enqueue(drops, drop);
}

/* Files are deleted without the write-ahead log. A power failure could therefore keep their
 * deletion and lose an unsynced batch, which would leave a trusted vnode without its records. */
static void forget_records(struct drops *drops, struct drop *drop)
{
    struct store *store = drops->store;
    uint16_t partition = partition_of(drops, drop);
    struct key_counts counts;
    size_t count;

    drop->state = DROP_SYNCING;
    buf_release(&drop->from_key);
    summary_counts(store->summary, partition, &counts);
    for (unsigned d = 0; d < QUORUM_DATABASES; d++) {
        drops->env->stats.cleanup_keys_deleted += counts.keys[d];
    }
    const struct bytes *keys = quarantine_keys(store->quarantine, partition, &count);
    for (size_t i = 0; i < count; i++) {
        quarantine_remove(store->quarantine, keys[i]);
    }
    store_set_hidden(store, partition, true);
    store_drop_range_tombstones(store, partition);
    holds_drop(store->vnodes, partition);
    vnode_clear_tombstones(&store->vnodes->partitions[partition], 0 /* keep_size */);
    summary_on_emptied(store->summary, partition);
    group_commit_open(store->commit);
    group_commit_require_sync(store->commit);
    group_commit_wait(
        store->commit, store->commit->sequence,
        (struct durable_waiter){.on_durable = on_synced, .context = drops, .id = partition});
}

/* -- READING. */

/* A drop that a restart repeats may find old versions that the deletion of files has uncovered.
 * Its summary is empty, and the undo has already seen the real records. */
static bool must_read(const struct drops *drops, uint16_t partition)
{
    uint32_t slot, end;

    if (!undo_keeps_flush(&drops->store->undo, partition) || MUTANT(drop_forgets_undo)) {
        return false;
    }
    for (partition_slots(drops->env, partition, &slot, &end); slot < end; slot++) {
        if (summary_slot_digest(drops->store->summary, slot) != DIGEST_EMPTY) {
            return true;
        }
    }
    return false;
}

static void show_to_undo(struct drops *drops, const struct quorum_scanned *entry)
{
    struct store *store = drops->store;
    struct object stored, none;
    uint64_t sequence;

    object_init(&none);
    if (object_decode(entry->value, entry->key, &drops->env->step, &stored) == OK) {
        undo_on_change(&store->undo, entry->key, &stored, &none);
    } else if (store_peek(store, entry->key, &stored, &sequence)) {
        stored = store_stored_object(store, entry->key, &stored);
        undo_on_change(&store->undo, entry->key, &stored, &none);
    } else {
        undo_on_lost(&store->undo, entry->key);
    }
}

static void on_scan(void *context, uint64_t partition, enum err err,
                    const struct quorum_scanned *entries, size_t count, bool more)
{
    struct drops *drops = context;
    struct drop *drop = &drops->partitions[partition];
    size_t bytes = 0;

    drops->is_scanning = false;
    wake(drops, 0);
    err = range_scan_omit_malformed(drops->env, err, &entries, &count, more);
    if (err != OK) { /* The attempts end when the flush is no longer kept. */
        vnodes_notify_scan_failed(drops->store->vnodes, err);
        drops->scan_ns = drops->env->now.ns + FAILED_MS * NS_PER_MS;
        enqueue(drops, drop);
        return;
    }
    for (size_t i = 0; i < count; i++) {
        show_to_undo(drops, &entries[i]);
        bytes += entries[i].value.size;
    }
    throttle_charge(drops->env, drops->scan_ns);
    throttle_end(&drops->scans, count + bytes / 1024);
    if (!more || count == 0) {
        forget_records(drops, drop);
        return;
    }
    buf_clear(&drop->from_key);
    buf_put_bytes(&drop->from_key, entries[count - 1].key);
    buf_put_u8(&drop->from_key, 0); /* The next possible key. */
    list_push_front(&drops->reading, &drop->link);
}

static void read_next(struct drops *drops)
{
    struct env *env = drops->env;
    struct drop *drop = CONTAINER_OF(drops->reading.next, struct drop, link);
    uint16_t partition = partition_of(drops, drop);
    uint32_t first, end;

    if (env->now.ns < drops->scan_ns || !throttle_permits(env, &drops->scans, &drops->scan_ns)) {
        wake(drops, drops->scan_ns);
        return;
    }
    list_remove(&drop->link);
    if (!must_read(drops, partition)) {
        forget_records(drops, drop);
        wake(drops, 0);
        return;
    }
    throttle_begin(env, &drops->scans);
    uint32_t units = throttle_step_units(env, SCAN_UNITS_MAX);
    partition_slots(env, partition, &first, &end);
    drops->is_scanning = true;
    drops->scan_ns = env->now.ns;
    range_scan(env, (struct scan_waiter){on_scan, drops, partition},
               (struct scan_range){buf_bytes(&drop->from_key), key_at_slot(&env->step, end), units,
                                   units * 1024});
}

/* -- DELETING and COMPACTING. One request is in flight at a time. */

/* A file that spans partitions is deleted with the first of them, if the others are waiting too. */
static void request(struct drops *drops, struct list *link)
{
    const struct env *env = drops->env;
    struct drop *drop = CONTAINER_OF(link, struct drop, link);
    struct quorum_drop slots = {.only_checks = drop->state == DROP_COMPACTING};
    uint32_t count = env->options.partitions_count, next = partition_of(drops, drop) + 1U;

    list_remove(link);
    drops->requested = drop;
    partition_slots(env, partition_of(drops, drop), &slots.first_slot, &slots.end_slot);
    while (next < count && drops->partitions[next].state == DROP_DELETING) {
        next++;
    }
    slots.files_end_slot = slot_partition_first(next, count);
    slots.small_bytes = drop->may_be_small ? env->config->transfer_fill_min_bytes : 0;
    env->options.io.drop(env->options.io.context, slots);
}

void drops_on_result(struct drops *drops, enum quorum_dropped result)
{
    struct drop *drop = drops->requested;

    ASSERT(drop != NULL);
    drops->requested = NULL;
    wake(drops, 0);
    if (result == QUORUM_DROP_FAILED && !MUTANT(drop_failure_ignored)) {
        drops->request_ns = drops->env->now.ns + FAILED_MS * NS_PER_MS;
        drop->state = DROP_DELETING;
        enqueue(drops, drop);
    } else if (result == QUORUM_DROP_COMPACTING && drop->state == DROP_DELETING) {
        drop->state = DROP_COMPACTING;
        list_push_back(&drops->compacting, &drop->link);
    } else if (result == QUORUM_DROP_COMPACTING) { /* The store compacts the oldest range first. */
        drops->request_ns = drops->env->now.ns + CHECK_MS * NS_PER_MS;
        list_push_front(&drops->compacting, &drop->link);
    } else {
        drop->state = result == QUORUM_DROP_CLEAR ? DROP_CLEAR : DROP_DELETED;
        store_set_hidden(drops->store, partition_of(drops, drop), false);
        callback_run(&drops->on_end, NULL);
    }
}

static void on_timer(void *context, struct timer *timer)
{
    struct drops *drops = context;
    struct list *next = list_empty(&drops->deleting) ? &drops->compacting : &drops->deleting;

    (void)timer;
    if (!drops->is_scanning && !list_empty(&drops->reading)) {
        read_next(drops);
    }
    if (drops->requested != NULL || list_empty(next)) {
        return;
    }
    if (drops->env->now.ns < drops->request_ns) {
        wake(drops, drops->request_ns);
    } else {
        request(drops, next->next);
    }
}

void drop_begin(struct drops *drops, uint16_t partition, bool may_be_small)
{
    struct drop *drop = &drops->partitions[partition];
    uint32_t first, end;

    if (drop_is_running(drops, partition)) {
        return;
    }
    drop->may_be_small = may_be_small;
    if (!must_read(drops, partition)) {
        forget_records(drops, drop);
        return;
    }
    drop->state = DROP_READING;
    partition_slots(drops->env, partition, &first, &end);
    buf_put_bytes(&drop->from_key, key_at_slot(&drops->env->step, first));
    enqueue(drops, drop);
}

enum drop_state drop_state(const struct drops *drops, uint16_t partition)
{
    ASSERT(partition < drops->env->options.partitions_count);
    return drops->partitions[partition].state;
}

bool drop_is_running(const struct drops *drops, uint16_t partition)
{
    enum drop_state state = drop_state(drops, partition);

    return state != DROP_NONE && state != DROP_DELETED && state != DROP_CLEAR;
}

void drops_watch(struct drops *drops, struct callback on_end)
{
    drops->on_end = on_end;
}

void drops_init(struct drops *drops, struct store *store)
{
    *drops = (struct drops){
        .env = store->env,
        .store = store,
        .partitions = mem_alloc_zero(store->env->options.partitions_count, sizeof(struct drop)),
        .timer = {.fire = on_timer, .context = drops, .rank = TIMER_RANK_TRANSFERS},
    };
    list_init(&drops->reading);
    list_init(&drops->deleting);
    list_init(&drops->compacting);
    for (uint32_t p = 0; p < store->env->options.partitions_count; p++) {
        buf_init(&drops->partitions[p].from_key, SIZE_MAX);
    }
}

void drops_release(struct drops *drops)
{
    for (uint32_t p = 0; p < drops->env->options.partitions_count; p++) {
        buf_release(&drops->partitions[p].from_key);
    }
    mem_free(drops->partitions);
}
