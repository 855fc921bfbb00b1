/* quorum/gc/sweep.c - expires values and collects tombstones. */
#include "quorum/gc/sweep.h"

#include "base/mutant.h"
#include "base/time_units.h"
#include "quorum/coordinator/coordinator.h"
#include "quorum/env/env.h"
#include "quorum/env/hlc.h"
#include "quorum/env/placement.h"
#include "quorum/record/convergent.h"
#include "quorum/record/sibling.h"
#include "quorum/vnode/handoff_state.h"
#include "quorum/vnode/health.h"
#include "quorum/vnode/layer.h"
#include "quorum/vnode/orphan_set.h"
#include "quorum/vnode/range_tombstone.h"
#include "quorum/vnode/settling.h"
#include "quorum/vnode/store.h"
#include "quorum/vnode/summary.h"
#include "quorum/vnode/sweep_schedule.h"
#include "quorum/vnode/vnodes.h"

enum {
    SWEEP_PERIOD_MS = 10,   /* The pause between scans while there is work. */
    SWEEP_LATE_MS = 1,      /* The pause after each KEYS_SHARE keys while work is left over. */
    SWEEP_FAILED_MS = 1000, /* The pause after a failed scan. */
    SWEEP_IDLE_MS = 250,    /* The polling interval while nothing is due. */
};

enum {
    KEYS_SHARE =
        256, /* The keys of a batch beyond its credit. Each may cause a read and a write. */
    KEYS_SHARE_BESIDE_CLIENTS = 64, /* A client may have to wait for a whole batch. */
    CREDIT_MAX = 2048,              /* Of each lane. */
    KEYS_FEW = 32, /* The loads of sweep_key, and the least credit that is worth a batch. */
    BUSY_MS = 200, /* Clients count as active for this long after a request. */
};

enum {
    DELETE_TIMEOUT_MS = 5000,
    DELETES_WINDOW = 256, /* While more quorum deletes are in flight, ... */
    DELETES_PER_MS = 2,   /* ... those beyond the credit begin at this rate. */
    DELETES_DIVISOR = 8,  /* The deletes take at most this part of requests-max. */
};

static void on_timer(void *context, struct timer *timer);
static void on_entry(void *context, const struct due_entry *entry);
static void on_batch_end(void *context, enum err err);

static void on_scrubbed(void *context, struct bytes key, const struct object *object)
{
    struct sweep *sweep = context;

    sweep_schedule_restore(sweep->schedule, key, object);
}

static void set_next(struct sweep *sweep, uint64_t at_ns)
{
    timer_set(sweep->env->background, &sweep->timer, at_ns);
}

/* End a wait for the commands in flight. */
static void wake(struct sweep *sweep)
{
    if (!sweep->reader.busy) {
        timer_set_by(sweep->env->background, &sweep->timer,
                     MAX(sweep->env->now.ns + SWEEP_LATE_MS * NS_PER_MS, sweep->resume_ns));
    }
}

static void on_fields_room(void *context, uint64_t token, const void *result)
{
    (void)token, (void)result;
    wake(context);
}

void sweep_init(struct sweep *sweep, struct vnode_layer *layer, struct coordinator *coordinator,
                struct field_hooks fields)
{
    *sweep = (struct sweep){
        .env = layer->env,
        .vnodes = &layer->vnodes,
        .schedule = &layer->schedule,
        .summary = &layer->summary,
        .orphans = &layer->orphans,
        .health = &layer->health,
        .store = &layer->store,
        .locks = &layer->locks,
        .coordinator = coordinator,
        .fields = fields,
        .timer = {.fire = on_timer, .context = sweep, .rank = TIMER_RANK_SWEEP},
        .reader = {.index = &layer->due,
                   .on_entry = on_entry,
                   .on_end = on_batch_end,
                   .context = sweep},
    };
    vnodes_observe(sweep->vnodes,
                   (struct vnode_observer){.context = sweep, .on_scrubbed = on_scrubbed});
    set_next(sweep, 0);
}

struct callback sweep_room_callback(struct sweep *sweep)
{
    return (struct callback){on_fields_room, sweep, 0};
}

/* -- One record. */

static bool has_value(const struct object *object)
{
    for (uint32_t i = 0; i < object->versions_count; i++) {
        if (object->versions[i].kind != VERSION_TOMBSTONE) {
            return true;
        }
    }
    return false;
}

static void on_deleted(void *context, uint64_t token, const void *result)
{
    struct sweep *sweep = context;

    (void)token, (void)result;
    ASSERT(sweep->deletes > 0);
    if (--sweep->deletes == DELETES_WINDOW) {
        wake(sweep);
    }
}

/* Start a quorum delete, unless too many are in flight. The caller has scheduled another attempt,
 * in case this one is left out or fails. */
static void start_delete(struct sweep *sweep, const struct op *op)
{
    if (sweep->deletes <= sweep->env->config->requests_max / DELETES_DIVISOR) {
        sweep->deletes++;
        sweep->batch.deletes++;
        coordinator_start(sweep->coordinator, op, (struct callback){on_deleted, sweep, 0});
    }
}

/* Start a quorum delete if this is the first ready replica. Every replica schedules another visit
 * first, which repeats the attempt if it has failed, was interrupted by a crash, or has become the
 * task of another replica. */
static void start_at_first_replica(struct sweep *sweep, uint16_t partition, const struct op *op)
{
    unsigned first = 0;
    unsigned self = (unsigned)replica_index(sweep->env, partition, sweep->env->options.self);

    while (first < self && !replica_is_ready(sweep->vnodes, partition, first)) {
        first++;
    }
    sweep_schedule_retry_key(sweep->schedule, op->key);
    if (first == self) {
        start_delete(sweep, op);
    }
}

/* Delete the counters of an expired value with a quorum write.
 *
 * The deletion of an expired counter queries all replicas (rule 5 of model/region_model.py),
 * because another region may have extended the TTL with a regional write. While that cannot
 * succeed, the key waits in the backlog. */
static void delete_expired(struct sweep *sweep, uint16_t partition, struct bytes key)
{
    struct op op = {.kind = OP_DELETE_EXPIRED, .timeout_ms = DELETE_TIMEOUT_MS, .key = key};

    ASSERT(sweep->env->replicas[partition].self >= 0);
    if (replica_list_spans_regions(&sweep->env->replicas[partition]) &&
        !MUTANT(region_expiry_by_quorum)) {
        if (!vnode_has_all_replicas(sweep->vnodes, partition)) {
            sweep_schedule_backlog(sweep->schedule, key);
            return;
        }
        op.r = ROUND_ALL_REPLICAS;
    }
    start_at_first_replica(sweep, partition, &op);
}

/* Start a delete that queries all replicas, if `is_responsible`. The key waits in the backlog while
 * a replica is away. */
static void delete_with_all(struct sweep *sweep, struct bytes key, bool compacts,
                            bool is_responsible)
{
    const struct op op = {.kind = OP_DELETE_EXPIRED,
                          .compacts = compacts,
                          .r = MUTANT(convergent_compact_early) ? 0 : ROUND_ALL_REPLICAS,
                          .timeout_ms = DELETE_TIMEOUT_MS,
                          .key = key};

    if (!vnode_has_all_replicas(sweep->vnodes, partition_of_key(sweep->env, key)) &&
        !MUTANT(convergent_compact_early)) {
        sweep_schedule_backlog(sweep->schedule, key);
        return;
    }
    sweep_schedule_retry_key(sweep->schedule, key);
    if (is_responsible) {
        start_delete(sweep, &op);
    }
}

/* Delete the siblings that have expired by `limit_ms`. While that cannot succeed, announce their
 * expiry to the change stream. */
static void end_siblings(struct sweep *sweep, struct bytes key, const struct object *object,
                         int64_t limit_ms)
{
    const struct op op = {
        .kind = OP_DELETE_EXPIRED, .announces = true, .timeout_ms = DELETE_TIMEOUT_MS, .key = key};
    uint16_t partition = partition_of_key(sweep->env, key);

    if (!vnode_has_all_replicas(sweep->vnodes, partition) &&
        sibling_unannounced_ms(object, limit_ms) != 0) {
        start_at_first_replica(sweep, partition, &op);
    } else {
        delete_with_all(sweep, key, false /* compacts */,
                        sweep->env->replicas[partition].self == 0);
    }
}

/* Return true if a transaction may yet write the key below one of its tombstones, because the
 * tombstone is recent or the key is locked. If the tombstone were collected, that write would bring
 * the deleted key back. These are the conditions for collecting a dead version (rules 10 and 24 of
 * model/txn_model.py). */
static bool must_outrank_writes(const struct sweep *sweep, struct bytes key,
                                const struct object *object)
{
    for (uint32_t i = 0; i < object->versions_count; i++) {
        const struct version *version = &object->versions[i];
        if (version_deletes(version) &&
            version->timestamp >= settling_collectable(sweep->env->hlc)) {
            return true;
        }
    }
    return locks_have(sweep->locks, key, LOCKS_ALL) && !MUTANT(txn_no_pin);
}

static void notify_collected(struct sweep *sweep, struct bytes key, const struct object *before,
                             const struct object *after)
{
    for (uint32_t i = 0; i < before->versions_count; i++) {
        if (object_find(after, before->versions[i].dot) == NULL) {
            vnodes_notify_collected(sweep->vnodes, key, &before->versions[i],
                                    sweep->env->now.wall_ms);
        }
    }
}

/* Expire a key's versions, and collect the tombstones that no replica needs. The record is in the
 * cache.
 *
 * For example, n1 and n2 hold the tombstone of k, but n3 was down during the DEL and still holds
 * the value. Without the tombstone, nothing would tell n3 to drop that value. n1 therefore changes
 * nothing, and schedules another visit. Once all replicas have reported the tombstone's dot, a
 * visit collects the tombstone and saves the empty record. */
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
    /* This node has left the partition, and may become a replica again before it deletes the
     * record. The backlog keeps the visit for that case. */
    if (self < 0) {
        if (!object_is_empty(before)) {
            sweep_schedule_backlog(sweep->schedule, key);
        }
        return;
    }
    if (object_is_empty(before) && store_restore_range_tombstone(sweep->store, key)) {
        return;
    }
    range_tombstone_apply(sweep->vnodes, key, &object, false);
    int64_t limit_ms = object_expired_ms(env, &object);
    bool awaits_all = object_awaits_all_replicas(env, &object, limit_ms);
    bool may_expire = !awaits_all || MUTANT(sibling_expires_alone);
    unsigned expired = may_expire ? object_expire(&object, limit_ms, &env->step) : 0;
    /* Advance the HLC past the expiry, so that a scrub does not take it for corruption after the
     * wall clock is set back (scrub/compare.c). */
    hlc_observe(env,
                expired > 0 ? (uint64_t)(limit_ms + env->config->max_clock_drift_ms) << 16 : 0);
    bool collected = false, is_stranded = false;
    bool waits = must_outrank_writes(sweep, key, &object);
    /* A range tombstone stays until the flush sweep has rewritten the records that it hides, which
     * would otherwise reappear. */
    bool needed =
        waits || (key_is_range_tombstone(key) && !sweep_schedule_is_swept(sweep->schedule, index));
    if (!needed && !handoff_keeps_tombstones(sweep->vnodes, index) &&
        vnode_may_collect_tombstones(partition, replicas_count, (unsigned)self)) {
        const struct object held = object_clone(&object, &env->step);
        collected = vnode_collect_tombstones(partition, &object, replicas_count, (unsigned)self);
        notify_collected(sweep, key, &held, &object);
        /* A tombstone whose dot is in no dot set would stay forever, unless it is resolved as an
         * orphan. */
        orphan_set_note(sweep->orphans, key, &object, NULL);
        is_stranded = range_tombstone_find_stranded(sweep->vnodes, key, &object) != NULL;
    }
    uint32_t versions = object.versions_count;
    vnode_prune_residual(partition, &object);
    env->stats.versions_expired += expired;
    env->stats.tombstones_collected += collected;
    bool compacts = convergent_needs_compaction(&object, limit_ms, &env->step);
    if (expired > 0 || collected || object.residual_count != residual ||
        object.versions_count != versions || store_is_stale(sweep->store, key)) {
        store_save(sweep->store, key, &object, before);
    } else {
        sweep_schedule_tombstone(sweep->schedule, key, &object, waits /* fresh */);
    }
    bool gone = expired > 0 && !has_value(&object) && !key_is_internal(key);
    if (awaits_all) {
        end_siblings(sweep, key, &object, limit_ms);
    } else if (object_has_hidden(&object, limit_ms)) {
        delete_expired(sweep, index, key);
    } else if (compacts) {
        delete_with_all(sweep, key, true /* compacts */, self == 0);
    } else if (is_stranded) {
        /* The tombstone of a lost flush may be only here, so this replica must replace it. */
        delete_with_all(sweep, key, false /* compacts */, true /* is_responsible */);
    }
    if (gone) { /* This comes last, because the callback may start commands on this key. */
        env->options.io.removed(env->options.io.context, key, PURGE_EXPIRED_KEY);
    }
}

bool sweep_cached_key(struct sweep *sweep, struct bytes key)
{
    struct object object;
    uint64_t sequence;

    if (!store_peek_for(sweep->store, key, LOAD_TO_CHANGE, &object, &sequence)) {
        return false;
    }
    clean_key(sweep, key, &object);
    return true;
}

/* Try a record again that could not be loaded. A quarantined record needs no visit: the write that
 * replaces it schedules its own. */
static void retry_load(struct sweep *sweep, struct bytes key)
{
    if (!store_is_unreadable(sweep->store, key)) {
        sweep_schedule_retry_key(sweep->schedule, key);
    }
}

/* -- The due index. */

/* Visit the record of an entry with this time. The record should be in the cache. */
static void visit(struct sweep *sweep, int64_t time, struct bytes key)
{
    struct object object;
    uint64_t sequence;

    due_reader_take(&sweep->reader, time, key);
    if (!store_peek_for(sweep->store, key, LOAD_TO_CHANGE, &object, &sequence)) {
        retry_load(sweep, key);
        return;
    }
    if (sweep->reader.queue == DUE_FIELDS) {
        int64_t expired_ms = object_fields_expired_ms(sweep->env, &object);
        if (object_fields_due_ms(&object) <= expired_ms) {
            sweep->fields.visit(sweep->fields.expiry, key, expired_ms);
            return;
        }
    }
    /* The entry in the due index is gone, and the tombstone may next be queued only in memory. The
     * journal keeps it known across a restart. */
    if (journal_kind_of(&object) == JOURNAL_TOMBSTONE) {
        journal_add_key(&sweep->vnodes->journal, JOURNAL_TOMBSTONE, key);
    }
    /* A start puts the keys that had orphans into this queue, because the set of orphans is only in
     * memory. A running transfer would not find them: it skips the slots that are equal on its
     * sender. */
    if (sweep->reader.queue == DUE_RETRY) {
        orphan_set_note(sweep->orphans, key, &object, &(struct dotset){0});
    }
    /* If the clock was set back, the value has not expired yet, and needs a new entry. */
    sweep_schedule_expiry(sweep->schedule, key, &object);
    clean_key(sweep, key, &object);
}

/* Visit a record. Credit lets the sweep keep up with the entries that writes add. Those that the
 * visit adds earn none, or the sweep's own retries would raise its rate. */
static void visit_and_count(struct sweep *sweep, int64_t time, struct bytes key)
{
    uint64_t added_count = due_index_added_count(sweep->reader.index);

    visit(sweep, time, key);
    sweep->added_count += due_index_added_count(sweep->reader.index) - added_count;
}

static void on_entry_loaded(void *context, const struct load_waiter *waiter, struct bytes key,
                            enum err err)
{
    (void)err; /* A record that cannot be read is not in the cache. */
    visit_and_count(context, (int64_t)waiter->id, key);
}

static void on_entry(void *context, const struct due_entry *entry)
{
    struct sweep *sweep = context;
    const struct load_waiter waiter = {.on_load = on_entry_loaded,
                                       .context = sweep,
                                       .id = (uint64_t)entry->time,
                                       .need = LOAD_TO_CHANGE};
    struct object object;
    uint64_t sequence;

    sweep->batch.visits++;
    if (store_load(sweep->store, entry->key, waiter, &object, &sequence) == LOAD_READY) {
        visit_and_count(sweep, entry->time, entry->key);
    } else {
        sweep->batch.loads++;
    }
}

/* -- Pacing. */

/* Return true if the throttle paces the visits of a lane that no write has paid for. That includes
 * expiry while the store is about to refuse the writes of clients. */
static bool is_throttled(const struct sweep *sweep, enum sweep_lane lane)
{
    return lane == SWEEP_BACKLOGS || sweep->env->write_stall != WRITE_STALL_NONE;
}

/* Return the part of a count of the current batch that exceeds the credit. */
static uint32_t unpaid(const struct sweep *sweep, uint32_t count)
{
    return count - MIN(count, sweep->credit[sweep->batch.lane]);
}

/* The reads of clients wait behind those of a batch. If there are clients, they then have the
 * disk to themselves for as long as the batch has had it. */
static uint64_t pause_after_batch_ns(struct sweep *sweep)
{
    const struct sweep_batch *batch = &sweep->batch;
    uint64_t took_ns = MIN(sweep->env->now.ns - batch->began_ns, SWEEP_IDLE_MS * NS_PER_MS);
    uint32_t loads = unpaid(sweep, batch->loads);

    if (sweep->reader.more && loads > 0 && !is_throttled(sweep, batch->lane) &&
        throttle_delays_clients(sweep->env)) {
        return MAX(took_ns * loads / batch->visits, SWEEP_LATE_MS * NS_PER_MS);
    }
    /* Small batches let the requests of clients pass between them. They share one pause, or the
     * pauses would take most of the time of a mass expiry. */
    if (sweep->reader.more && !is_throttled(sweep, batch->lane) &&
        sweep->unpaused_visits < KEYS_SHARE) {
        return 1;
    }
    /* Each partition has its own backlog, whose last batch is often tiny. A full pause after each
     * would leave the sweep mostly idle. */
    bool hurries = sweep->reader.more || batch->lane == SWEEP_BACKLOGS ||
                   sweep_schedule_lag_ms(sweep->schedule) >= SWEEP_IDLE_MS;
    return (hurries ? SWEEP_LATE_MS : SWEEP_PERIOD_MS) * NS_PER_MS;
}

static void on_batch_end(void *context, enum err err)
{
    struct sweep *sweep = context;
    const struct sweep_batch *batch = &sweep->batch;
    uint64_t now_ns = sweep->env->now.ns;
    uint32_t deletes = sweep->deletes > DELETES_WINDOW ? unpaid(sweep, batch->deletes) : 0;

    sweep->unpaused_visits += batch->visits;
    uint64_t pause_ns = pause_after_batch_ns(sweep);
    if (pause_ns >= SWEEP_LATE_MS * NS_PER_MS) {
        sweep->unpaused_visits = 0;
    }
    sweep->resume_ns = now_ns + pause_ns;
    if (is_throttled(sweep, batch->lane) && unpaid(sweep, batch->visits) > 0) {
        throttle_charge(sweep->env, batch->began_ns);
        throttle_end(&sweep->stream, unpaid(sweep, batch->visits) * THROTTLE_LOOKUP_UNITS);
        throttle_begin(sweep->env, &sweep->stream);
    }
    sweep->credit[batch->lane] -= MIN(sweep->credit[batch->lane], batch->visits);
    if (err != OK) {
        if (!sweep->health->file_corrupt) {
            env_log(sweep->env, LOG_ERROR, "the due index cannot be read: %s", err_text(err));
        }
        vnodes_notify_scan_failed(sweep->vnodes, err);
        sweep->resume_ns = now_ns + SWEEP_FAILED_MS * NS_PER_MS;
    }
    set_next(sweep, MAX(sweep->resume_ns, now_ns + deletes / DELETES_PER_MS * NS_PER_MS));
}

/* Return true if clients are active, so that batches should be small. */
static bool has_clients(const struct sweep *sweep)
{
    return sweep->env->now.ns - sweep->env->last_request_ns < BUSY_MS * NS_PER_MS;
}

/* Give every lane credit for the entries that writes have added. One entry can lead to a visit in
 * each lane: an expired counter is retried, and leaves a tombstone. */
static void earn_credit(struct sweep *sweep)
{
    uint64_t added_count = due_index_added_count(sweep->reader.index);

    for (unsigned i = 0; i < SWEEP_LANES; i++) {
        uint64_t credit = sweep->credit[i] + added_count - sweep->added_count;
        sweep->credit[i] = (uint32_t)MIN(credit, (uint64_t)CREDIT_MAX);
    }
    sweep->added_count = added_count;
}

/* Return the keys that a batch of `lane` may have now. If that is 0, the timer or `wake` ends the
 * wait. */
static uint32_t allowed_keys(struct sweep *sweep, enum sweep_lane lane)
{
    struct env *env = sweep->env;
    uint32_t share = has_clients(sweep) ? KEYS_SHARE_BESIDE_CLIENTS : KEYS_SHARE;
    uint32_t credit = sweep->credit[lane], keys = credit + share;
    uint64_t retry_ns;

    if (is_throttled(sweep, lane) && throttle_permits(env, &sweep->stream, &retry_ns)) {
        keys = credit + throttle_step_lookups(env, KEYS_SHARE);
    } else if (is_throttled(sweep, lane)) {
        keys = credit >= KEYS_FEW ? credit : 0;
        timer_set_by(env->background, &sweep->timer, retry_ns);
    }
    return lane == SWEEP_FIELDS ? MIN(keys, sweep->fields.room(sweep->fields.expiry, credit))
                                : keys;
}

/* Start a batch and return true, if `queue` may have an entry up to the time `until` and its lane
 * need not wait. */
static bool read_queue(struct sweep *sweep, enum sweep_lane lane, uint16_t queue, int64_t until)
{
    if (due_index_cursor(sweep->reader.index, queue) > until) {
        sweep->credit[lane] = 0; /* The lane is not behind, so its batches can be small. */
        return false;
    }
    uint32_t keys = allowed_keys(sweep, lane);
    if (keys == 0) {
        return false;
    }
    timer_cancel(sweep->env->background, &sweep->timer);
    sweep->batch = (struct sweep_batch){.lane = lane, .began_ns = sweep->env->now.ns};
    due_reader_start(&sweep->reader, queue, until, keys);
    return true;
}

static bool read_expiries(struct sweep *sweep)
{
    return read_queue(sweep, SWEEP_EXPIRIES, DUE_EXPIRY,
                      sweep_schedule_expired_ms(sweep->schedule));
}

static bool read_fields(struct sweep *sweep)
{
    return read_queue(sweep, SWEEP_FIELDS, DUE_FIELDS, sweep_schedule_expired_ms(sweep->schedule));
}

static bool read_retries(struct sweep *sweep)
{
    return read_queue(sweep, SWEEP_RETRIES, DUE_RETRY,
                      sweep_schedule_retry_now_ms(sweep->schedule));
}

static bool read_backlogs(struct sweep *sweep)
{
    uint32_t count = sweep->env->options.partitions_count;
    int64_t until;

    for (uint32_t i = 1; i <= count; i++) {
        uint16_t partition = (uint16_t)((sweep->partition + i) % count);
        if (sweep_schedule_backlog_is_due(sweep->schedule, partition, &until)) {
            bool started = read_queue(sweep, SWEEP_BACKLOGS, DUE_TOMBSTONES + partition, until);
            if (started) {
                sweep->partition = partition;
            }
            return started;
        }
    }
    return false;
}

static void on_timer(void *context, struct timer *timer)
{
    static bool (*const READERS[SWEEP_LANES])(struct sweep *) = {read_expiries, read_fields,
                                                                 read_retries, read_backlogs};
    struct sweep *sweep = context;

    earn_credit(sweep);
    for (unsigned i = 0; i < SWEEP_LANES; i++) {
        if (READERS[sweep->turn++ % SWEEP_LANES](sweep)) {
            return;
        }
    }
    timer_set_by(sweep->env->background, timer, sweep->env->now.ns + SWEEP_IDLE_MS * NS_PER_MS);
}

static void on_load(void *context, const struct load_waiter *waiter, struct bytes key, enum err err)
{
    struct sweep *sweep = context;

    (void)waiter;
    sweep->loads--;
    if (err != OK || !sweep_cached_key(sweep, key)) {
        retry_load(sweep, key);
    }
}

void sweep_key(struct sweep *sweep, struct bytes key)
{
    const struct load_waiter waiter = {
        .on_load = on_load, .context = sweep, .need = LOAD_TO_CHANGE};

    if (sweep_cached_key(sweep, key)) {
        return;
    }
    /* Further loads would delay the reads of clients, so the key waits in the backlog. */
    if (sweep->loads >= KEYS_FEW) {
        sweep_schedule_backlog(sweep->schedule, key);
        sweep->added_count++;
    } else if (store_start_load(sweep->store, key, &waiter)) {
        sweep->loads++;
    }
}
