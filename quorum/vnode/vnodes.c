/* quorum/vnode/vnodes.c - the vnodes of this node: their dot sets, dot logs and checkpoints. */
#include "quorum/vnode/vnodes.h"

#include "base/mutant.h"
#include "quorum/env/backpressure.h"
#include "quorum/env/env.h"
#include "quorum/env/hlc.h"
#include "quorum/env/members.h"
#include "quorum/env/placement.h"
#include "quorum/record/tally.h"
#include "quorum/vnode/group_commit.h"
#include "quorum/vnode/hint_wait.h"
#include "quorum/vnode/range_tombstone.h"
#include "ring/slot.h"

enum {
    CLOCK_INTERVALS_MAX = 65536,
};

void vnodes_init(struct vnodes *vnodes, struct group_commit *commit)
{
    uint32_t count = commit->env->options.partitions_count;

    ASSERT(count <= UINT16_MAX + 1U);
    *vnodes = (struct vnodes){.env = commit->env, .commit = commit};
    vnodes->partitions = mem_alloc_zero(count, sizeof(struct vnode));
    vnodes->handoffs = mem_alloc_zero(count, sizeof(struct handoff_state));
    for (uint32_t i = 0; i < count; i++) {
        vnode_init(&vnodes->partitions[i]);
    }
    journal_init(&vnodes->journal, commit);
    segments_init(&vnodes->segments);
    log_archive_init(vnodes);
    holds_init(vnodes);
}

void vnodes_release(struct vnodes *vnodes)
{
    for (uint32_t i = 0; i < vnodes->env->options.partitions_count; i++) {
        vnode_release(&vnodes->partitions[i]);
    }
    mem_free(vnodes->partitions);
    mem_free(vnodes->handoffs);
    journal_release(&vnodes->journal);
    segments_release(&vnodes->segments);
    log_archive_release(vnodes);
    holds_release(vnodes);
}

enum err vnode_recover_checkpoint(struct vnodes *vnodes, uint16_t partition, struct bytes value)
{
    struct reader in = reader_of(value);

    if (partition >= vnodes->env->options.partitions_count) {
        return ERR_MALFORMED;
    }
    struct dotset *vector = &vnodes->partitions[partition].vector;
    enum err err = dotset_decode(vector, &in, CLOCK_INTERVALS_MAX);
    return err == OK && !reader_done(&in) ? ERR_MALFORMED : err;
}

enum err vnode_recover_pins(struct vnodes *vnodes, struct bytes number, struct bytes value)
{
    struct reader in = reader_of(value);

    if (number.size != 2 || be16_at(number.data) >= vnodes->env->options.partitions_count) {
        return ERR_MALFORMED;
    }
    struct dotset *pinned = &vnodes->partitions[be16_at(number.data)].pinned;
    return dotset_decode(pinned, &in, UINT32_MAX) == OK && reader_done(&in) ? OK : ERR_MALFORMED;
}

static void recover_entry(struct vnodes *vnodes, uint16_t index, const struct dotlog_entry *entry)
{
    if (entry->segment <= vnodes->handoffs[index].log_floor && !MUTANT(dropped_log_returns)) {
        return; /* The vnode was reset after this segment. */
    }
    (void)dotset_add(&vnodes->partitions[index].vector, entry->dot);
    if (!MUTANT(no_log_after_restart)) {
        dotlog_append(&vnodes->partitions[index].log, &vnodes->segments, entry);
    }
}

enum err vnodes_recover_segment(struct vnodes *vnodes, struct bytes key, struct bytes value)
{
    struct reader in = reader_of(value);

    if (key.size != 8) {
        return ERR_MALFORMED;
    }
    uint64_t segment = be64_at(key.data);
    struct buf replaced;
    buf_init(&replaced, SIZE_MAX);
    while (reader_left(&in) > 0) {
        uint16_t partition = reader_be16(&in);
        struct dotlog_entry entry = {.segment = segment, .replaced = buf_bytes(&replaced)};
        entry.key = dotlog_read_item(&in, &entry.dot);
        in.failed = in.failed || partition >= vnodes->env->options.partitions_count;
        if (in.failed) {
            break;
        }
        if (entry.key.size == 0) {
            dotlog_put_item(&replaced, entry.dot, entry.key);
        } else {
            recover_entry(vnodes, partition, &entry);
            buf_clear(&replaced);
        }
    }
    buf_release(&replaced);
    if (in.failed) {
        return ERR_MALFORMED;
    }
    /* Sequences continue across restarts, so that a new segment never overwrites an old one. */
    group_commit_recover_sequence(vnodes->commit, segment);
    return OK;
}

void vnodes_set_identity(struct vnodes *vnodes, uint64_t actor, uint64_t hlc)
{
    struct env *env = vnodes->env;

    env_set_actor(env, actor);
    hlc_observe(env, hlc);
}

void vnode_log(struct vnodes *vnodes, uint16_t partition, struct dot dot, struct bytes key,
               const struct dot *replaced, uint32_t replaced_count)
{
    ASSERT(partition < vnodes->env->options.partitions_count);
    struct vnode *vnode = &vnodes->partitions[partition];
    const struct bytes no_key = {NULL, 0};
    struct buf unapplied;

    buf_init(&unapplied, SIZE_MAX);
    for (uint32_t i = 0; i < replaced_count && !MUTANT(replaced_not_logged); i++) {
        if (!dotset_has(&vnode->vector, replaced[i])) {
            group_commit_log(vnodes->commit, partition, replaced[i], no_key);
            dotlog_put_item(&unapplied, replaced[i], no_key);
        }
    }
    group_commit_log(vnodes->commit, partition, dot, key);
    const struct dotlog_entry entry = {dot, vnodes->commit->sequence, key, buf_bytes(&unapplied)};
    dotlog_append(&vnode->log, &vnodes->segments, &entry);
    if (unapplied.size > 0) {
        buf_release(&unapplied);
    }
    if (key_is_cursor(key)) {
        vnode_note_cursor_write(vnode, dot);
    }
}

void vnode_checkpoint(struct vnodes *vnodes, uint16_t index)
{
    struct vnode *partition = &vnodes->partitions[index];
    struct buf value;
    char name[32];

    ASSERT(index < vnodes->env->options.partitions_count);
    ASSERT(vnodes->checkpointed <= vnodes->commit->sequence);
    struct arena *arena = &vnodes->env->step;
    buf_init(&value, SIZE_MAX);
    dotset_encode(&partition->vector, &value);
    struct bytes copy = arena_copy_bytes(arena, buf_bytes(&value));
    buf_release(&value);
    name[0] = 'c'; /* The key is "c" and the partition (be16). */
    be16_set((uint8_t *)name + 1, index);
    group_commit_set_meta(vnodes->commit, (struct bytes){(const uint8_t *)name, 3}, copy);
    partition->checkpoint_due = false;
    partition->checkpoint_round = vnodes->round;
    vnodes->checkpointed = vnodes->commit->sequence;
}

void vnode_save_pins(struct vnodes *vnodes, uint16_t index)
{
    struct vnode *vnode = &vnodes->partitions[index];
    struct buf name, value;

    if (!vnode->pins_changed || MUTANT(pins_not_stored)) {
        return;
    }
    buf_init(&name, SIZE_MAX);
    buf_put_bytes(&name, BYTES_LITERAL(PINS_RECORD_PREFIX));
    buf_put_be16(&name, index);
    buf_init(&value, SIZE_MAX);
    dotset_encode(&vnode->pinned, &value);
    const struct bytes encoded = arena_copy_bytes(&vnodes->env->step, buf_bytes(&value));
    group_commit_put_meta(vnodes->commit, arena_copy_bytes(&vnodes->env->step, buf_bytes(&name)),
                          vnode->pinned.count > 0 ? &encoded : NULL);
    buf_release(&name);
    buf_release(&value);
    vnode->pins_changed = false;
}

void vnodes_delete_segments(struct vnodes *vnodes, size_t steps)
{
    for (uint64_t segment = segments_take_dead(&vnodes->segments, vnodes->commit->sequence, &steps);
         segment != 0;
         segment = segments_take_dead(&vnodes->segments, vnodes->commit->sequence, &steps)) {
        uint8_t key[8];
        ASSERT(segment < vnodes->commit->sequence);
        be64_set(key, segment);
        group_commit_put(vnodes->commit, QUORUM_FAMILY_LOG, (struct bytes){key, sizeof(key)}, NULL);
    }
}

bool vnode_resolve_orphans(struct vnodes *vnodes, uint16_t index, const struct dotset *theirs,
                           struct bytes key, struct object *object)
{
    struct env *env = vnodes->env;
    struct vnode *partition = &vnodes->partitions[index];
    uint32_t *places = ARENA_ARRAY(&env->step, uint32_t, object->versions_count);
    uint32_t count = vnode_claim_orphans(partition, object, env->options.actor, theirs, places);

    for (uint32_t i = 0; i < count; i++) {
        const struct version *version = &object->versions[places[i]];
        ASSERT(dotset_has(&partition->vector, version->dot));
        hlc_observe(env, version->timestamp);
        vnode_log(vnodes, index, version->dot, key, NULL, 0);
        if (version->kind == VERSION_TOMBSTONE) {
            vnode_note_tombstone(partition, key, object, true);
        }
        env->stats.orphan_writes_resolved++;
    }
    if (count > 0) {
        vnode_prune_residual(partition, object);
    }
    return count > 0;
}

void vnode_close_generation(struct vnodes *vnodes, uint16_t index, unsigned generation)
{
    struct vnode *partition = &vnodes->partitions[index];

    ASSERT(index < vnodes->env->options.partitions_count);
    if (vnodes->env->replicas[index].self < 0 ||
        (partition->transfer != NULL && !MUTANT(actor_gc_during_transfer)) ||
        generation <= dotset_closed(&partition->vector)) {
        return; /* A transfer brings the closed generation with the sender's dot set. */
    }
    if (partition->is_held) {
        dotset_copy(&partition->before_closing, &partition->vector);
        partition->closed_generation = generation;
    }
    dotset_close(&partition->vector, generation);
    partition->vector_version++;
    partition->tombstones_due = true;
    vnode_checkpoint(vnodes, index); /* In the same batch as the partition's new epoch. */
    vnodes->env->stats.actors_closed++;
}

unsigned vnodes_actors_max(const struct vnodes *vnodes)
{
    unsigned most = 0;

    for (uint32_t p = 0; p < vnodes->env->options.partitions_count; p++) {
        const struct dotset *vector = &vnodes->partitions[p].vector;
        unsigned actors = 0;
        for (uint32_t i = 0; i < vector->count && vector->count > most; i++) {
            uint64_t actor = vector->intervals[i].actor;
            actors += actor != 0 && (i == 0 || actor != vector->intervals[i - 1].actor);
        }
        most = MAX(most, actors);
    }
    return most;
}

unsigned vnodes_closed_generation(const struct vnodes *vnodes)
{
    unsigned closed = 0;

    for (uint32_t p = 0; p < vnodes->env->options.partitions_count; p++) {
        closed = MAX(closed, dotset_closed(&vnodes->partitions[p].vector));
    }
    return closed;
}

bool vnode_add_dot(struct vnodes *vnodes, uint16_t index, struct dot dot, struct bytes key,
                   const struct dot *replaced, uint32_t replaced_count)
{
    struct vnode *partition = &vnodes->partitions[index];

    ASSERT(index < vnodes->env->options.partitions_count);
    if (!dotset_add(&partition->vector, dot)) {
        return false;
    }
    vnode_mark_changed(partition);
    vnode_log(vnodes, index, dot, key, replaced, replaced_count);
    return true;
}

static void notify_hint_wait(const struct vnodes *vnodes, uint16_t partition)
{
    for (unsigned i = 0; i < vnodes->observers_count; i++) {
        if (vnodes->observers[i].on_hint_wait != NULL) {
            vnodes->observers[i].on_hint_wait(vnodes->observers[i].context, partition);
        }
    }
}

void vnode_reset(struct vnodes *vnodes, uint16_t index)
{
    struct vnode *partition = &vnodes->partitions[index];

    dotset_join(&partition->stored, &partition->vector); /* The records stay. */
    journal_add_stored(&vnodes->journal,
                       slot_partition_first(index, vnodes->env->options.partitions_count),
                       &partition->stored);
    dotset_release(&partition->vector);
    dotlog_clear(&partition->log, &vnodes->segments);
    ASSERT(partition->log.count == 0);
    for (unsigned i = 0; i < VNODE_REPLICAS_MAX; i++) {
        vnode_discard_report(partition, i);
    }
    vnode_mark_changed(partition);
    vnode_checkpoint(vnodes, index);
    hint_wait_begin(vnodes, index);
    notify_hint_wait(vnodes, index);
}

void vnodes_begin_round(struct vnodes *vnodes)
{
    vnodes->round++;
    for (unsigned i = 0; i < vnodes->observers_count; i++) {
        if (vnodes->observers[i].on_round != NULL) {
            vnodes->observers[i].on_round(vnodes->observers[i].context);
        }
    }
}

/* -- Events for the layers above. */

void vnodes_observe(struct vnodes *vnodes, struct vnode_observer observer)
{
    ASSERT(vnodes->observers_count < VNODE_OBSERVERS_MAX);
    vnodes->observers[vnodes->observers_count++] = observer;
}

void vnodes_notify_change(const struct vnodes *vnodes, struct bytes key,
                          const struct object *before, const struct object *after)
{
    ASSERT(key_has_slot(key));

    for (unsigned i = 0; i < vnodes->observers_count; i++) {
        const struct vnode_observer *observer = &vnodes->observers[i];
        if (observer->on_change != NULL) {
            observer->on_change(observer->context, key, before, after);
        }
    }
}

void vnodes_notify_scrubbed(const struct vnodes *vnodes, struct bytes key,
                            const struct object *object)
{
    for (unsigned i = 0; i < vnodes->observers_count; i++) {
        const struct vnode_observer *observer = &vnodes->observers[i];
        if (observer->on_scrubbed != NULL) {
            observer->on_scrubbed(observer->context, key, object);
        }
    }
}

void vnodes_notify_discard(const struct vnodes *vnodes, struct bytes key,
                           const struct object *cached)
{
    for (unsigned i = 0; i < vnodes->observers_count; i++) {
        const struct vnode_observer *observer = &vnodes->observers[i];
        if (observer->on_discard != NULL) {
            observer->on_discard(observer->context, key, cached);
        }
    }
}

void vnodes_notify_collected(const struct vnodes *vnodes, struct bytes key,
                             const struct version *version, int64_t wall_ms)
{
    for (unsigned i = 0; i < vnodes->observers_count; i++) {
        const struct vnode_observer *observer = &vnodes->observers[i];
        if (observer->on_collected != NULL) {
            observer->on_collected(observer->context, key, version, wall_ms);
        }
    }
}

void vnodes_notify_replicas(const struct vnodes *vnodes, uint16_t partition)
{
    ASSERT(partition < vnodes->env->options.partitions_count);
    for (unsigned i = 0; i < vnodes->observers_count; i++) {
        const struct vnode_observer *observer = &vnodes->observers[i];
        if (observer->on_replicas != NULL) {
            observer->on_replicas(observer->context, partition);
        }
    }
}

void vnodes_notify_replica_reset(const struct vnodes *vnodes, uint16_t partition, unsigned replica)
{
    ASSERT(replica < vnodes->env->replicas[partition].count);
    for (unsigned i = 0; i < vnodes->observers_count; i++) {
        const struct vnode_observer *observer = &vnodes->observers[i];
        if (observer->on_replica_reset != NULL) {
            observer->on_replica_reset(observer->context, partition, replica);
        }
    }
}

void vnodes_notify_replica_excluded(const struct vnodes *vnodes, uint16_t partition,
                                    unsigned replica)
{
    ASSERT(replica < vnodes->env->replicas[partition].count);
    for (unsigned i = 0; i < vnodes->observers_count; i++) {
        const struct vnode_observer *observer = &vnodes->observers[i];
        if (observer->on_replica_excluded != NULL) {
            observer->on_replica_excluded(observer->context, partition, replica);
        }
    }
}

void vnodes_notify_caught_up(const struct vnodes *vnodes, uint16_t partition)
{
    ASSERT(partition < vnodes->env->options.partitions_count);
    for (unsigned i = 0; i < vnodes->observers_count; i++) {
        const struct vnode_observer *observer = &vnodes->observers[i];
        if (observer->on_caught_up != NULL) {
            observer->on_caught_up(observer->context, partition);
        }
    }
}

void vnodes_notify_status(const struct vnodes *vnodes, uint16_t partition)
{
    ASSERT(partition < vnodes->env->options.partitions_count);
    for (unsigned i = 0; i < vnodes->observers_count; i++) {
        const struct vnode_observer *observer = &vnodes->observers[i];
        if (observer->on_status != NULL) {
            observer->on_status(observer->context, partition);
        }
    }
}

void vnodes_notify_rebuilt(const struct vnodes *vnodes, uint16_t partition)
{
    ASSERT(partition < vnodes->env->options.partitions_count);
    for (unsigned i = 0; i < vnodes->observers_count; i++) {
        const struct vnode_observer *observer = &vnodes->observers[i];
        if (observer->on_rebuilt != NULL) {
            observer->on_rebuilt(observer->context, partition);
        }
    }
}

void vnodes_notify_rebuild(const struct vnodes *vnodes)
{
    for (unsigned i = 0; i < vnodes->observers_count; i++) {
        const struct vnode_observer *observer = &vnodes->observers[i];
        if (observer->on_rebuild != NULL) {
            observer->on_rebuild(observer->context);
        }
    }
}

void vnodes_notify_suspect(const struct vnodes *vnodes, uint16_t partition)
{
    ASSERT(partition < vnodes->env->options.partitions_count);
    for (unsigned i = 0; i < vnodes->observers_count; i++) {
        const struct vnode_observer *observer = &vnodes->observers[i];
        if (observer->on_suspect != NULL) {
            observer->on_suspect(observer->context, partition);
        }
    }
}

void vnodes_notify_scan_failed(const struct vnodes *vnodes, enum err err)
{
    ASSERT(err != OK);
    for (unsigned i = 0; i < vnodes->observers_count; i++) {
        const struct vnode_observer *observer = &vnodes->observers[i];
        if (observer->on_scan_failed != NULL) {
            observer->on_scan_failed(observer->context, err);
        }
    }
}

void vnodes_notify_recheck(const struct vnodes *vnodes)
{
    for (unsigned i = 0; i < vnodes->observers_count; i++) {
        const struct vnode_observer *observer = &vnodes->observers[i];
        if (observer->on_recheck != NULL) {
            observer->on_recheck(observer->context);
        }
    }
}

/* -- Whether a vnode, here or on another replica, counts toward a quorum. */

enum transfer_reason vnode_transfer_reason(const struct vnodes *vnodes, uint16_t partition)
{
    const struct transfer_progress *transfer = vnodes->partitions[partition].transfer;

    return transfer != NULL ? transfer->reason : TRANSFER_NONE;
}

bool vnode_has_lost_data(const struct vnodes *vnodes, uint16_t partition)
{
    return vnode_transfer_reason(vnodes, partition) == TRANSFER_DATA_LOSS;
}

bool vnode_is_in_corruption_rebuild(const struct vnodes *vnodes, uint16_t partition)
{
    return vnode_transfer_reason(vnodes, partition) == TRANSFER_CORRUPT;
}

bool vnode_is_in_cleanup(const struct vnodes *vnodes, uint16_t partition)
{
    return vnode_transfer_reason(vnodes, partition) == TRANSFER_DROPPING;
}

bool replica_is_ready(const struct vnodes *vnodes, uint16_t partition, unsigned replica)
{
    const struct env *env = vnodes->env;
    unsigned count;
    uint16_t member = replicas_of(env, partition, &count)[replica];

    ASSERT(replica < count);
    if (member == env->options.self) {
        return !vnode_is_excluded(vnodes, partition);
    }
    return member_is_live(env, member) &&
           !mask_has(vnodes->partitions[partition].peers_excluded, replica);
}

bool replica_is_current(const struct vnodes *vnodes, uint16_t partition, unsigned replica)
{
    bool is_behind = (int)replica == vnodes->env->replicas[partition].self
                         ? vnode_is_catching_up(vnodes, partition)
                         : mask_has(vnodes->partitions[partition].peers_behind, replica);

    return replica_is_ready(vnodes, partition, replica) && !is_behind;
}

bool vnode_runs_deletes(const struct vnodes *vnodes, uint16_t partition)
{
    const struct env *env = vnodes->env;
    const struct replica_list *replicas = &env->replicas[partition];

    ASSERT(partition < env->options.partitions_count);
    for (int i = 0; i <= replicas->self; i++) {
        if (replica_is_current(vnodes, partition, (unsigned)i) &&
            !replica_is_joining(env, partition, (unsigned)i) &&
            disk_space_at(env, replicas->members[i], true /* deletes */)) {
            return i == replicas->self;
        }
    }
    return false;
}

bool vnode_is_untrusted(const struct vnodes *vnodes, uint16_t partition)
{
    const struct transfer_progress *transfer = vnodes->partitions[partition].transfer;

    return transfer != NULL && transfer->effects.is_untrusted;
}

static bool has_merged(const struct transfer_progress *transfer, struct bytes key)
{
    return transfer != NULL && transfer->position->cursor.size > 0 &&
           bytes_compare(key, buf_bytes(&transfer->position->cursor)) <= 0;
}

bool vnode_transfer_covers(const struct vnodes *vnodes, uint16_t partition, struct bytes key,
                           struct dot dot)
{
    const struct transfer_progress *transfer = vnodes->partitions[partition].transfer;

    return has_merged(transfer, key) && dotset_has(&transfer->position->vector, dot) &&
           !MUTANT(transfer_applies_late_write);
}

/* For the keys that a transfer has merged, its dots count as applied (model/catch_up_model.py). */
const struct dotset *vnode_covered_dots(const struct vnodes *vnodes, struct bytes key,
                                        struct dotset *scratch)
{
    const struct dotset *dots = range_tombstone_dots(vnodes, key, scratch);
    const struct transfer_progress *transfer =
        vnodes->partitions[partition_of_key(vnodes->env, key)].transfer;

    if (!has_merged(transfer, key) || MUTANT(repair_ignores_cursor)) {
        return dots;
    }
    if (dots != scratch) {
        dotset_copy(scratch, dots);
    }
    dotset_join(scratch, &transfer->position->vector);
    return scratch;
}

bool vnodes_lost_data(const struct vnodes *vnodes)
{
    return vnodes->lost_data_count > 0;
}

static uint32_t ready_replicas(const struct vnodes *vnodes, uint16_t partition)
{
    const struct replica_list *list = &vnodes->env->replicas[partition];
    uint32_t mask = 0;

    ASSERT(list->count > 0);
    for (unsigned i = 0; i < list->count; i++) {
        if (replica_is_ready(vnodes, partition, i)) {
            mask_add(&mask, i);
        }
    }
    return mask;
}

static struct tally default_quorum(const struct env *env, uint16_t partition)
{
    return tally_of_r_and_w(&env->replicas[partition], &env->replica_sets[partition]);
}

bool vnode_has_regional_quorum(const struct vnodes *vnodes, uint16_t partition)
{
    const struct env *env = vnodes->env;

    return tally_is_met(
        tally_in_region(default_quorum(env, partition), env->replicas[partition].local, 0),
        ready_replicas(vnodes, partition));
}

bool vnode_is_served(const struct vnodes *vnodes, uint16_t partition)
{
    return vnode_has_quorum(vnodes, partition) ||
           (vnode_has_regional_quorum(vnodes, partition) &&
            options_any_regional(vnodes->env->config) && !MUTANT(region_ready_needs_global));
}

unsigned vnode_ready_count(const struct vnodes *vnodes, uint16_t partition)
{
    return replica_count(ready_replicas(vnodes, partition));
}

bool vnode_has_all_replicas(const struct vnodes *vnodes, uint16_t partition)
{
    for (unsigned i = 0; i < vnodes->env->replicas[partition].count; i++) {
        if (!replica_is_ready(vnodes, partition, i)) {
            return false;
        }
    }
    return true;
}

bool vnode_has_quorum(const struct vnodes *vnodes, uint16_t partition)
{
    return tally_is_met(default_quorum(vnodes->env, partition), ready_replicas(vnodes, partition));
}

bool vnode_has_space(const struct vnodes *vnodes, uint16_t partition, enum disk_space fullest)
{
    const struct env *env = vnodes->env;
    const struct replica_list *list = &env->replicas[partition];
    uint32_t roomy = 0;

    for (unsigned i = 0; i < list->count; i++) {
        if (env->members[list->members[i]].disk_space <= fullest) {
            mask_add(&roomy, i);
        }
    }
    return replica_count(roomy) == list->count ||
           tally_is_met(default_quorum(env, partition), roomy & ready_replicas(vnodes, partition));
}

void vnode_set_transfer(struct vnodes *vnodes, uint16_t partition,
                        const struct transfer_progress *transfer)
{
    ASSERT(transfer == NULL || transfer->reason != TRANSFER_NONE);
    ASSERT(vnodes->lost_data_count > 0 || !vnode_has_lost_data(vnodes, partition));
    vnodes->lost_data_count -= vnode_has_lost_data(vnodes, partition);
    vnodes->partitions[partition].transfer = transfer;
    vnodes->env->status_changes++;
    vnodes->lost_data_count += vnode_has_lost_data(vnodes, partition);
    ASSERT(vnodes->lost_data_count <= vnodes->env->options.partitions_count);
}
