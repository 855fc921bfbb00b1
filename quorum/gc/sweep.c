/* quorum/gc/sweep.c - scans the local records to count keys, expire values and apply range
 * tombstones. */
#include "quorum/gc/sweep.h"

#include "base/coverage.h"
#include "base/mutant.h"
#include "quorum/blob/blob.h"
#include "quorum/coordinator/coordinator.h"
#include "quorum/env/backpressure.h"
#include "quorum/env/env.h"
#include "quorum/env/hlc.h"
#include "quorum/env/placement.h"
#include "quorum/env/range_scan.h"
#include "quorum/gc/page_gc.h"
#include "quorum/vnode/gc_watermark.h"
#include "quorum/vnode/group_commit.h"
#include "quorum/vnode/handoff_state.h"
#include "quorum/vnode/health.h"
#include "quorum/vnode/layer.h"
#include "quorum/vnode/orphan_set.h"
#include "quorum/vnode/range_tombstone.h"
#include "quorum/vnode/store.h"
#include "quorum/vnode/summary.h"
#include "quorum/vnode/sweep_schedule.h"
#include "quorum/vnode/vnodes.h"
#include "ring/slot.h"

enum {
    SWEEP_BYTES_MAX = 4 * 1024 * 1024,
    SWEEP_PERIOD_MS = 10,   /* The pause between scans while there is work. */
    SWEEP_LATE_MS = 1,      /* The pause once work is overdue by SWEEP_IDLE_MS. */
    DELETES_PER_MS = 2,     /* The rate of quorum deletes while work is overdue. */
    SWEEP_FAILED_MS = 1000, /* The pause after a failed scan. */
    SWEEP_WRITTEN_MS = 1,   /* The wait for the open batch to close. */
    SWEEP_IDLE_MS = 250,    /* The polling interval while nothing is due. */
    GAP_MAX = 64,           /* The most slots that are not due which one scan bridges. */
    GAP_ENTRIES = 64,       /* The keys that a bridged gap is expected to hold, at most. */
};

enum {
    DELETE_TIMEOUT_MS = 5000,
    KEYS_MAX = 1000,
    KEYS_DUE = 128,     /* The keys per expiry scan. Each may cause a write. */
    KEYS_DUE_BUSY = 32, /* The keys per expiry scan while clients are active. */
    DOUBLE_MS = 300,    /* That limit doubles each time the sweep has been busy for this long. */
    DOUBLE_MAX = 4,     /* The most doublings. */
    /* The keys per scan after a range tombstone, while clients are active. */
    KEYS_FLUSH_BUSY = 100,
    BUSY_MS = 200, /* Clients count as active for this long after a request. */
};

static void scan_start(struct sweep *sweep, uint32_t slot, uint32_t slot_end, bool counting);
static void load_key(struct sweep *sweep, struct bytes key, bool is_indexing);
static void on_timer(void *context, struct timer *timer);

static void set_next(struct sweep *sweep, uint64_t at_ns)
{
    sweep_schedule_set_next(sweep->schedule, at_ns);
    timer_set(sweep->env->background, &sweep->timer, at_ns);
}

void sweep_init(struct sweep *sweep, struct vnode_layer *layer, struct blobs *blobs,
                struct coordinator *coordinator, struct page_gc *page_gc)
{
    *sweep = (struct sweep){
        .env = layer->env,
        .commit = &layer->commit,
        .vnodes = &layer->vnodes,
        .schedule = &layer->schedule,
        .summary = &layer->summary,
        .orphans = &layer->orphans,
        .health = &layer->health,
        .store = &layer->store,
        .intents = &layer->intents,
        .blobs = blobs,
        .coordinator = coordinator,
        .page_gc = page_gc,
        .timer = {.fire = on_timer, .context = sweep, .rank = TIMER_RANK_SWEEP},
    };
    buf_init(&sweep->from_key, SIZE_MAX);
    set_next(sweep, 0);
}

void sweep_release(struct sweep *sweep)
{
    buf_release(&sweep->from_key);
}

/* Return true if a range tombstone changes a stored record. Set `hidden` if it deletes the key. */
static bool is_stale(struct sweep *sweep, struct bytes key, const struct object *stored,
                     bool *hidden)
{
    *hidden = false;
    if (sweep->vnodes->range_tombstones_count == 0) {
        return false;
    }
    struct object seen = object_clone(stored, &sweep->env->step);
    range_tombstone_apply(sweep->vnodes, key, &seen, false);
    *hidden = summary_is_live(key, stored) && !summary_is_live(key, &seen);
    return !object_same(stored, &seen);
}

static bool has_value(const struct object *object)
{
    for (uint32_t i = 0; i < object->versions_count; i++) {
        if (object->versions[i].kind != VERSION_TOMBSTONE) {
            return true;
        }
    }
    return false;
}

/* Schedule another visit to a key's slot. */
static void sweep_retry_key(struct sweep *sweep, struct bytes key)
{
    sweep->retries++;
    sweep_schedule_retry_key(sweep->schedule, key);
}

/* Delete the counters of an expired value with a quorum write. Only the first ready replica does
 * so. */
static void delete_expired(struct sweep *sweep, uint16_t partition, struct bytes key)
{
    struct op op = {.kind = OP_DELETE_EXPIRED, .timeout_ms = DELETE_TIMEOUT_MS, .key = key};
    unsigned first = 0;
    unsigned self = (unsigned)replica_index(sweep->env, partition, sweep->env->options.self);

    ASSERT(sweep->env->replicas[partition].self >= 0);
    while (first < self && !replica_is_ready(sweep->vnodes, partition, first)) {
        first++;
    }
    sweep_retry_key(sweep, key);
    if (first == self) {
        coordinator_start(sweep->coordinator, &op, (struct callback){0});
    }
}

/* Expire a key's versions, and collect the tombstones that no replica needs. The record is in the
 * cache. */
static void clean_key(struct sweep *sweep, struct bytes key, struct object *before)
{
    struct env *env = sweep->env;
    uint16_t index = partition_of_key(env, key);
    struct vnode *partition = &sweep->vnodes->partitions[index];
    struct object object = object_clone(before, &env->step);
    unsigned replicas_count;
    int self = replica_index(env, index, env->options.self);
    uint32_t residual = object.residual_count;

    (void)replicas_of(env, index, &replicas_count);
    if (self < 0 || (object_is_empty(before) && store_restore_range_tombstone(sweep->store, key))) {
        return;
    }
    range_tombstone_apply(sweep->vnodes, key, &object, false);
    int64_t limit_ms = wall_clock_ms(env) - env->config->max_clock_drift_ms;
    unsigned expired = object_expire(&object, limit_ms, &env->step);
    /* Advance the HLC past the expiry, so that a scrub does not take it for corruption after the
     * wall clock is set back (scrub/compare.c). */
    hlc_observe(env, expired > 0 ? (uint64_t)wall_clock_ms(env) << 16 : 0);
    bool collected = false;
    bool needed = key_is_range_tombstone(key) &&
                  (!sweep_schedule_is_swept(sweep->schedule, index) ||
                   intent_index_pins(sweep->intents, key,
                                     rank_highest(object.versions, object.versions_count)));
    intent_index_note(sweep->intents, key, &object);
    if (!needed && !handoff_keeps_tombstones(sweep->vnodes, index) &&
        vnode_may_collect_tombstones(partition, replicas_count, (unsigned)self)) {
        const struct object held = object_clone(&object, &env->step);
        collected = vnode_collect_tombstones(partition, &object, replicas_count, (unsigned)self);
        gc_watermark_on_collected(sweep->vnodes, key, &held, &object);
        /* An orphan would keep a tombstone here forever. */
        orphan_set_note(sweep->orphans, key, &object, NULL);
    }
    object_prune_residual(&object, &partition->vector);
    env->stats.versions_expired += expired;
    env->stats.tombstones_collected += collected;
    if (expired > 0 || collected || object.residual_count != residual ||
        store_is_stale(sweep->store, key)) {
        store_save(sweep->store, key, &object, before);
    } else {
        /* The wall clock may have been set back. */
        sweep_schedule_expiry(sweep->schedule, key, &object);
        sweep_schedule_tombstone(sweep->schedule, key, &object, false);
    }
    bool gone = expired > 0 && !has_value(&object) && !key_is_internal(key);
    if (object_has_hidden(&object, limit_ms)) {
        delete_expired(sweep, index, key);
    }
    if (gone) { /* This comes last, because the callback may start commands on this key. */
        env->options.io.expired(env->options.io.context, key);
    }
}

/* Handle a corrupt record. Its cached copy is still valid (vnode/quarantine.c), so a range
 * tombstone must be applied to that copy before the tombstone is dropped. Otherwise the key would
 * reappear. */
static void sweep_corrupt(struct sweep *sweep, struct bytes key)
{
    struct object object;
    uint64_t sequence;

    sweep->env->stats.corrupt_records++;
    if (!key_has_slot(key) || store_restore_range_tombstone(sweep->store, key)) {
        return;
    }
    uint64_t deleted_at;
    bool deleted =
        range_tombstone_covers(sweep->vnodes, key, &deleted_at) || key_is_range_tombstone(key);
    blob_on_found(sweep->blobs, key, NULL);
    bool cached = store_peek(sweep->store, key, &object, &sequence);
    if (sweep->counting || (deleted && !cached)) {
        health_on_unreadable(sweep->health, key);
    }
    if (!deleted || MUTANT(flush_skips_corrupt)) {
        return;
    }
    if (deleted_at > 0 && sweep->summary->written[key_slot(key)] <= deleted_at &&
        store_is_unrecoverable(sweep->store, key)) {
        store_discard(sweep->store, key); /* The record predates the range tombstone. */
        return;
    }
    if (!cached || store_is_stale(sweep->store, key)) {
        sweep_schedule_unswept(sweep->schedule, key_slot(key));
    }
    if (cached) {
        clean_key(sweep, key, &object);
    }
}

static void sweep_entry(struct sweep *sweep, const struct quorum_scanned *entry)
{
    struct env *env = sweep->env;
    struct object object;

    ASSERT(sweep->scan_id != 0);
    if (sweep->counting && key_is_page(entry->key)) {
        page_gc_on_page_found(sweep->page_gc, key_slot(entry->key));
    }
    if (entry->key.size <= KEY_PREFIX_SIZE ||
        object_decode(entry->value, entry->key, &env->step, &object) != OK) {
        sweep_corrupt(sweep, entry->key);
        return;
    }
    if (sweep->counting) {
        store_observe_timestamps(sweep->store, &object);
        orphan_set_note(sweep->orphans, entry->key, &object, NULL);
        blob_on_found(sweep->blobs, entry->key, &object);
    }
    int64_t due = object_due(&object, wall_clock_ms(env), env->config->max_clock_drift_ms);
    bool hidden, stale = is_stale(sweep, entry->key, &object, &hidden);
    if (stale) {
        sweep_schedule_unswept(sweep->schedule, key_slot(entry->key));
    }
    bool expired_now = due <= wall_clock_ms(env);
    if (!expired_now) { /* Schedule the expiry even if the key is also cleaned now. */
        COVERAGE_MARK(residual_ttl, sweep->counting && due < INT64_MAX && object.residual_count);
        sweep_schedule_slot(sweep->schedule, key_slot(entry->key), due);
    }
    /* The intent index needs these records. A later scan repeats a load that has failed. */
    bool is_transactional = intent_is_present(&object) || key_is_decision(entry->key);
    if (stale || expired_now || object_has_tombstone(&object) || object.residual_count > 0 ||
        is_transactional || object_has_hidden(&object, wall_clock_ms(env))) {
        load_key(sweep, entry->key, sweep->counting && is_transactional);
    }
    if (sweep->counting && summary_count_scanned(sweep->summary, entry->key, &object, hidden)) {
        blob_on_referenced(sweep->blobs, entry->key, &object);
    }
}

/* Retry after a failed scan. The first pass repeats the range, and a due slot stays due. */
static void scan_failed(struct sweep *sweep, enum err err)
{
    ASSERT(err != OK);
    ASSERT(sweep->scan_id != 0);
    if (!sweep->health->file_corrupt) {
        env_log(sweep->env, 3, "the sweep cannot read slots %u to %u: %s", sweep->slot,
                sweep->slot_end - 1, err_text(err));
    }
    if (sweep->counting) { /* The scrub does not run before the first pass ends. */
        vnodes_notify_scan_failed(sweep->vnodes, err);
    } else {
        buf_clear(&sweep->from_key);
        sweep_schedule_retry(sweep->schedule, sweep->slot, sweep->slot_end);
    }
    summary_forget_changes(sweep->summary);
    sweep->scan_id = 0;
    set_next(sweep, sweep->env->now.ns + (uint64_t)SWEEP_FAILED_MS * 1000000);
}

/* Return the pause before the next scan, which is short while expiry is overdue. */
static uint64_t pause_ns(const struct sweep *sweep)
{
    bool late = sweep->vnodes->range_tombstones_count == 0 &&
                sweep->schedule->earliest_ms <= wall_clock_ms(sweep->env) - SWEEP_IDLE_MS;

    ASSERT(sweep->scan_id == 0);
    return (late ? SWEEP_LATE_MS + sweep->retries / DELETES_PER_MS : SWEEP_PERIOD_MS) * 1000000ULL;
}

/* Set the key at which the scan continues after `last`. */
static void continue_after(struct sweep *sweep, struct bytes last)
{
    ASSERT(sweep->from_key.size == 0);
    if (!sweep->counting && key_is_page(last) &&
        !sweep_schedule_wants_pages(sweep->schedule, key_slot(last))) {
        buf_put_bytes(&sweep->from_key,
                      key_at_database(&sweep->env->step, key_slot(last), KEY_DATABASE_PAGES + 1));
    } else { /* Appending a zero byte gives the next possible key. */
        buf_put_bytes(&sweep->from_key, last);
        buf_put_u8(&sweep->from_key, 0);
    }
}

static void check_indexed(struct sweep *sweep)
{
    if (sweep->indexing == 0 && summary_is_complete(sweep->summary)) {
        intent_index_set_complete(sweep->intents);
    }
}

static void sweep_on_scan(void *context, uint64_t id, enum err err,
                          const struct quorum_scanned *entries, size_t entries_count, bool more)
{
    struct sweep *sweep = context;

    if (id != sweep->scan_id) {
        return;
    }
    if (err != OK) {
        scan_failed(sweep, err);
        return;
    }
    ASSERT(sweep->slot < sweep->slot_end);
    for (size_t i = 0; i < entries_count; i++) {
        sweep_entry(sweep, &entries[i]);
    }
    struct bytes covered = {NULL, 0}; /* Empty: the whole range. */
    buf_clear(&sweep->from_key);
    uint32_t next = sweep->slot_end;
    if (more && entries_count > 0) {
        const struct bytes last = entries[entries_count - 1].key;
        continue_after(sweep, last);
        next = key_slot(last);
        covered = last;
    }
    if (sweep->counting) {
        summary_advance(sweep->summary, covered);
        if (next == SLOTS_COUNT) {
            blob_on_all_found(sweep->blobs);
            vnodes_notify_counted(sweep->vnodes);
            check_indexed(sweep);
        }
    } else {
        summary_on_swept(sweep->summary, sweep->slot, next);
        /* Continuing at slot_end would starve the slots that the scan did not reach. */
        sweep->cursor = next;
    }
    uint64_t gap = (uint64_t)GAP_ENTRIES * (next - sweep->slot) / (entries_count + 1);
    sweep->gap = (uint32_t)MIN(gap, (uint64_t)GAP_MAX);
    bool again = !sweep->counting && sweep->from_key.size > 0;
    sweep->scan_id = 0;
    if (again) { /* Finish a large slot immediately, and reschedule the slots after it. */
        for (uint32_t slot = next + 1; slot < sweep->slot_end; slot++) {
            sweep_schedule_slot(sweep->schedule, slot, wall_clock_ms(sweep->env));
        }
        scan_start(sweep, next, next + 1, false);
        return;
    }
    set_next(sweep, sweep->env->now.ns + pause_ns(sweep));
}

/* Return the keys per expiry scan while clients are active. The limit grows while the sweep falls
 * behind. */
static uint32_t keys_due_when_busy(const struct sweep *sweep)
{
    uint64_t doublings = (sweep->env->now.ns - sweep->idle_ns) / (DOUBLE_MS * 1000000ULL);

    ASSERT(sweep->idle_ns <= sweep->env->now.ns);
    return (uint32_t)KEYS_DUE_BUSY << MIN(doublings, (uint64_t)DOUBLE_MAX);
}

/* Return how many keys one scan may read. Each of them may need a write. */
static uint32_t scan_keys_max(const struct sweep *sweep, bool counting)
{
    const struct env *env = sweep->env;
    bool busy = env->now.ns - env->last_request_ns < (uint64_t)BUSY_MS * 1000000;

    if (sweep->vnodes->range_tombstones_count == 0) {
        uint32_t due = keys_due_when_busy(sweep);
        return counting ? KEYS_MAX : busy ? due : MAX(due, (uint32_t)KEYS_DUE);
    }
    /* Freeing a full disk is urgent. */
    return busy && disk_space_here(env, false) ? KEYS_FLUSH_BUSY : KEYS_MAX;
}

/* -- Scanning. */

static void scan_start(struct sweep *sweep, uint32_t slot, uint32_t slot_end, bool counting)
{
    struct env *env = sweep->env;
    struct bytes from = buf_bytes(&sweep->from_key);
    struct bytes to = {NULL, 0};

    ASSERT(sweep->scan_id == 0);
    ASSERT(slot < slot_end);
    if (from.size == 0) {
        from = key_at_slot(&env->step, slot);
    }
    if (slot_end < SLOTS_COUNT) {
        to = key_at_slot(&env->step, slot_end);
    }
    if (!counting && sweep->from_key.size == 0) {
        sweep_schedule_begin(sweep->schedule, slot, slot_end);
    }
    sweep->slot = slot;
    sweep->slot_end = slot_end;
    sweep->counting = counting;
    sweep->scan_id = ++sweep->scan_next;
    set_next(sweep, UINT64_MAX);
    sweep->retries = 0;
    uint32_t keys_max = scan_keys_max(sweep, counting);
    range_scan(env, (struct scan_waiter){sweep_on_scan, sweep, sweep->scan_id},
               (struct scan_range){from, to, keys_max, SWEEP_BYTES_MAX});
}

/* Scan the next slots that are due. Return false if none is due. */
static bool scan_next_due(struct sweep *sweep)
{
    uint32_t slot = sweep_schedule_find_due(sweep->schedule, sweep->cursor);
    uint32_t gap = sweep->vnodes->range_tombstones_count > 0 ? GAP_MAX : sweep->gap;

    if (slot == SLOTS_COUNT) {
        return false;
    }
    scan_start(sweep, slot, sweep_schedule_take(sweep->schedule, slot, gap), false);
    return true;
}

static void on_timer(void *context, struct timer *timer)
{
    struct sweep *sweep = context;
    struct env *env = sweep->env;

    (void)timer;
    ASSERT(sweep->scan_id == 0);
    if (wall_clock_ms(env) < sweep->wall_ms) {
        sweep_schedule_on_clock_set_back(sweep->schedule);
    }
    sweep->wall_ms = wall_clock_ms(env);
    if (sweep->summary->first_pass < SLOTS_COUNT) {
        summary_begin_pass(sweep->summary);
        if (sweep->commit->batch_open && !MUTANT(count_open_batch)) {
            /* The scan must see all earlier writes, so wait for the open batch to close. */
            set_next(sweep, env->now.ns + (uint64_t)SWEEP_WRITTEN_MS * 1000000);
            return;
        }
        scan_start(sweep, sweep->summary->first_pass, SLOTS_COUNT, true);
        return;
    }
    /* A range tombstone must not miss the keys of the open batch. */
    if (sweep->vnodes->range_tombstones_count > 0 && sweep->commit->batch_open) {
        set_next(sweep, env->now.ns + (uint64_t)SWEEP_WRITTEN_MS * 1000000);
        return;
    }
    bool due = sweep->schedule->earliest_ms <= wall_clock_ms(env) ||
               sweep->vnodes->range_tombstones_count > 0;
    if (due && scan_next_due(sweep)) {
        return;
    }
    sweep->idle_ns = env->now.ns;
    set_next(sweep, env->now.ns + (uint64_t)SWEEP_IDLE_MS * 1000000);
}

void sweep_serve(struct sweep *sweep)
{
    sweep->idle_ns = sweep->env->now.ns;
    intent_index_serve(sweep->intents);
}

static void on_load(void *context, const struct load_waiter *waiter, struct bytes key, enum err err)
{
    struct sweep *sweep = context;
    struct object object;
    uint64_t sequence;

    if (err == OK && store_peek(sweep->store, key, &object, &sequence)) {
        clean_key(sweep, key, &object);
    } else {
        sweep_retry_key(sweep, key);
    }
    if (waiter->id != 0) {
        ASSERT(sweep->indexing > 0);
        sweep->indexing--;
        check_indexed(sweep);
    }
}

/* `is_indexing` means that the intent index is not complete without this record. */
static void load_key(struct sweep *sweep, struct bytes key, bool is_indexing)
{
    const struct load_waiter waiter = {.on_load = on_load, .context = sweep, .id = is_indexing};
    struct object object;
    uint64_t sequence;

    if (store_load(sweep->store, key, waiter, &object, &sequence) == LOAD_READY) {
        clean_key(sweep, key, &object);
    } else {
        sweep->indexing += is_indexing;
    }
}

void sweep_key(struct sweep *sweep, struct bytes key)
{
    load_key(sweep, key, false /* is_indexing */);
}
