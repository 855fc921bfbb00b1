#include "quorum/vnode/vnode.h"

#include "base/mutant.h"
#include "quorum/record/intent.h"

#include <string.h>

void vnode_init(struct vnode *partition)
{
    *partition = (struct vnode){0};
    dotset_init(&partition->clock);
    dotlog_init(&partition->log);
    buf_init(&partition->tombstones, SIZE_MAX);
    partition->clock_version = 1;
}

void vnode_release(struct vnode *partition)
{
    dotset_release(&partition->clock);
    dotlog_release(&partition->log);
    for (unsigned i = 0; i < VNODE_REPLICAS_MAX; i++) {
        dotset_release(&partition->reports[i]);
    }
    buf_release(&partition->tombstones);
    for (uint32_t i = 0; i < partition->range_tombstones_held; i++) {
        dotset_release(&partition->range_tombstones[i].gone);
    }
    mem_free(partition->range_tombstones);
}

struct dot vnode_next_dot(const struct vnode *partition, uint64_t actor)
{
    uint64_t last = dotset_last(&partition->clock, actor);

    if (partition->issued.actor == actor && !MUTANT(return_reuses_dots)) {
        last = MAX(last, partition->issued.counter);
    }
    return (struct dot){actor, last + 1};
}

bool vnode_apply(struct vnode *partition, struct object *object, const struct version *version,
                 const struct dot *replaced, uint32_t replaced_count, struct arena *arena)
{
    bool known = dotset_has(&partition->clock, version->dot);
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
            (void)dotset_add(&partition->clock, replaced[i]);
        }
    }
    (void)dotset_add(&partition->clock, version->dot);
    partition->clock_version++;
    partition->tombstones_due = true; /* Our clock may cover the reports now. */
    object_prune_residual(object, &partition->clock);
    return true;
}

/* Drop a version that another replica covers and does not hold. Rule 2 of model/txn_model.py: a
 * tombstone goes only by a higher version, or by our own proof, which raises the GC watermark. A
 * value with a TTL may have been collected there as a tombstone, so it becomes one here. */
static void drop_obsolete(struct object *object, struct dot dot, struct arena *arena)
{
    const struct version *held = object_find(object, dot);
    bool plain = held != NULL && (held->flags & (VERSION_CAUSAL | VERSION_IMPLIED)) == 0;
    bool stays = plain && (held->kind == VERSION_TOMBSTONE ||
                           (held->kind == VERSION_STRING && held->expiry_ms != 0));

    if (!stays || MUTANT(txn_join_drops_tombstone) || MUTANT(repair_drops_tombstone)) {
        object_drop(object, dot, arena);
        return;
    }
    struct version *version = &object->versions[held - object->versions];
    version->kind = VERSION_TOMBSTONE;
    version->payload = (struct bytes){NULL, 0};
    version->payload_size = 0;
    version->expiry_ms = 0;
}

bool vnode_repair(const struct vnode *partition, struct object *object,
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
            drop_obsolete(object, obsolete[i], arena);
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
        object_prune_residual(object, &partition->clock);
    }
    return changed;
}

uint32_t vnode_claim_orphans(struct vnode *partition, const struct object *object, uint64_t actor,
                             const struct dotset *theirs, uint32_t *adopted)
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
            (theirs == NULL || !dotset_has(theirs, dot)) && dotset_add(&partition->clock, dot)) {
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

void vnode_join_key(const struct vnode *partition, struct object *object,
                    const struct dotset *theirs, const struct version *versions,
                    uint32_t versions_count, const struct dot *residual, uint32_t residual_count,
                    struct arena *arena)
{
    for (uint32_t i = object->versions_count; i > 0; i--) {
        struct dot dot = object->versions[i - 1].dot;
        bool covered = dotset_has(theirs, dot) || dots_have(residual, residual_count, dot);
        if (covered && !versions_have(versions, versions_count, dot) &&
            !MUTANT(merge_keeps_obsolete)) {
            /* Residual until the clock is joined, so that a late repair cannot bring it back. */
            drop_obsolete(object, dot, arena);
        }
    }
    for (uint32_t i = 0; i < versions_count; i++) {
        (void)object_insert(object, &partition->clock, &versions[i], arena);
    }
    for (uint32_t i = 0; i < residual_count; i++) {
        if (!dotset_has(&partition->clock, residual[i])) {
            drop_obsolete(object, residual[i], arena);
        }
    }
    object_prune_residual(object, &partition->clock);
}

void vnode_join_clock(struct vnode *partition, const struct dotset *theirs)
{
    dotset_join(&partition->clock, theirs);
    partition->clock_version++;
    partition->checkpoint_due = true;
    partition->tombstones_due = true;
}

void vnode_set_report(struct vnode *partition, unsigned owner, const struct dotset *clock)
{
    ASSERT(owner < VNODE_REPLICAS_MAX);
    if (partition->report_valid[owner] && dotset_equal(&partition->reports[owner], clock)) {
        return; /* Told again after a new connection. */
    }
    dotset_copy(&partition->reports[owner], clock);
    partition->report_valid[owner] = true;
    partition->reports_changed |= 1U << owner;
    partition->tombstones_due = true;
}

void vnode_discard_report(struct vnode *partition, unsigned owner)
{
    ASSERT(owner < VNODE_REPLICAS_MAX);
    partition->report_valid[owner] = false;
    partition->sent_version[owner] = 0;
}

/* Collect the reports of all other owners. Return false while one is missing. */
static bool partition_reports(const struct vnode *partition, unsigned owners_count, unsigned self,
                              const struct dotset **reports, unsigned *count)
{
    *count = 0;
    for (unsigned i = 0; i < owners_count; i++) {
        if (i == self) {
            continue;
        }
        if (!partition->report_valid[i]) {
            if (MUTANT(gc_without_all_reports)) {
                continue;
            }
            return false;
        }
        reports[(*count)++] = &partition->reports[i];
    }
    return true;
}

/* Which of the reports, numbered as partition_reports does, have changed. */
static uint32_t partition_changed(struct vnode *partition, unsigned owners_count, unsigned self)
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

uint32_t vnode_collect_log(struct vnode *partition, struct segments *segments,
                           unsigned owners_count, unsigned self, size_t bytes_max)
{
    const struct dotset *reports[VNODE_REPLICAS_MAX];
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

bool vnode_is_replicated(const struct vnode *partition, struct dot dot, unsigned owners_count,
                         unsigned self)
{
    for (unsigned i = 0; i < owners_count; i++) {
        if (i != self &&
            (!partition->report_valid[i] || !dotset_has(&partition->reports[i], dot))) {
            return false;
        }
    }
    return dotset_has(&partition->clock, dot);
}

bool vnode_may_collect_tombstones(const struct vnode *partition, unsigned owners_count,
                                  unsigned self)
{
    const struct dotset *reports[VNODE_REPLICAS_MAX];
    unsigned count = 0;

    if (!partition_reports(partition, owners_count, self, reports, &count)) {
        return false;
    }
    for (unsigned i = 0; i < count; i++) {
        if (!dotset_covers(&partition->clock, reports[i]) && !MUTANT(gc_before_covered)) {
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

bool vnode_collect_tombstones(const struct vnode *partition, struct object *object,
                              unsigned owners_count, unsigned self)
{
    const struct dotset *reports[VNODE_REPLICAS_MAX];
    unsigned count = 0;
    bool forgot = false;

    if (!partition_reports(partition, owners_count, self, reports, &count)) {
        return false;
    }
    for (uint32_t i = object->versions_count; i > 0; i--) {
        const struct version *version = &object->versions[i - 1];
        bool deletes = version_deletes(version);
        bool pinned = intent_is_present(object) && !MUTANT(txn_no_pin);
        bool covered = deletes && !hides_counters(object, version) && !pinned &&
                       dotset_has(&partition->clock, version->dot);
        for (unsigned j = 0; j < count && covered; j++) {
            covered = dotset_has(reports[j], version->dot);
        }
        if (covered) {
            object_remove(object, version->dot);
            forgot = true;
        }
    }
    return forgot;
}

void vnode_note_tombstone(struct vnode *partition, struct bytes key, bool fresh)
{
    buf_put_be32(&partition->tombstones, (uint32_t)key.size);
    buf_put_bytes(&partition->tombstones, key);
    partition->tombstones_count++;
    partition->tombstones_due = partition->tombstones_due || fresh;
}

void vnode_mark_changed(struct vnode *partition)
{
    partition->clock_version++;
}

void vnode_claim(struct vnode *partition, const struct dotset *dots)
{
    dotset_join(&partition->clock, dots);
}

void vnode_note_reported(struct vnode *partition, unsigned replica, uint32_t round)
{
    partition->sent_version[replica] = partition->clock_version;
    partition->sent_round[replica] = round;
}

void vnode_report_again(struct vnode *partition, unsigned replica)
{
    partition->sent_version[replica] = 0;
}

bool vnode_set_peer_syncing(struct vnode *partition, unsigned replica, bool syncing)
{
    uint32_t bit = 1U << replica, before = partition->peers_syncing;

    partition->peers_syncing = syncing ? before | bit : before & ~bit;
    partition->peers_rebuilding &= partition->peers_syncing;
    return !syncing && (before & bit) != 0;
}

void vnode_set_peers_rebuilding(struct vnode *partition, uint32_t replicas, bool rebuilding)
{
    uint32_t before = partition->peers_rebuilding;

    partition->peers_rebuilding = rebuilding ? before | replicas : before & ~replicas;
}

void vnode_reset_peer_status(struct vnode *partition)
{
    partition->peers_syncing = partition->peers_rebuilding = 0;
}

void vnode_on_replicas(struct vnode *partition)
{
    for (unsigned i = 0; i < VNODE_REPLICAS_MAX; i++) {
        vnode_discard_report(partition, i);
    }
    vnode_reset_peer_status(partition);
    partition->reports_changed = 0;
    partition->tombstones_due = true;
    dotlog_rescan(&partition->log);
}

void vnode_recheck_tombstones(struct vnode *partition)
{
    partition->tombstones_due = true;
}

struct bytes vnode_take_tombstones(struct vnode *partition, uint32_t budget, struct arena *arena,
                                   uint32_t *count)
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

void vnode_clear_tombstones(struct vnode *partition, size_t keep_size)
{
    buf_clear_shrink(&partition->tombstones, keep_size);
    partition->tombstones_count = 0;
}
