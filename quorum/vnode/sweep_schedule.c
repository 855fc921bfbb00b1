/* quorum/vnode/sweep_schedule.c - which records the sweep must visit, and when. */
#include "quorum/vnode/sweep_schedule.h"

#include "base/hash.h"
#include "base/mutant.h"
#include "base/time_units.h"
#include "quorum/env/env.h"
#include "quorum/env/hlc.h"
#include "quorum/env/placement.h"
#include "quorum/record/convergent.h"
#include "quorum/record/counter.h"
#include "quorum/record/key.h"
#include "quorum/record/page.h"
#include "quorum/record/sibling.h"
#include "quorum/vnode/due_index.h"
#include "quorum/vnode/group_commit.h"
#include "quorum/vnode/handoff_state.h"
#include "quorum/vnode/settling.h"
#include "quorum/vnode/vnodes.h"

enum {
    TOMBSTONES_NOTED_MAX = 64 * 1024, /* Bytes per vnode; the rest goes to the backlog. */
    TOMBSTONES_NOTED_SUM_MAX = 64 * 1024 * 1024, /* Bytes of all vnodes. */
    RETRY_PERIOD_MS = 5000,
    FIELDS_PERIOD_MS = 100, /* The fields that expire within this time share a visit. */
    UNSWEPT_RETRY_MS = 500,
};

void sweep_schedule_init(struct sweep_schedule *schedule, struct vnodes *vnodes,
                         struct due_index *due)
{
    uint32_t count = vnodes->env->options.partitions_count;

    *schedule = (struct sweep_schedule){.env = vnodes->env, .vnodes = vnodes, .due = due};
    schedule->partitions = mem_alloc_zero(count, sizeof(schedule->partitions[0]));
    for (uint32_t i = 0; i < count; i++) {
        dotset_init(&schedule->partitions[i].closed_after);
    }
}

void sweep_schedule_release(struct sweep_schedule *schedule)
{
    for (uint32_t i = 0; i < schedule->env->options.partitions_count; i++) {
        dotset_release(&schedule->partitions[i].closed_after);
    }
    mem_free(schedule->partitions);
}

static struct sweep_partition *partition_of(const struct sweep_schedule *schedule, uint16_t index)
{
    ASSERT(index < schedule->env->options.partitions_count);
    return &schedule->partitions[index];
}

/* -- The time by which data is removed. */

/* Return the time that every clock has passed when this node's shows `wall_ms`. */
static int64_t slowest_ms(const struct env *env, int64_t wall_ms)
{
    return MAX(wall_ms - env->config->max_clock_drift_ms, (int64_t)0);
}

int64_t sweep_schedule_expired_ms(const struct sweep_schedule *schedule)
{
    return slowest_ms(schedule->env, wall_clock_ms(schedule->env));
}

int64_t object_expired_ms(const struct env *env, const struct object *object)
{
    int64_t wall_ms = INT64_MAX;

    for (uint32_t i = 0; i < object->versions_count; i++) {
        const struct version *version = &object->versions[i];
        if (version->expiry_ms != 0) {
            int64_t own_ms = wall_clock_for_ttl_ms(env, version->timestamp, version->expiry_ms);
            wall_ms = MIN(wall_ms, own_ms);
        }
    }
    return slowest_ms(env, wall_ms == INT64_MAX ? wall_clock_ms(env) : wall_ms);
}

bool object_awaits_all_replicas(const struct env *env, const struct object *object, int64_t wall_ms)
{
    return object_has_dead_sibling(object, wall_ms) && env_uses_floors(env, object);
}

int64_t object_fields_expired_ms(const struct env *env, const struct object *object)
{
    const struct version *top = object_top(object);
    int64_t first_ms = top == NULL ? 0 : page_head_ttls(top->type, top->payload).first_ms;

    return slowest_ms(env, wall_clock_for_ttl_ms(env, top == NULL ? 0 : top->timestamp, first_ms));
}

/* Add an earlier copy of `entry`, if the time of its record, `expired_ms`, is ahead of that of the
 * queues and will reach it before that changes. The copy is never cancelled. */
static void add_early(struct sweep_schedule *schedule, struct due_entry entry, int64_t expired_ms)
{
    int64_t queue_ms = sweep_schedule_expired_ms(schedule);
    int64_t left_ms = MAX(entry.time - expired_ms, (int64_t)0);

    if (expired_ms > queue_ms && left_ms < wall_clock_unconfirmed_ms(schedule->env)) {
        due_index_add(schedule->due,
                      (struct due_entry){entry.queue, queue_ms + left_ms, entry.key});
    }
}

/* Add an entry for a record that is overdue. An entry in the past would take the cursor back over
 * the entries that were removed since, so it gets the present time, `now_ms`. If the clock were set
 * back before its visit, the entry would wait for that time. A retry then schedules it again. */
static void add_overdue(struct sweep_schedule *schedule, uint16_t queue, int64_t now_ms,
                        struct bytes key)
{
    due_index_add(schedule->due, (struct due_entry){queue, now_ms, key});
    sweep_schedule_retry_key(schedule, key);
}

/* -- The fields of hashes. */

static int64_t fields_visit_ms(int64_t expiry_ms)
{
    return expiry_ms > DUE_TIME_MAX - FIELDS_PERIOD_MS
               ? DUE_NEVER
               : (expiry_ms + FIELDS_PERIOD_MS - 1) / FIELDS_PERIOD_MS * FIELDS_PERIOD_MS;
}

int64_t object_fields_due_ms(const struct object *object)
{
    for (uint32_t i = 0; i < object->versions_count; i++) {
        const struct version *version = &object->versions[i];
        int64_t first_ms = page_head_ttls(version->type, version->payload).first_ms;
        if (first_ms != 0 && version == object_top(object)) {
            return fields_visit_ms(first_ms);
        }
    }
    return DUE_NEVER;
}

void sweep_schedule_fields(struct sweep_schedule *schedule, struct bytes key, int64_t expiry_ms)
{
    int64_t now_ms = fields_visit_ms(sweep_schedule_expired_ms(schedule));
    int64_t due_ms = fields_visit_ms(expiry_ms);

    if (due_ms < now_ms) {
        add_overdue(schedule, DUE_FIELDS, now_ms, key);
    } else if (due_ms != DUE_NEVER) {
        due_index_add(schedule->due, (struct due_entry){DUE_FIELDS, due_ms, key});
    }
}

/* Schedule the visit for the first field of a hash, if any has a TTL. */
static void add_fields(struct sweep_schedule *schedule, struct bytes key,
                       const struct object *object)
{
    int64_t due_ms = object_fields_due_ms(object);

    if (due_ms != DUE_NEVER) {
        sweep_schedule_fields(schedule, key, due_ms);
        add_early(schedule, (struct due_entry){DUE_FIELDS, due_ms, key},
                  object_fields_expired_ms(schedule->env, object));
    }
}

static bool has_hash(const struct object *object)
{
    for (uint32_t i = 0; i < object->versions_count; i++) {
        if (object->versions[i].type == VALUE_HASH) {
            return true;
        }
    }
    return false;
}

/* An entry that is already due is left to the sweep. If the time stays the same, the record keeps
 * its entry, or the entry in DUE_RETRY that has replaced it. */
static void change_fields(struct sweep_schedule *schedule, struct bytes key,
                          const struct object *before, const struct object *after)
{
    int64_t old_ms = object_fields_due_ms(before), new_ms = object_fields_due_ms(after);

    if (old_ms == new_ms) {
        return;
    }
    if (old_ms != DUE_NEVER && old_ms > sweep_schedule_expired_ms(schedule)) {
        due_index_remove(schedule->due, (struct due_entry){DUE_FIELDS, old_ms, key});
    }
    if (!MUTANT(field_due_not_moved) || old_ms == DUE_NEVER) {
        add_fields(schedule, key, after);
    }
}

/* -- Expiry. */

int64_t sweep_schedule_next_expiry_ms(const struct sweep_schedule *schedule)
{
    return due_index_cursor(schedule->due, DUE_EXPIRY);
}

uint64_t sweep_schedule_lag_ms(const struct sweep_schedule *schedule)
{
    int64_t next_ms =
        MIN(sweep_schedule_next_expiry_ms(schedule), due_index_cursor(schedule->due, DUE_FIELDS));

    /* A rewound cursor says nothing about the first entry. */
    return next_ms == 0 ? 0 : (uint64_t)MAX(sweep_schedule_expired_ms(schedule) - next_ms, 0);
}

/* Return true if `version` has an expiry time that has not passed and can be reached. */
static bool will_expire(const struct sweep_schedule *schedule, const struct version *version)
{
    return version->expiry_ms != 0 && version->expiry_ms <= DUE_TIME_MAX &&
           version->expiry_ms > sweep_schedule_expired_ms(schedule);
}

/* Return true if one of the first `count` versions expires at `expiry_ms`. */
static bool expires_at(const struct object *object, uint32_t count, int64_t expiry_ms)
{
    for (uint32_t i = 0; i < count; i++) {
        if (object->versions[i].expiry_ms == expiry_ms) {
            return true;
        }
    }
    return false;
}

/* Call `change` with the entry of each future expiry time that `object` has and `other` lacks. */
static void change_entries(struct sweep_schedule *schedule, struct bytes key,
                           const struct object *object, const struct object *other,
                           void (*change)(struct due_index *, struct due_entry))
{
    for (uint32_t i = 0; i < object->versions_count; i++) {
        int64_t expiry_ms = object->versions[i].expiry_ms;
        if (will_expire(schedule, &object->versions[i]) && !expires_at(object, i, expiry_ms) &&
            !expires_at(other, other->versions_count, expiry_ms)) {
            change(schedule->due, (struct due_entry){DUE_EXPIRY, expiry_ms, key});
        }
    }
}

/* Add the early entries for the expiry times after `after_ms` that `object` has and `other` lacks.
 */
static void add_early_expiries(struct sweep_schedule *schedule, struct bytes key,
                               const struct object *object, const struct object *other,
                               int64_t after_ms)
{
    int64_t expired_ms = object_expired_ms(schedule->env, object);

    for (uint32_t i = 0; i < object->versions_count; i++) {
        int64_t expiry_ms = object->versions[i].expiry_ms;
        if (expiry_ms > after_ms && !expires_at(other, other->versions_count, expiry_ms)) {
            add_early(schedule, (struct due_entry){DUE_EXPIRY, expiry_ms, key}, expired_ms);
        }
    }
}

void sweep_schedule_expiry(struct sweep_schedule *schedule, struct bytes key,
                           const struct object *object)
{
    change_entries(schedule, key, object, &(struct object){0}, due_index_add);
    add_early_expiries(schedule, key, object, &(struct object){0},
                       object_expired_ms(schedule->env, object));
    add_fields(schedule, key, object);
}

/* Return true if a value has expired by `limit_ms`, or an expiry by then has hidden a counter. A
 * counter that has received a new TTL keeps its old expiry time, and needs no visit. */
static bool has_expired(const struct object *object, int64_t limit_ms)
{
    for (uint32_t i = 0; i < object->versions_count; i++) {
        const struct version *version = &object->versions[i];
        if (version->expiry_ms != 0 && version->expiry_ms <= limit_ms &&
            (version->kind == VERSION_VALUE || version->kind == VERSION_CONVERGENT ||
             object_has_hidden(object, limit_ms))) {
            return true;
        }
    }
    return false;
}

static bool has_expiry(const struct object *object)
{
    for (uint32_t i = 0; i < object->versions_count; i++) {
        if (object->versions[i].expiry_ms != 0) {
            return true;
        }
    }
    return false;
}

/* An entry that is already due is left to the sweep. */
static void change_expiries(struct sweep_schedule *schedule, struct bytes key,
                            const struct object *before, const struct object *after)
{
    int64_t expired_ms = sweep_schedule_expired_ms(schedule);

    change_entries(schedule, key, before, after, due_index_remove);
    if (!MUTANT(due_only_for_new_keys) || object_is_empty(before)) {
        change_entries(schedule, key, after, before, due_index_add);
        add_early_expiries(schedule, key, after, before, 0);
    }
    if (has_expired(after, expired_ms)) {
        add_overdue(schedule, DUE_EXPIRY, expired_ms, key);
    }
}

int64_t sweep_schedule_retry_now_ms(struct sweep_schedule *schedule)
{
    return due_index_steady_ms(schedule->due, DUE_RETRY, SWEEP_RETRY_MAX_MS);
}

void sweep_schedule_retry_key(struct sweep_schedule *schedule, struct bytes key)
{
    /* Each key has its own moment in the period, so repeated requests give one entry. */
    int64_t last_ms = sweep_schedule_retry_now_ms(schedule) + SWEEP_RETRY_MAX_MS;
    uint64_t early_ms = ((uint64_t)last_ms + (uint32_t)hash_xxh3(key)) % RETRY_PERIOD_MS;

    due_index_add(schedule->due, (struct due_entry){DUE_RETRY, last_ms - (int64_t)early_ms, key});
}

/* -- Tombstones. */

bool object_has_tombstone(const struct object *object)
{
    for (uint32_t i = 0; i < object->versions_count; i++) {
        uint8_t kind = object->versions[i].kind;
        if (kind == VERSION_TOMBSTONE || kind == VERSION_RANGE_TOMBSTONE) {
            return true;
        }
    }
    return false;
}

void sweep_schedule_backlog(struct sweep_schedule *schedule, struct bytes key)
{
    uint16_t index = partition_of_key(schedule->env, key);
    struct sweep_partition *partition = partition_of(schedule, index);

    if (partition->generation == 0) { /* The sequence of batches continues across restarts. */
        partition->generation = (int64_t)schedule->vnodes->commit->sequence;
    }
    due_index_add(schedule->due,
                  (struct due_entry){DUE_TOMBSTONES + index, partition->generation, key});
}

static void queue_for_gc(struct sweep_schedule *schedule, struct bytes key,
                         const struct object *object, bool fresh)
{
    struct vnode *vnode = &schedule->vnodes->partitions[partition_of_key(schedule->env, key)];
    size_t share = TOMBSTONES_NOTED_SUM_MAX / schedule->env->options.partitions_count;

    if (vnode->tombstones.size < MIN(share, (size_t)TOMBSTONES_NOTED_MAX)) {
        vnode_note_tombstone(vnode, key, object, fresh);
    } else {
        schedule->env->stats.tombstones_deferred++;
        sweep_schedule_backlog(schedule, key);
    }
}

void sweep_schedule_tombstone(struct sweep_schedule *schedule, struct bytes key,
                              const struct object *object, bool fresh)
{
    const struct vnode *vnode = &schedule->vnodes->partitions[partition_of_key(schedule->env, key)];

    /* An unapplied dot may never arrive, so such keys must not crowd out the tombstones. */
    if (object_has_tombstone(object) ||
        (object->residual_count > 0 && (!object_has_unapplied(object, &vnode->vector) ||
                                        vnode->tombstones.size < TOMBSTONES_NOTED_MAX / 4))) {
        queue_for_gc(schedule, key, object, fresh);
    }
}

static void close_generation(struct sweep_schedule *schedule, uint16_t index, int64_t cursor)
{
    struct sweep_partition *partition = partition_of(schedule, index);
    int64_t sequence = (int64_t)schedule->vnodes->commit->sequence;

    partition->closed = MAX(MAX(partition->generation, sequence), cursor);
    partition->generation = MIN(partition->closed + 1, DUE_TIME_MAX);
    partition->closed_hlc = schedule->env->hlc;
    partition->closed_round = schedule->vnodes->round;
    dotset_copy(&partition->closed_after, &schedule->vnodes->partitions[index].vector);
}

bool sweep_schedule_backlog_is_due(struct sweep_schedule *schedule, uint16_t index, int64_t *until)
{
    const struct sweep_partition *partition = partition_of(schedule, index);
    const struct vnode *vnode = &schedule->vnodes->partitions[index];
    int64_t cursor = due_index_cursor(schedule->due, DUE_TOMBSTONES + index);

    if (cursor == DUE_NEVER) {
        return false;
    }
    /* After a rebuild, the saved vector may have dots that no replica will report. */
    if (partition->closed == 0 || cursor > partition->closed ||
        !dotset_covers(&vnode->vector, &partition->closed_after)) {
        if (partition->closed_round == schedule->vnodes->round) {
            return false;
        }
        close_generation(schedule, index, cursor);
    }
    const struct replica_list *replicas = &schedule->env->replicas[index];
    *until = partition->closed;
    if (replicas->self < 0) { /* The entries of a deleted partition are stale. */
        return handoff_is_released(schedule->vnodes, index) && vnode->transfer == NULL;
    }
    return partition->closed_hlc < settling_collectable(schedule->env->hlc) &&
           !handoff_keeps_tombstones(schedule->vnodes, index) &&
           vnode_has_all_replicas(schedule->vnodes, index) &&
           vnode_may_collect_tombstones(vnode, replicas->count, (unsigned)replicas->self) &&
           vnode_reports_cover(vnode, &partition->closed_after, replicas->count,
                               (unsigned)replicas->self);
}

/* -- Changes. */

/* Return true if the record has a convergent collection that may have no elements. Concurrent
 * versions can remove each other's entries, which only the join of the sweep's visit shows. A mark
 * whose value has been replaced needs a visit too. */
static bool may_be_emptied(const struct object *object)
{
    for (uint32_t i = 0; i < object->versions_count; i++) {
        const struct version *version = &object->versions[i];
        if (version->kind == VERSION_CONVERGENT) {
            return object->versions_count > 1 || convergent_is_empty(version);
        }
        if (version->kind == VERSION_TTL_MARK && sibling_is_dead(object, version, 0)) {
            return true;
        }
    }
    return false;
}

bool sweep_schedule_concerns(const struct object *object)
{
    return has_expiry(object) || object_fields_due_ms(object) != DUE_NEVER ||
           may_be_emptied(object) || object_has_tombstone(object) || object->residual_count > 0;
}

void sweep_schedule_on_change(struct sweep_schedule *schedule, struct bytes key,
                              const struct object *before, const struct object *after)
{
    if (has_expiry(before) || has_expiry(after)) {
        change_expiries(schedule, key, before, after);
    }
    if (has_hash(before) || has_hash(after)) {
        change_fields(schedule, key, before, after);
    }
    if (may_be_emptied(after)) {
        sweep_schedule_retry_key(schedule, key);
    }
    if (object_has_tombstone(after) || after->residual_count > 0) {
        queue_for_gc(schedule, key, after, true /* fresh */);
    }
}

void sweep_schedule_restore(struct sweep_schedule *schedule, struct bytes key,
                            const struct object *object)
{
    int64_t expired_ms = sweep_schedule_expired_ms(schedule);

    if (has_expired(object, MIN(expired_ms, sweep_schedule_next_expiry_ms(schedule) - 1))) {
        add_overdue(schedule, DUE_EXPIRY, expired_ms, key);
    }
    if (object_fields_due_ms(object) <
        MIN(expired_ms, due_index_cursor(schedule->due, DUE_FIELDS))) {
        sweep_schedule_fields(schedule, key, expired_ms);
    }
    if (may_be_emptied(object)) {
        sweep_schedule_retry_key(schedule, key);
    }
    if (object_has_tombstone(object) || object->residual_count > 0) {
        queue_for_gc(schedule, key, object, true /* fresh */);
    }
}

/* -- Range tombstones. */

static void set_swept(struct sweep_schedule *schedule, uint16_t index, enum swept swept)
{
    struct sweep_partition *partition = partition_of(schedule, index);

    ASSERT(swept != SWEEPING || partition->swept == UNSWEPT);
    ASSERT(swept != SWEPT || partition->swept == SWEEPING);
    schedule->unswept_count += partition->swept == SWEPT;
    schedule->unswept_count -= swept == SWEPT;
    partition->swept = (uint8_t)swept;
}

bool sweep_schedule_is_swept(const struct sweep_schedule *schedule, uint16_t partition)
{
    return partition_of(schedule, partition)->swept == SWEPT;
}

void sweep_schedule_on_range_tombstone(struct sweep_schedule *schedule, uint16_t partition)
{
    set_swept(schedule, partition, UNSWEPT);
    partition_of(schedule, partition)->retry_ns = 0;
}

void sweep_schedule_unswept(struct sweep_schedule *schedule, uint16_t partition)
{
    set_swept(schedule, partition, UNSWEPT);
    partition_of(schedule, partition)->retry_ns =
        schedule->env->now.ns + UNSWEPT_RETRY_MS * NS_PER_MS;
}

bool sweep_schedule_flush_is_due(const struct sweep_schedule *schedule, uint16_t index)
{
    const struct sweep_partition *partition = partition_of(schedule, index);

    /* A former replica does not change the records that it keeps. */
    return partition->swept == UNSWEPT && partition->retry_ns <= schedule->env->now.ns &&
           (schedule->env->replicas[index].self >= 0 ||
            schedule->vnodes->partitions[index].range_tombstones_held == 0);
}

void sweep_schedule_begin(struct sweep_schedule *schedule, uint16_t partition)
{
    set_swept(schedule, partition, SWEEPING);
}

bool sweep_schedule_finish(struct sweep_schedule *schedule, uint16_t partition)
{
    if (partition_of(schedule, partition)->swept != SWEEPING) {
        return false;
    }
    set_swept(schedule, partition, SWEPT);
    return true;
}
