/* quorum/vnode/vnode.c - one vnode: its dot set, its dot log and the reports of the other
 * replicas. */
#include "quorum/vnode/vnode.h"

#include "base/mutant.h"
#include "quorum/record/replicas.h"
#include "quorum/record/sibling.h"

#include <string.h>

void vnode_init(struct vnode *vnode)
{
    *vnode = (struct vnode){0};
    dotset_init(&vnode->vector);
    dotlog_init(&vnode->log);
    buf_init(&vnode->tombstones, SIZE_MAX);
    vnode->vector_version = 1;
}

void vnode_release(struct vnode *vnode)
{
    dotset_release(&vnode->vector);
    dotset_release(&vnode->stored);
    dotset_release(&vnode->pinned);
    dotlog_release(&vnode->log);
    dotset_release(&vnode->held);
    dotset_release(&vnode->cursor_dots);
    dotset_release(&vnode->before_closing);
    for (unsigned i = 0; i < VNODE_REPLICAS_MAX; i++) {
        dotset_release(&vnode->reports[i]);
    }
    buf_release(&vnode->tombstones);
    for (uint32_t i = 0; i < vnode->range_tombstones_held; i++) {
        dotset_release(&vnode->range_tombstones[i].gone);
    }
    mem_free(vnode->range_tombstones);
}

struct dot vnode_next_dot(const struct vnode *vnode, uint64_t actor)
{
    uint64_t last = dotset_last(&vnode->vector, actor);

    if (vnode->issued.actor == actor && !MUTANT(return_reuses_dots)) {
        last = MAX(last, vnode->issued.counter);
    }
    return (struct dot){actor, last + 1};
}

bool vnode_apply(struct vnode *vnode, struct object *object, const struct version *version,
                 const struct dot *replaced, uint32_t replaced_count, struct arena *arena)
{
    bool known = dotset_has(&vnode->vector, version->dot);
    bool tombstone = version->kind == VERSION_TOMBSTONE;

    /* A duplicate changes nothing: the dots that it replaced are covered or residual already. */
    if (known) {
        return false;
    }
    if (!(tombstone && MUTANT(no_tombstone))) {
        (void)object_insert(object, &vnode->vector, version, arena);
    }
    for (uint32_t i = 0; i < replaced_count; i++) {
        object_drop(object, replaced[i], arena);
    }
    ASSERT(object->versions_count <= object->versions_capacity);
    (void)dotset_add(&vnode->vector, version->dot);
    vnode->vector_version++;
    vnode->tombstones_due = true; /* The dot set may cover the reports now. */
    vnode_prune_residual(vnode, object);

    return true;
}

/* Drop a version that another replica covers and does not hold. The removal of dead versions is
 * restricted (rule 10 of model/txn_model.py): a tombstone goes only by a higher version, or by our
 * own collection, which waits for the locks. A value with a TTL may have been collected there as a
 * tombstone, so it becomes one here.
 *
 * A causal tombstone stays too. Anti-entropy may still bring the dots of the writes that it has
 * deleted, and would otherwise take them for a sign of a lost record. */
static void drop_obsolete(struct object *object, struct dot dot, struct arena *arena)
{
    const struct version *held = object_find(object, dot);
    bool stays = held != NULL && (held->flags & VERSION_IMPLIED) == 0;

    if (stays && (held->flags & VERSION_CAUSAL) != 0) {
        stays = held->kind == VERSION_TOMBSTONE && !MUTANT(pull_drops_tombstone);
    } else if (stays) {
        stays = held->kind == VERSION_TOMBSTONE ||
                (held->kind == VERSION_VALUE && held->expiry_ms != 0);
    }
    if (!stays || MUTANT(txn_join_drops_tombstone) || MUTANT(repair_drops_tombstone)) {
        object_drop(object, dot, arena);
        return;
    }
    version_make_tombstone(&object->versions[held - object->versions]);
}

bool vnode_repair(const struct vnode *vnode, struct object *object, const struct version *versions,
                  uint32_t versions_count, const struct dot *obsolete, uint32_t obsolete_count,
                  struct arena *arena)
{
    bool changed = false;

    for (uint32_t i = 0; i < obsolete_count; i++) {
        const struct version *held = object_find(object, obsolete[i]);
        /* A replica that reports a tombstone as obsolete has collected it, based on its own dot
         * set. Here the tombstone may still have to outrank a late write (partition_model.py,
         * repair) or hide records that are not rewritten yet (range_tombstone_model.py). */
        if (held != NULL && version_deletes(held) && !MUTANT(repair_drops_tombstone)) {
            continue;
        }
        if (held != NULL || !object_covers(object, &vnode->vector, obsolete[i])) {
            drop_obsolete(object, obsolete[i], arena);
            changed = true;
        }
    }
    for (uint32_t i = 0; i < versions_count; i++) {
        if (object_find(object, versions[i].dot) == NULL &&
            !object_covers(object, &vnode->vector, versions[i].dot)) {
            (void)object_insert(object, &vnode->vector, &versions[i], arena);
            changed = true;
        }
    }
    if (changed) {
        vnode_prune_residual(vnode, object);
    }
    return changed;
}

uint32_t vnode_claim_orphans(struct vnode *vnode, const struct object *object, uint64_t actor,
                             const struct dotset *theirs, uint32_t *claimed)
{
    uint64_t issuer = dot_issuer((struct dot){actor, 1});
    uint32_t count = 0;

    for (uint32_t i = 0; i < object->versions_count && !MUTANT(orphans_not_recorded); i++) {
        struct dot dot = object->versions[i].dot;
        bool implied = (object->versions[i].flags & VERSION_IMPLIED) != 0;
        /* Of the current actor, only dots from before the dot set was reset qualify. */
        bool past = dot.actor != actor ||
                    (vnode->issued.actor == actor && dot.counter <= vnode->issued.counter);
        if (dot_issuer(dot) == issuer && past && !implied &&
            (theirs == NULL || !dotset_has(theirs, dot)) && dotset_add(&vnode->vector, dot)) {
            claimed[count++] = i;
        }
    }
    vnode->vector_version += count > 0;
    vnode->tombstones_due = vnode->tombstones_due || count > 0;
    ASSERT(count <= object->versions_count);
    return count;
}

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

void vnode_join_key(const struct vnode *vnode, struct object *object, const struct dotset *theirs,
                    const struct version *versions, uint32_t versions_count,
                    const struct dot *residual, uint32_t residual_count, struct arena *arena)
{
    for (uint32_t i = object->versions_count; i > 0; i--) {
        struct dot dot = object->versions[i - 1].dot;
        bool covered = dotset_has(theirs, dot) || dots_have(residual, residual_count, dot);
        /* The other replica collects a range tombstone once its own keys are swept. Ours may
         * not be, or may be locked. */
        bool stays = object->versions[i - 1].kind == VERSION_RANGE_TOMBSTONE &&
                     !MUTANT(range_tombstone_dropped);
        if (covered && !stays && !versions_have(versions, versions_count, dot) &&
            !MUTANT(merge_keeps_obsolete)) {
            /* The dot stays residual until the dot sets are joined, so a late repair cannot restore
             * it. */
            drop_obsolete(object, dot, arena);
        }
    }
    for (uint32_t i = 0; i < versions_count; i++) {
        (void)object_insert(object, &vnode->vector, &versions[i], arena);
    }
    for (uint32_t i = 0; i < residual_count; i++) {
        if (!dotset_has(&vnode->vector, residual[i])) {
            drop_obsolete(object, residual[i], arena);
        }
    }
    vnode_prune_residual(vnode, object);
}

void vnode_join_vector(struct vnode *vnode, const struct dotset *theirs)
{
    ASSERT(theirs != &vnode->vector);
    dotset_join(&vnode->vector, theirs);
    vnode->vector_version++;
    vnode->checkpoint_due = true;
    vnode->tombstones_due = true;
}

void vnode_set_lags(struct vnode *vnode, bool lags)
{
    vnode->lags = lags;
    vnode->has_new_report = false;
}

bool vnode_set_report(struct vnode *vnode, unsigned replica, const struct dotset *vector,
                      uint64_t now_ns)
{
    ASSERT(replica < VNODE_REPLICAS_MAX);
    vnode->report_ns[replica] = now_ns;
    if (vnode->report_valid[replica] && dotset_equal(&vnode->reports[replica], vector)) {
        return true; /* Reports are repeated after a reconnect. */
    }
    bool has_grown =
        !vnode->report_valid[replica] || dotset_covers(vector, &vnode->reports[replica]);
    dotset_copy(&vnode->reports[replica], vector);
    vnode->report_valid[replica] = vnode->has_new_report = true;
    mask_add(&vnode->reports_changed, replica);
    vnode->tombstones_due = true;
    return has_grown;
}

void vnode_discard_report(struct vnode *vnode, unsigned replica)
{
    ASSERT(replica < VNODE_REPLICAS_MAX);
    vnode->report_valid[replica] = false;
    vnode->sent_version[replica] = 0;
}

/* Collect the reports of all other replicas. Return false while one is missing. */
static bool other_reports(const struct vnode *vnode, unsigned replicas_count, unsigned self,
                          const struct dotset **reports, unsigned *count)
{
    ASSERT(replicas_count <= VNODE_REPLICAS_MAX);
    ASSERT(self < replicas_count);
    *count = 0;
    for (unsigned i = 0; i < replicas_count; i++) {
        if (i == self) {
            continue;
        }
        if (!vnode->report_valid[i]) {
            if (MUTANT(gc_without_all_reports)) {
                continue;
            }
            return false;
        }
        reports[(*count)++] = &vnode->reports[i];
    }
    return true;
}

void vnode_prune_residual(const struct vnode *vnode, struct object *object)
{
    uint32_t kept = 0;

    object_prune_marks(object, &vnode->vector);
    for (uint32_t i = 0; i < object->residual_count; i++) {
        struct dot dot = object->residual[i];
        if (!dotset_has(&vnode->vector, dot) ||
            (vnode->pinned.count > 0 && dotset_has(&vnode->pinned, dot))) {
            object->residual[kept++] = dot;
        }
    }
    object->residual_count = kept;
}

void vnode_pin_residual(struct vnode *vnode)
{
    struct dotset unapplied = {0};

    dotset_copy(&unapplied, &vnode->stored);
    dotset_subtract(&unapplied, &vnode->vector);
    if (!dotset_covers(&vnode->pinned, &unapplied) && !MUTANT(residual_not_pinned)) {
        dotset_join(&vnode->pinned, &unapplied);
        vnode->pins_changed = true;
    }
    dotset_release(&unapplied);
}

void vnode_unpin_replicated(struct vnode *vnode, unsigned replicas_count, unsigned self)
{
    const struct dotset *reports[VNODE_REPLICAS_MAX];
    struct dotset replicated = {0};
    unsigned count = 0;

    if (vnode->pinned.count == 0 || !other_reports(vnode, replicas_count, self, reports, &count)) {
        return;
    }
    dotset_copy(&replicated, &vnode->pinned);
    dotset_intersect(&replicated, &vnode->vector);
    for (unsigned i = 0; i < count; i++) {
        dotset_intersect(&replicated, reports[i]);
    }
    if (replicated.count > 0) {
        dotset_subtract(&vnode->pinned, &replicated);
        vnode->pins_changed = vnode->tombstones_due = true;
    }
    dotset_release(&replicated);
}

void vnode_unpin_all(struct vnode *vnode)
{
    vnode->pins_changed = vnode->pins_changed || vnode->pinned.count > 0;
    dotset_release(&vnode->pinned);
}

/* Return and clear the mask of changed reports, numbered as other_reports numbers them. */
static uint32_t take_changed_reports(struct vnode *vnode, unsigned replicas_count, unsigned self)
{
    uint32_t changed = 0;
    unsigned count = 0;

    for (unsigned i = 0; i < replicas_count; i++) {
        if (i != self) {
            if (mask_has(vnode->reports_changed, i)) {
                mask_add(&changed, count);
            }
            count++;
        }
    }
    vnode->reports_changed = 0;
    return MUTANT(reports_ignored) ? 0 : changed;
}

void vnode_set_hold(struct vnode *vnode, const struct dotset *dots)
{
    vnode->is_held = dots != NULL;
    dotset_release(&vnode->held);
    if (dots != NULL) {
        dotset_copy(&vnode->held, dots);
    }
    dotlog_rescan(&vnode->log);
}

void vnode_note_cursor_write(struct vnode *vnode, struct dot dot)
{
    enum { INTERVALS_MAX = 128 }; /* A forgotten dot costs each consumer one more write. */

    if (vnode->cursor_dots.count >= INTERVALS_MAX) {
        dotset_release(&vnode->cursor_dots);
    }
    (void)dotset_add(&vnode->cursor_dots, dot);
}

uint32_t vnode_collect_log(struct vnode *vnode, struct segments *segments, unsigned replicas_count,
                           unsigned self)
{
    const struct dotset *reports[VNODE_REPLICAS_MAX + 1];
    unsigned count = 0;
    uint32_t dropped = 0;

    if (vnode->log.count == 0) {
        return 0;
    }
    if (other_reports(vnode, replicas_count, self, reports, &count)) {
        uint32_t changed = take_changed_reports(vnode, replicas_count, self);
        if (vnode->is_held) {
            reports[count++] = &vnode->held;
        }
        dropped = dotlog_collect(&vnode->log, segments, reports, count, changed);
    } else {
        vnode->log.kept = vnode->log.entries.size;
    }
    ASSERT((vnode->log.count == 0) == (vnode->log.entries.size == 0));
    vnode->checkpoint_due = vnode->checkpoint_due || dropped > 0;
    return dropped;
}

uint32_t vnode_truncate_log(struct vnode *vnode, struct segments *segments, size_t bytes_max)
{
    uint32_t dropped = dotlog_truncate(&vnode->log, segments, bytes_max);

    vnode->checkpoint_due = vnode->checkpoint_due || dropped > 0;
    return dropped;
}

bool vnode_is_replicated(const struct vnode *vnode, struct dot dot, unsigned replicas_count,
                         unsigned self)
{
    ASSERT(replicas_count <= VNODE_REPLICAS_MAX);
    for (unsigned i = 0; i < replicas_count; i++) {
        if (i != self && (!vnode->report_valid[i] || !dotset_has(&vnode->reports[i], dot))) {
            return false;
        }
    }
    return dotset_has(&vnode->vector, dot);
}

bool vnode_may_collect_tombstones(const struct vnode *vnode, unsigned replicas_count, unsigned self)
{
    const struct dotset *reports[VNODE_REPLICAS_MAX];
    unsigned count = 0;

    if (!other_reports(vnode, replicas_count, self, reports, &count)) {
        return false;
    }
    for (unsigned i = 0; i < count; i++) {
        if (!dotset_covers(&vnode->vector, reports[i]) && !MUTANT(gc_before_covered)) {
            return false;
        }
    }
    return true;
}

bool vnode_reports_cover(const struct vnode *vnode, const struct dotset *dots,
                         unsigned replicas_count, unsigned self)
{
    const struct dotset *reports[VNODE_REPLICAS_MAX];
    unsigned count = 0;
    bool covered = other_reports(vnode, replicas_count, self, reports, &count);

    for (unsigned i = 0; i < count && covered; i++) {
        covered = dotset_covers(reports[i], dots);
    }
    return covered;
}

/* Return true if `tombstone` hides counters. It must then stay until a quorum has deleted them. */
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

bool vnode_collect_tombstones(const struct vnode *vnode, struct object *object,
                              unsigned replicas_count, unsigned self)
{
    const struct dotset *reports[VNODE_REPLICAS_MAX];
    unsigned count = 0;
    bool removed = false;

    if (!other_reports(vnode, replicas_count, self, reports, &count)) {
        return false;
    }
    for (uint32_t i = object->versions_count; i > 0; i--) {
        const struct version *version = &object->versions[i - 1];
        bool deletes = version_deletes(version);
        bool covered =
            deletes && !hides_counters(object, version) && dotset_has(&vnode->vector, version->dot);
        for (unsigned j = 0; j < count && covered; j++) {
            covered = dotset_has(reports[j], version->dot);
        }
        if (covered) {
            object_remove(object, version->dot);
            removed = true;
        }
    }
    return removed;
}

/* An entry is the newest timestamp of the record's tombstones u64, the key's size u32, and the key.
 */
void vnode_note_tombstone(struct vnode *vnode, struct bytes key, const struct object *object,
                          bool fresh)
{
    uint64_t timestamp = 0;

    for (uint32_t i = 0; i < object->versions_count; i++) {
        if (version_deletes(&object->versions[i])) {
            timestamp = MAX(timestamp, object->versions[i].timestamp);
        }
    }
    buf_put_be64(&vnode->tombstones, timestamp);
    buf_put_be32(&vnode->tombstones, (uint32_t)key.size);
    buf_put_bytes(&vnode->tombstones, key);
    vnode->tombstones_count++;
    vnode->tombstones_due = vnode->tombstones_due || fresh;
}

struct bytes vnode_next_tombstone(struct reader *in)
{
    (void)reader_be64(in);
    return reader_bytes(in, reader_be32(in));
}

/* All earlier dots of the actor are added too, which keeps the set at one interval per actor. */
bool vnode_note_stored(struct vnode *vnode, struct dot dot)
{
    ASSERT(dot.counter > 0);
    if (dotset_has(&vnode->stored, dot) || MUTANT(drain_ignores_orphans)) {
        return false;
    }
    dotset_add_interval(&vnode->stored, (struct dotset_interval){dot.actor, 1, dot.counter});
    return true;
}

void vnode_mark_changed(struct vnode *vnode)
{
    vnode->vector_version++;
}

void vnode_set_filling(struct vnode *vnode, bool is_filling)
{
    vnode->is_filling = is_filling;
}

void vnode_claim(struct vnode *vnode, const struct dotset *dots)
{
    ASSERT(dots != &vnode->vector);
    dotset_join(&vnode->vector, dots);
}

void vnode_note_reported(struct vnode *vnode, unsigned replica, uint32_t round)
{
    ASSERT(replica < VNODE_REPLICAS_MAX);
    ASSERT(vnode->sent_version[replica] <= vnode->vector_version);
    vnode->sent_version[replica] = vnode->vector_version;
    vnode->sent_round[replica] = round;
}

void vnode_report_again(struct vnode *vnode, unsigned replica)
{
    ASSERT(replica < VNODE_REPLICAS_MAX);
    vnode->sent_version[replica] = 0;
}

bool vnode_set_peer_behind(struct vnode *vnode, unsigned replica, bool behind)
{
    ASSERT(replica < VNODE_REPLICAS_MAX);
    bool was_behind = mask_has(vnode->peers_behind, replica);

    if (behind) {
        mask_add(&vnode->peers_behind, replica);
    } else {
        mask_remove(&vnode->peers_behind, replica);
    }
    return was_behind && !behind;
}

bool vnode_set_peer_excluded(struct vnode *vnode, unsigned replica, bool excluded)
{
    ASSERT(replica < VNODE_REPLICAS_MAX);
    bool was_excluded = mask_has(vnode->peers_excluded, replica);

    if (excluded) {
        mask_add(&vnode->peers_excluded, replica);
    } else {
        mask_remove(&vnode->peers_excluded, replica);
    }
    vnode->peers_rebuilding &= vnode->peers_excluded;
    return was_excluded && !excluded;
}

void vnode_set_peers_rebuilding(struct vnode *vnode, uint32_t replicas, bool rebuilding)
{
    uint32_t before = vnode->peers_rebuilding;

    ASSERT(replicas >> VNODE_REPLICAS_MAX == 0);
    vnode->peers_rebuilding = rebuilding ? before | replicas : before & ~replicas;
}

void vnode_set_peer_awaits_hints(struct vnode *vnode, unsigned replica, bool awaits)
{
    ASSERT(replica < VNODE_REPLICAS_MAX);
    if (awaits) {
        mask_add(&vnode->peers_awaiting_hints, replica);
    } else if (mask_has(vnode->peers_awaiting_hints, replica)) {
        mask_remove(&vnode->peers_awaiting_hints, replica);
        vnode->tombstones_due = true;
    }
}

void vnode_set_hint_wait_epoch(struct vnode *vnode, uint64_t epoch)
{
    vnode->hint_wait_epoch = epoch;
    vnode->vector_version++;
    vnode->tombstones_due = true;
}

void vnode_reset_peer_status(struct vnode *vnode)
{
    vnode->peers_excluded = vnode->peers_behind = vnode->peers_rebuilding = 0;
}

void vnode_on_replicas(struct vnode *vnode)
{
    for (unsigned i = 0; i < VNODE_REPLICAS_MAX; i++) {
        vnode_discard_report(vnode, i);
    }
    vnode_reset_peer_status(vnode);
    vnode->reports_changed = vnode->peers_awaiting_hints = 0;
    vnode->tombstones_due = true;
    dotlog_rescan(&vnode->log);
}

void vnode_recheck_tombstones(struct vnode *vnode)
{
    vnode->tombstones_due = true;
}

struct bytes vnode_take_tombstones(struct vnode *vnode, uint32_t budget, uint64_t collectable,
                                   struct arena *arena, uint32_t *count)
{
    struct bytes queued = buf_bytes(&vnode->tombstones);
    struct reader in = reader_of(queued);

    for (*count = 0; *count < budget && reader_left(&in) > 0 && be64_at(in.at) < collectable;
         ++*count) {
        (void)vnode_next_tombstone(&in);
    }
    size_t size = queued.size - reader_left(&in);
    struct bytes taken = arena_copy_bytes(arena, (struct bytes){queued.data, size});
    buf_consume(&vnode->tombstones, size);
    vnode->tombstones_count -= *count;
    /* A recent tombstone needs only time. If the budget has ended instead, the caller goes on. */
    vnode->tombstones_due = *count < budget && vnode->tombstones_count > 0;
    ASSERT((vnode->tombstones_count == 0) == (vnode->tombstones.size == 0));
    return taken;
}

void vnode_clear_tombstones(struct vnode *vnode, size_t keep_size)
{
    buf_clear_shrink(&vnode->tombstones, keep_size);
    vnode->tombstones_count = 0;
}
