#include "quorum/vnode/vnode.h"

#include "base/mutant.h"

#include <string.h>

void partition_init(struct partition *partition)
{
    *partition = (struct partition){0};
    clock_init(&partition->clock);
    dotlog_init(&partition->log);
    buf_init(&partition->tombstones, SIZE_MAX);
    partition->clock_version = 1;
}

void partition_release(struct partition *partition)
{
    clock_release(&partition->clock);
    dotlog_release(&partition->log);
    for (unsigned i = 0; i < PARTITION_OWNERS_MAX; i++) {
        clock_release(&partition->seen[i]);
    }
    buf_release(&partition->tombstones);
    for (uint32_t i = 0; i < partition->clears_count; i++) {
        clock_release(&partition->clears[i].gone);
    }
    mem_free(partition->clears);
}

struct dot partition_next_dot(const struct partition *partition, uint64_t actor)
{
    uint64_t last = clock_last(&partition->clock, actor);

    if (partition->issued.actor == actor && !MUTANT(return_reuses_dots)) {
        last = MAX(last, partition->issued.counter);
    }
    return (struct dot){actor, last + 1};
}

bool partition_apply(struct partition *partition, struct object *object,
                     const struct version *version, const struct dot *replaced,
                     uint32_t replaced_count, struct arena *arena)
{
    bool known = clock_has(&partition->clock, version->dot);
    bool tombstone = version->kind == VERSION_TOMBSTONE;

    /* A delta that comes twice changes nothing: its dot is covered, and so are those it replaced or
     * they are residual already. Answering early saves the write. */
    if (known) {
        return false;
    }
    if (!(tombstone && MUTANT(no_tombstone))) {
        (void)object_insert(object, &partition->clock, version, arena);
    }
    for (uint32_t i = 0; i < replaced_count; i++) {
        object_drop(object, replaced[i], arena);
        if (MUTANT(replaced_dots_added)) {
            (void)clock_add(&partition->clock, replaced[i]);
        }
    }
    (void)clock_add(&partition->clock, version->dot);
    partition->clock_version++;
    partition->tombstones_due = true; /* Our clock may cover the reports now. */
    object_tidy(object, &partition->clock);
    return true;
}

bool partition_repair(const struct partition *partition, struct object *object,
                      const struct version *versions, uint32_t versions_count,
                      const struct dot *obsolete, uint32_t obsolete_count, struct arena *arena)
{
    bool changed = false;

    if (MUTANT(read_repair_overwrites)) {
        object->versions_count = 0;
    }
    for (uint32_t i = 0; i < obsolete_count; i++) {
        const struct version *held = object_find(object, obsolete[i]);
        /* Whoever says that of a tombstone has collected it: by its clock, not by ours. Here it may
         * still have to outrank a write whose delta is late (partition_model.py, repair), or what a
         * clear has deleted be there still (range_tombstone_model.py). */
        if (held != NULL && version_deletes(held) && !MUTANT(repair_drops_tombstone)) {
            continue;
        }
        if (held != NULL || !object_covers(object, &partition->clock, obsolete[i])) {
            object_drop(object, obsolete[i], arena);
            changed = true;
        }
    }
    for (uint32_t i = 0; i < versions_count; i++) {
        if (object_find(object, versions[i].dot) == NULL &&
            !object_covers(object, &partition->clock, versions[i].dot)) {
            (void)object_insert(object, &partition->clock, &versions[i], arena);
            changed = true;
        }
    }
    if (changed) {
        object_tidy(object, &partition->clock);
    }
    return changed;
}

uint32_t partition_adopt(struct partition *partition, const struct object *object, uint64_t actor,
                         const struct clock *theirs, uint32_t *adopted)
{
    uint64_t issuer = dot_issuer((struct dot){actor, 1});
    uint32_t count = 0;

    for (uint32_t i = 0; i < object->versions_count && !MUTANT(orphans_not_recorded); i++) {
        struct dot dot = object->versions[i].dot;
        bool implied = (object->versions[i].flags & VERSION_IMPLIED) != 0;
        /* Of the actor of today only what it issued before the clock was given up. */
        bool past = dot.actor != actor ||
                    (partition->issued.actor == actor && dot.counter <= partition->issued.counter);
        if (dot_issuer(dot) == issuer && past && !implied &&
            (theirs == NULL || !clock_has(theirs, dot)) && clock_add(&partition->clock, dot)) {
            adopted[count++] = i;
        }
    }
    partition->clock_version += count > 0;
    partition->tombstones_due = partition->tombstones_due || count > 0;
    return count;
}

/* `dot` is named in a list of dots. */
static bool dots_have(const struct dot *dots, uint32_t count, struct dot dot)
{
    for (uint32_t i = 0; i < count; i++) {
        if (dot_equal(dots[i], dot)) {
            return true;
        }
    }
    return false;
}

static bool versions_have(const struct version *versions, uint32_t count, struct dot dot)
{
    for (uint32_t i = 0; i < count; i++) {
        if (dot_equal(versions[i].dot, dot)) {
            return true;
        }
    }
    return false;
}

void partition_join_key(const struct partition *partition, struct object *object,
                        const struct clock *theirs, const struct version *versions,
                        uint32_t versions_count, const struct dot *residual,
                        uint32_t residual_count, struct arena *arena)
{
    for (uint32_t i = object->versions_count; i > 0; i--) {
        struct dot dot = object->versions[i - 1].dot;
        bool covered = clock_has(theirs, dot) || dots_have(residual, residual_count, dot);
        if (covered && !versions_have(versions, versions_count, dot) &&
            !MUTANT(merge_keeps_obsolete)) {
            /* Residual until the clock is joined, so that a late repair cannot bring it back. */
            object_drop(object, dot, arena);
        }
    }
    for (uint32_t i = 0; i < versions_count; i++) {
        (void)object_insert(object, &partition->clock, &versions[i], arena);
    }
    for (uint32_t i = 0; i < residual_count; i++) {
        if (!clock_has(&partition->clock, residual[i])) {
            object_drop(object, residual[i], arena);
        }
    }
    object_tidy(object, &partition->clock);
}

void partition_join_clock(struct partition *partition, const struct clock *theirs)
{
    clock_join(&partition->clock, theirs);
    partition->clock_version++;
    partition->checkpoint_due = true;
    partition->tombstones_due = true;
}

void partition_seen(struct partition *partition, unsigned owner, const struct clock *clock)
{
    ASSERT(owner < PARTITION_OWNERS_MAX);
    if (partition->seen_valid[owner] && clock_equal(&partition->seen[owner], clock)) {
        return; /* Told again after a new connection. */
    }
    clock_copy(&partition->seen[owner], clock);
    partition->seen_valid[owner] = true;
    partition->reports_changed |= 1U << owner;
    partition->tombstones_due = true;
}

void partition_unsee(struct partition *partition, unsigned owner)
{
    ASSERT(owner < PARTITION_OWNERS_MAX);
    partition->seen_valid[owner] = false;
    partition->told[owner] = 0;
}

/* Collect the reports of all other owners. Return false while one is missing. */
static bool partition_reports(const struct partition *partition, unsigned owners_count,
                              unsigned self, const struct clock **reports, unsigned *count)
{
    *count = 0;
    for (unsigned i = 0; i < owners_count; i++) {
        if (i == self) {
            continue;
        }
        if (!partition->seen_valid[i]) {
            if (MUTANT(gc_without_all_reports)) {
                continue;
            }
            return false;
        }
        reports[(*count)++] = &partition->seen[i];
    }
    return true;
}

/* Which of the reports, numbered as partition_reports does, have changed. */
static uint32_t partition_changed(struct partition *partition, unsigned owners_count, unsigned self)
{
    uint32_t changed = 0;
    unsigned count = 0;

    for (unsigned i = 0; i < owners_count; i++) {
        if (i != self) {
            changed |= (partition->reports_changed >> i & 1) << count++;
        }
    }
    partition->reports_changed = 0;
    return MUTANT(reports_ignored) ? 0 : changed;
}

uint32_t partition_collect_log(struct partition *partition, struct segments *segments,
                               unsigned owners_count, unsigned self, size_t bytes_max)
{
    const struct clock *reports[PARTITION_OWNERS_MAX];
    unsigned count = 0;
    uint32_t dropped;

    if (partition->log.count == 0) {
        return 0;
    }
    if (partition_reports(partition, owners_count, self, reports, &count)) {
        uint32_t changed = partition_changed(partition, owners_count, self);
        dropped = dotlog_collect(&partition->log, segments, reports, count, bytes_max, changed);
    } else if (MUTANT(log_delete_early)) {
        dropped = dotlog_collect(&partition->log, segments, NULL, 0, bytes_max, 0);
    } else {
        dropped = dotlog_truncate(&partition->log, segments, bytes_max);
    }
    partition->checkpoint_due = partition->checkpoint_due || dropped > 0;
    return dropped;
}

bool partition_settled(const struct partition *partition, struct dot dot, unsigned owners_count,
                       unsigned self)
{
    for (unsigned i = 0; i < owners_count; i++) {
        if (i != self && (!partition->seen_valid[i] || !clock_has(&partition->seen[i], dot))) {
            return false;
        }
    }
    return clock_has(&partition->clock, dot);
}

bool partition_may_forget(const struct partition *partition, unsigned owners_count, unsigned self)
{
    const struct clock *reports[PARTITION_OWNERS_MAX];
    unsigned count = 0;

    if (!partition_reports(partition, owners_count, self, reports, &count)) {
        return false;
    }
    for (unsigned i = 0; i < count; i++) {
        if (!clock_covers(&partition->clock, reports[i]) && !MUTANT(gc_before_covered)) {
            return false;
        }
    }
    return true;
}

/* Counters of an expired value stay hidden until a quorum has deleted them. */
static bool hides_counters(const struct object *object, const struct version *tombstone)
{
    for (uint32_t i = 0; i < object->versions_count; i++) {
        const struct version *version = &object->versions[i];
        if (version->kind == VERSION_COUNTER && version->timestamp <= tombstone->timestamp) {
            return true;
        }
    }
    return false;
}

bool partition_forget(const struct partition *partition, struct object *object,
                      unsigned owners_count, unsigned self)
{
    const struct clock *reports[PARTITION_OWNERS_MAX];
    unsigned count = 0;
    bool forgot = false;

    if (!partition_reports(partition, owners_count, self, reports, &count)) {
        return false;
    }
    for (uint32_t i = object->versions_count; i > 0; i--) {
        const struct version *version = &object->versions[i - 1];
        bool deletes = version_deletes(version);
        bool covered = deletes && !hides_counters(object, version) &&
                       clock_has(&partition->clock, version->dot);
        for (unsigned j = 0; j < count && covered; j++) {
            covered = clock_has(reports[j], version->dot);
        }
        if (covered) {
            object_forget(object, version->dot);
            forgot = true;
        }
    }
    return forgot;
}

void partition_note_tombstone(struct partition *partition, struct bytes key, bool fresh)
{
    buf_put_be32(&partition->tombstones, (uint32_t)key.size);
    buf_put_bytes(&partition->tombstones, key);
    partition->tombstones_count++;
    partition->tombstones_due = partition->tombstones_due || fresh;
}

void partition_mark_changed(struct partition *partition)
{
    partition->clock_version++;
}

void partition_claim(struct partition *partition, const struct clock *dots)
{
    clock_join(&partition->clock, dots);
}

void partition_note_reported(struct partition *partition, unsigned replica, uint32_t round)
{
    partition->told[replica] = partition->clock_version;
    partition->told_exchange[replica] = round;
}

void partition_report_again(struct partition *partition, unsigned replica)
{
    partition->told[replica] = 0;
}

bool partition_set_peer_syncing(struct partition *partition, unsigned replica, bool syncing)
{
    uint32_t bit = 1U << replica, before = partition->others_syncing;

    partition->others_syncing = syncing ? before | bit : before & ~bit;
    partition->others_forgot &= partition->others_syncing;
    return !syncing && (before & bit) != 0;
}

void partition_set_peers_rebuilding(struct partition *partition, uint32_t replicas, bool rebuilding)
{
    uint32_t before = partition->others_forgot;

    partition->others_forgot = rebuilding ? before | replicas : before & ~replicas;
}

void partition_reset_peer_status(struct partition *partition)
{
    partition->others_syncing = partition->others_forgot = 0;
}

void partition_on_replicas(struct partition *partition)
{
    for (unsigned i = 0; i < PARTITION_OWNERS_MAX; i++) {
        partition_unsee(partition, i);
    }
    partition_reset_peer_status(partition);
    partition->reports_changed = 0;
    partition->tombstones_due = true;
    dotlog_look_again(&partition->log);
}

void partition_recheck_tombstones(struct partition *partition)
{
    partition->tombstones_due = true;
}

struct bytes partition_take_tombstones(struct partition *partition, uint32_t budget,
                                       struct arena *arena, uint32_t *count)
{
    struct bytes queued = buf_bytes(&partition->tombstones);
    size_t size = 0;

    *count = MIN(partition->tombstones_count, budget);
    for (uint32_t i = 0; i < *count; i++) {
        size += 4 + be32_at(queued.data + size);
    }
    struct bytes taken = arena_copy_bytes(arena, (struct bytes){queued.data, size});
    buf_consume(&partition->tombstones, size);
    partition->tombstones_count -= *count;
    partition->tombstones_due = partition->tombstones_count > 0;
    return taken;
}

void partition_clear_tombstones(struct partition *partition, size_t keep_size)
{
    buf_clear_shrink(&partition->tombstones, keep_size);
    partition->tombstones_count = 0;
}
