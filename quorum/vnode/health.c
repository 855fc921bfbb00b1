/* quorum/vnode/health.c - which local partitions are corrupt or may have lost records. */
#include "quorum/vnode/health.h"

#include "base/mutant.h"
#include "base/time_units.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/vnode/group_commit.h"
#include "quorum/vnode/orphan_set.h"
#include "quorum/vnode/quarantine.h"
#include "quorum/vnode/summary.h"
#include "quorum/vnode/vnodes.h"
#include "ring/slot.h"

enum {
    REBUILD_BACKOFF_MS = 4000, /* Doubles with each rebuild that does not fix the partition. */
    BACKOFF_DOUBLINGS_MAX = 3,
};

void health_init(struct health *health, struct quarantine *quarantine, struct orphan_set *orphans)
{
    *health = (struct health){
        .env = quarantine->env,
        .commit = quarantine->vnodes->commit,
        .vnodes = quarantine->vnodes,
        .summary = quarantine->summary,
        .quarantine = quarantine,
        .orphans = orphans,
    };
    health->partitions =
        mem_alloc_zero(health->env->options.partitions_count, sizeof(struct partition_health));
}

void health_release(struct health *health)
{
    mem_free(health->partitions);
    mem_free(health->unreadable_slots);
}

void health_mark_corrupt(struct health *health, uint16_t partition, const char *what)
{
    struct env *env = health->env;
    struct partition_health *state = &health->partitions[partition];

    ASSERT(partition < env->options.partitions_count);
    if (state->corrupt || !placement_has_other_copy(env, partition) ||
        vnode_is_in_corruption_rebuild(health->vnodes, partition) ||
        replica_index(env, partition, env->options.self) < 0) {
        return;
    }
    state->corrupt = true;
    health->corrupt_count++;
    ASSERT(health->corrupt_count <= env->options.partitions_count);
    health_recheck(health);
    env->stats.scrub_corrupt_vnodes++;
    env_log(env, LOG_WARNING, "partition %u is corrupt and will be rebuilt from other replicas: %s",
            partition, what);
}

void health_on_unreadable(struct health *health, struct bytes key)
{
    if (!key_has_slot(key)) {
        return;
    }
    uint16_t partition = partition_of_key(health->env, key);
    if (vnode_is_in_cleanup(health->vnodes, partition) ||
        (health->env->replicas[partition].self < 0 && !health->vnodes->handoffs[partition].keeps)) {
        /* The partition is being deleted, so nothing would ever release the key from quarantine. */
        return;
    }
    quarantine_add(health->quarantine, key);
    health_mark_corrupt(health, partition, "a record is unreadable");
}

bool health_is_intact(const struct health *health, uint16_t partition)
{
    const struct partition_health *state = &health->partitions[partition];

    return !state->corrupt && state->loss == LOSS_NONE && state->since_ns == 0;
}

void health_recheck(struct health *health)
{
    if (health->corrupt_count > 0) {
        vnodes_notify_recheck(health->vnodes);
    }
}

static struct bytes record_name(struct health *health, uint16_t partition)
{
    uint8_t *name = arena_alloc(&health->env->step, 3);

    name[0] = 'l';
    be16_set(name + 1, partition);
    return (struct bytes){name, 3};
}

/* Clear the loss state of a partition that has been verified or is being rebuilt. */
static void health_clear_loss(struct health *health, uint16_t partition)
{
    struct partition_health *state = &health->partitions[partition];

    if (state->loss != LOSS_NONE) {
        state->loss = LOSS_NONE;
        group_commit_put_meta(health->commit, record_name(health, partition), NULL);
    }
}

void health_on_intact(struct health *health, uint16_t partition)
{
    struct partition_health *state = &health->partitions[partition];

    state->tries = 0;
    state->not_before_ns = 0;
    if (!state->corrupt) {
        health_clear_loss(health, partition);
    }
    if (state->corrupt && !placement_has_other_copy(health->env, partition)) {
        state->corrupt = false; /* The unreadable records were overwritten or discarded. */
        ASSERT(health->corrupt_count > 0);
        health->corrupt_count--;
    }
}

void health_on_replicas(struct health *health, uint16_t partition)
{
    struct env *env = health->env;
    struct partition_health *state = &health->partitions[partition];

    state->since_ns = 0;
    state->peers_unreadable = 0;
    bool is_replica = env->replicas[partition].self >= 0;
    if (!is_replica ||
        (state->loss == LOSS_MISMATCH && !placement_has_other_copy(env, partition))) {
        health_clear_loss(health, partition);
    }
    if (state->corrupt && !is_replica) {
        state->corrupt = false;
        ASSERT(health->corrupt_count > 0);
        health->corrupt_count--;
    }
    if (state->discarded && (!is_replica || placement_has_other_copy(env, partition))) {
        state->discarded = false;
        health_mark_corrupt(health, partition,
                            "new replicas may have records that were discarded here");
    }
}

void health_on_rebuild(struct health *health, uint16_t partition)
{
    struct partition_health *state = &health->partitions[partition];
    uint64_t wait_ms = (uint64_t)REBUILD_BACKOFF_MS << state->tries;

    ASSERT(state->tries <= BACKOFF_DOUBLINGS_MAX);
    /* The cache may hold records that the disk has lost, so saves would distort the checksums. */
    summary_invalidate(health->summary, partition);
    health_clear_loss(health, partition);
    if (state->corrupt) { /* A rebuild that merely restarts does not extend the backoff. */
        state->tries = (uint8_t)MIN(state->tries + 1, (int)BACKOFF_DOUBLINGS_MAX);
        state->not_before_ns = health->env->now.ns + wait_ms * NS_PER_MS;
        state->corrupt = false;
        state->since_ns = 0;
        ASSERT(health->corrupt_count > 0);
        health->corrupt_count--;
    }
}

static void raise_loss(struct health *health, uint16_t partition, enum loss loss)
{
    const uint8_t digit = (uint8_t)('0' + loss);

    health->partitions[partition].loss = loss;
    group_commit_set_meta(health->commit, record_name(health, partition),
                          (struct bytes){&digit, 1});
}

void health_suspect_loss(struct health *health, uint16_t partition, bool sure)
{
    enum loss loss = sure ? LOSS_CERTAIN : LOSS_SUSPECTED;

    ASSERT(partition < health->env->options.partitions_count);
    if (!placement_has_other_copy(health->env, partition)) {
        return;
    }
    if (loss > health->partitions[partition].loss) {
        raise_loss(health, partition, loss);
        vnodes_notify_suspect(health->vnodes, partition);
    }
    if (sure) {
        health_mark_corrupt(health, partition, "a record is missing from the disk");
    }
}

void health_on_mismatch(struct health *health, uint16_t partition)
{
    health_mark_corrupt(health, partition, "its records do not match their checksums");
    if (health->partitions[partition].corrupt && !health_is_unverified(health, partition) &&
        placement_has_other_copy(health->env, partition) && !MUTANT(mismatch_not_recorded)) {
        raise_loss(health, partition, LOSS_MISMATCH);
    }
}

enum err health_recover(struct health *health, uint16_t partition, struct bytes value)
{
    if (partition >= health->env->options.partitions_count || value.size != 1 ||
        value.data[0] <= '0' || value.data[0] > '0' + LOSS_MISMATCH) {
        return ERR_MALFORMED;
    }
    health->partitions[partition].loss = (enum loss)(value.data[0] - '0');
    return OK;
}

void health_on_start(struct health *health, uint16_t partition)
{
    enum loss loss = health->partitions[partition].loss;

    if (loss >= LOSS_CERTAIN) {
        health_suspect_loss(health, partition, true);
    }
    if (loss == LOSS_SUSPECTED || summary_has_unreliable(health->summary, partition)) {
        vnodes_notify_suspect(health->vnodes, partition);
    }
}

bool health_is_unverified(const struct health *health, uint16_t partition)
{
    return health->partitions[partition].loss == LOSS_MISMATCH;
}

bool health_may_lack_siblings(const struct health *health, uint16_t partition)
{
    return health->partitions[partition].loss != LOSS_NONE;
}

bool health_is_sound(const struct health *health, uint16_t partition)
{
    return !health->file_corrupt && !health->partitions[partition].corrupt &&
           !health_may_lack_siblings(health, partition);
}

/* After a mismatch, even a single plain value may be outdated: the disk may have returned it, or it
 * may have arrived after the loss of its successor (model/silent_loss_model.py). */
bool health_may_lack(const struct health *health, uint16_t partition, const struct object *object)
{
    ASSERT(partition < health->env->options.partitions_count);
    for (uint32_t i = 0; i < object->versions_count; i++) {
        if ((object->versions[i].flags & VERSION_CAUSAL) != 0) {
            return health_may_lack_siblings(health, partition);
        }
    }
    return health_is_unverified(health, partition);
}

/* Return the replica index of `member`, or -1 unless this node is a replica too. Only replicas are
 * told when another one has caught up, so any other node would keep a stale status forever. */
static int peer_replica_index(const struct health *health, uint16_t partition, uint16_t member)
{
    return health->env->replicas[partition].self >= 0
               ? replica_index(health->env, partition, member)
               : -1;
}

void health_note_peer_excluded(struct health *health, uint16_t partition, uint16_t member, bool on)
{
    int replica = peer_replica_index(health, partition, member);

    ASSERT(member < health->env->options.members_count);
    bool was_ready = replica >= 0 && replica_is_ready(health->vnodes, partition, (unsigned)replica);
    health->env->status_changes += on;
    if (replica >= 0 &&
        vnode_set_peer_excluded(&health->vnodes->partitions[partition], (unsigned)replica, on)) {
        orphan_set_retry(health->orphans);
        health_recheck(health);
    }
    if (replica >= 0 && on) {
        vnodes_notify_status(health->vnodes, partition);
    }
    if (was_ready && on) {
        vnodes_notify_replica_excluded(health->vnodes, partition, (unsigned)replica);
    }
}

void health_note_peer_behind(struct health *health, uint16_t partition, uint16_t member, bool on)
{
    int replica = peer_replica_index(health, partition, member);

    if (replica >= 0 &&
        vnode_set_peer_behind(&health->vnodes->partitions[partition], (unsigned)replica, on)) {
        health_recheck(health);
    }
    if (replica >= 0 && on) {
        vnodes_notify_status(health->vnodes, partition);
    }
}

void health_note_peer_rebuilding(struct health *health, uint16_t partition, uint16_t member)
{
    int replica = peer_replica_index(health, partition, member);

    if (replica >= 0) {
        vnode_set_peers_rebuilding(&health->vnodes->partitions[partition],
                                   mask_of((unsigned)replica), true);
    }
}

void health_set_outlier(struct health *health, uint16_t partition, uint64_t since_ns)
{
    ASSERT(since_ns <= health->env->now.ns);
    health->partitions[partition].since_ns = since_ns;
}

void health_note_discarded(struct health *health, uint16_t partition)
{
    health->partitions[partition].discarded = true;
}

void health_allow_rebuild(struct health *health, uint16_t partition)
{
    health->partitions[partition].not_before_ns = 0;
}

void health_reset_backoff(struct health *health, uint16_t partition)
{
    health->partitions[partition].tries = 0;
}

void health_on_corrupt_file(struct health *health)
{
    health->file_corrupt = true;
    env_log(health->env, LOG_ERROR, "a table file of the store is corrupt; %s",
            health->env->n == 1
                ? "there is no other copy: restore a backup"
                : "its partitions or the store will be rebuilt once all other members are up");
    vnodes_notify_recheck(health->vnodes);
}

void health_on_unreadable_range(struct health *health, uint16_t partition, uint32_t first,
                                uint32_t end)
{
    ASSERT(end <= SLOTS_COUNT);
    if (!health->partitions[partition].has_unreadable_range) {
        health->partitions[partition].has_unreadable_range = true;
        vnode_mark_changed(&health->vnodes->partitions[partition]); /* The next report says so. */
    }
    if (health->unreadable_slots == NULL) {
        health->unreadable_slots = mem_alloc_zero(SLOTS_COUNT, sizeof(health->unreadable_slots[0]));
    }
    for (uint32_t slot = first; slot < end; slot++) {
        health->unreadable_slots[slot] = true;
    }
}

bool health_slot_is_unreadable(const struct health *health, uint32_t slot)
{
    ASSERT(slot < SLOTS_COUNT);
    return health->unreadable_slots != NULL && health->unreadable_slots[slot];
}

bool health_has_unreadable_range(const struct health *health, uint16_t partition)
{
    return health->partitions[partition].has_unreadable_range;
}

void health_note_peer_unreadable_range(struct health *health, uint16_t partition, uint16_t member,
                                       bool on)
{
    int replica = peer_replica_index(health, partition, member);

    if (replica >= 0 && on) {
        mask_add(&health->partitions[partition].peers_unreadable, (unsigned)replica);
    } else if (replica >= 0) {
        mask_remove(&health->partitions[partition].peers_unreadable, (unsigned)replica);
    }
}

bool health_any_has_unreadable_range(const struct health *health, uint16_t partition)
{
    return health_has_unreadable_range(health, partition) ||
           health->partitions[partition].peers_unreadable != 0;
}
