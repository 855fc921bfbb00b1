/* quorum/gc/flush_sweep.c - rewrites the records that FLUSHDB or FLUSHALL has deleted. */
#include "quorum/gc/flush_sweep.h"

#include "base/mutant.h"
#include "base/time_units.h"
#include "quorum/env/backpressure.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/env/range_scan.h"
#include "quorum/gc/sweep.h"
#include "quorum/vnode/health.h"
#include "quorum/vnode/range_tombstone.h"
#include "quorum/vnode/store.h"
#include "quorum/vnode/summary.h"
#include "quorum/vnode/sweep_schedule.h"
#include "quorum/vnode/vnodes.h"
#include "ring/slot.h"

enum {
    /* A scan reads at most this many keys, and as many kilobytes. Each key may need a write. */
    SCAN_UNITS_MAX = 1000,
    KEYS_FIRST = 16, /* The keys of the first scan. */
    IDLE_MS = 250,   /* The polling interval while nothing is due. */
};

static void advance(struct flush_sweep *flush);

static void on_timer(void *context, struct timer *timer)
{
    (void)timer;
    advance(context);
}

void flush_sweep_init(struct flush_sweep *flush, struct sweep *sweep)
{
    *flush = (struct flush_sweep){
        .env = sweep->env,
        .sweep = sweep,
        .timer = {.fire = on_timer, .context = flush, .rank = TIMER_RANK_SWEEP},
        .scan_max = KEYS_FIRST,
    };
    buf_init(&flush->from_key, SIZE_MAX);
    timer_set(flush->env->background, &flush->timer, 0);
}

void flush_sweep_release(struct flush_sweep *flush)
{
    buf_release(&flush->from_key);
}

/* Return true if the sweep has no share, because it frees a full disk or an undo waits for it. */
static bool is_urgent(const struct flush_sweep *flush)
{
    return !disk_space_here(flush->env, false /* deletes */) ||
           undo_is_running(&flush->sweep->store->undo);
}

/* -- Records. */

/* Keep the range tombstones of the partition, and repeat its pass later. */
static void repeat_pass(struct flush_sweep *flush)
{
    sweep_schedule_unswept(flush->sweep->schedule, flush->partition);
}

/* Rewrite the record of `key`, which should be in the cache. */
static void rewrite(struct flush_sweep *flush, struct bytes key)
{
    if (flush->env->replicas[flush->partition].self < 0 || !sweep_cached_key(flush->sweep, key)) {
        repeat_pass(flush);
    }
}

static void count_down(struct flush_sweep *flush)
{
    ASSERT(flush->pending > 0);
    if (--flush->pending == 0) {
        if (!is_urgent(flush)) {
            throttle_charge(flush->env, flush->began_ns);
        }
        advance(flush);
    }
}

static void on_load(void *context, const struct load_waiter *waiter, struct bytes key, enum err err)
{
    (void)waiter, (void)err; /* A record that cannot be read is not in the cache. */
    rewrite(context, key);
    count_down(context);
}

/* Handle a corrupt record. Its cached copy is still valid (vnode/quarantine.c), so a range
 * tombstone must be applied to that copy before the tombstone is dropped. Otherwise the key would
 * reappear. */
static void on_corrupt(struct flush_sweep *flush, struct bytes key)
{
    struct sweep *sweep = flush->sweep;
    struct object object;
    uint64_t sequence, deleted_at;

    flush->env->stats.corrupt_records++;
    if (store_restore_range_tombstone(sweep->store, key) ||
        (!range_tombstone_covers(sweep->vnodes, key, &deleted_at) &&
         !key_is_range_tombstone(key))) {
        return;
    }
    bool cached = store_peek(sweep->store, key, &object, &sequence);
    if (!cached) {
        health_on_unreadable(sweep->health, key);
    }
    if (MUTANT(flush_skips_corrupt)) {
        return;
    }
    if (deleted_at > 0 && sweep->summary->written[key_slot(key)] <= deleted_at &&
        store_is_unrecoverable(sweep->store, key)) {
        /* No replica can supply the record, but its slot has had no write since the flush. The
         * flush has therefore deleted whatever it held. */
        store_discard(sweep->store, key);
    } else {
        rewrite(flush, key);
    }
}

static void read_entry(struct flush_sweep *flush, const struct quorum_scanned *entry)
{
    struct arena *step = &flush->env->step;
    struct object stored;
    uint64_t sequence;

    if (entry->key.size <= KEY_PREFIX_SIZE ||
        object_decode(entry->value, entry->key, step, &stored) != OK) {
        on_corrupt(flush, entry->key);
        return;
    }
    struct object visible = object_clone(&stored, step);
    range_tombstone_apply(flush->sweep->vnodes, entry->key, &visible, false);
    if (object_same(&stored, &visible)) {
        return;
    }
    const struct load_waiter waiter = {.on_load = on_load, .context = flush};
    if (store_load(flush->sweep->store, entry->key, waiter, &visible, &sequence) == LOAD_READY) {
        rewrite(flush, entry->key);
    } else {
        flush->pending++;
    }
}

/* -- The pass. */

static bool is_flushed(const struct flush_sweep *flush, unsigned database)
{
    return database <= KEY_DATABASE_ALL && (flush->databases >> database & 1) != 0;
}

/* Continue at the first flushed database from `database` of `slot` on, if the partition has one. */
static void seek(struct flush_sweep *flush, uint32_t slot, unsigned database)
{
    uint32_t first, end;

    partition_slots(flush->env, flush->partition, &first, &end);
    buf_clear(&flush->from_key);
    for (; slot < end && flush->databases != 0; slot++, database = 0) {
        for (; database <= KEY_DATABASE_ALL; database++) {
            if (is_flushed(flush, database)) {
                buf_put_bytes(&flush->from_key, key_at_database(&flush->env->step, (uint16_t)slot,
                                                                (uint8_t)database));
                return;
            }
        }
    }
}

static void continue_after(struct flush_sweep *flush, struct bytes last)
{
    if (key_has_slot(last) && !is_flushed(flush, key_database(last))) {
        seek(flush, key_slot(last), key_database(last));
    } else { /* Appending a zero byte gives the next possible key. */
        buf_put_bytes(&flush->from_key, last);
        buf_put_u8(&flush->from_key, 0);
    }
}

static void on_scan(void *context, uint64_t id, enum err err, const struct quorum_scanned *entries,
                    size_t count, bool more)
{
    struct flush_sweep *flush = context;
    uint32_t flushed = 0;
    size_t bytes = 0;

    (void)id;
    buf_clear(&flush->from_key);
    if (err != OK) {
        if (!flush->sweep->health->file_corrupt) {
            env_log(flush->env, LOG_ERROR, "the flushed keys of partition %u cannot be read: %s",
                    flush->partition, err_text(err));
        }
        repeat_pass(flush);
        count_down(flush);
        return;
    }
    for (size_t i = 0; i < count; i++) {
        bytes += entries[i].value.size;
        if (key_has_slot(entries[i].key) && is_flushed(flush, key_database(entries[i].key))) {
            flushed++;
            read_entry(flush, &entries[i]);
        }
    }
    if (more && count > 0) {
        continue_after(flush, entries[count - 1].key);
    }
    flush->scan_max = MAX(1 + 2 * flushed, flushed == count ? flush->scan_max : 0);
    throttle_end(&flush->stream, count + bytes / 1024);
    count_down(flush);
}

static void end_pass(struct flush_sweep *flush)
{
    flush->in_pass = false;
    if (sweep_schedule_finish(flush->sweep->schedule, flush->partition)) {
        store_invalidate_cache(flush->sweep->store, flush->partition,
                               flush->databases & ((1U << QUORUM_DATABASES) - 1));
        undo_on_swept(&flush->sweep->store->undo, flush->partition);
        summary_on_swept(flush->sweep->summary, flush->partition);
    }
}

/* Begin the pass of the next partition that is due. Otherwise set the timer and return false. */
static bool begin_pass(struct flush_sweep *flush)
{
    struct sweep *sweep = flush->sweep;
    uint32_t count = flush->env->options.partitions_count;
    bool any = sweep->schedule->unswept_count > 0;

    for (uint32_t i = 1; any && i <= count; i++) {
        uint16_t index = (uint16_t)((flush->partition + i) % count);
        const struct vnode *vnode = &sweep->vnodes->partitions[index];
        if (!sweep_schedule_flush_is_due(sweep->schedule, index)) {
            continue;
        }
        flush->databases = 0;
        for (uint32_t j = 0; j < vnode->range_tombstones_held; j++) {
            uint8_t database = vnode->range_tombstones[j].database;
            flush->databases |= database == KEY_DATABASE_ALL ? UINT32_MAX : 1U << database;
        }
        flush->in_pass = true;
        flush->partition = index;
        sweep_schedule_begin(sweep->schedule, index);
        seek(flush, slot_partition_first(index, count), 0);
        return true;
    }
    timer_set(flush->env->background, &flush->timer, flush->env->now.ns + IDLE_MS * NS_PER_MS);
    return false;
}

/* Start the next scan, or set the timer. */
static void advance(struct flush_sweep *flush)
{
    struct env *env = flush->env;
    uint32_t units = SCAN_UNITS_MAX;
    uint32_t first, end;
    uint64_t retry_ns;

    ASSERT(flush->pending == 0);
    while (flush->from_key.size == 0) {
        if (flush->in_pass) {
            end_pass(flush);
        }
        if (!begin_pass(flush)) {
            return;
        }
    }
    if (!is_urgent(flush)) {
        if (!throttle_permits(env, &flush->stream, &retry_ns)) {
            timer_set(env->background, &flush->timer, retry_ns);
            return;
        }
        throttle_begin(env, &flush->stream);
        units = throttle_step_units(env, units);
    }
    partition_slots(env, flush->partition, &first, &end);
    flush->pending = 1;
    flush->began_ns = env->now.ns;
    range_scan(env, (struct scan_waiter){on_scan, flush, 0},
               (struct scan_range){buf_bytes(&flush->from_key), key_at_slot(&env->step, end),
                                   MIN(flush->scan_max, units), units * 1024});
}
