/* quorum/vnode/health.c - which local partitions are corrupt or may have lost records. */
#include "quorum/vnode/health.h"

#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/vnode/commit.h"
#include "quorum/vnode/observer.h"
#include "quorum/vnode/orphan_set.h"
#include "quorum/vnode/quarantine.h"
#include "quorum/vnode/status.h"
#include "quorum/vnode/summary.h"
#include "quorum/vnode/vnodes.h"
#include "ring/slot.h"

#include <string.h>

enum {
    RETRY_HEAL_MS = 4000, /* Doubled each time, up to half a minute: something may not be mended. */
    RETRY_DOUBLED_MAX = 3,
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
    health->mismatch = UINT32_MAX;
}

void health_release(struct health *health)
{
    mem_free(health->partitions);
}

void health_mark_corrupt(struct health *health, uint16_t partition, const char *what)
{
    struct env *env = health->env;
    struct partition_health *suspect = &health->partitions[partition];

    if (suspect->corrupt || !placement_has_other_copy(env, partition) ||
        vnode_sync_reason(health->vnodes, partition) == SYNC_CORRUPT ||
        replica_index(env, partition, env->options.self) < 0) {
        return;
    }
    suspect->corrupt = true;
    health->corrupt_count++;
    health_recheck(health);
    env->stats.scrub_corrupt_vnodes++;
    env_log(env, 2, "partition %u is damaged here and will be healed from its other owners: %s",
            partition, what);
}

void health_on_unreadable(struct health *health, struct bytes key)
{
    if (!key_has_slot(key)) {
        return;
    }
    uint16_t partition = partition_of_key(health->env, key);
    if (vnode_sync_reason(health->vnodes, partition) == SYNC_DROPPING ||
        (health->env->replicas[partition].self < 0 && !health->vnodes->handoffs[partition].keeps)) {
        /* It is being deleted, or was: nobody would ever give it up. The first pass misses it. */
        if (!summary_is_complete(health->summary)) {
            summary_forget_total(health->summary);
        }
        return;
    }
    quarantine_add(health->quarantine, key);
    health_mark_corrupt(health, partition, "a record is unreadable");
}

void health_recheck(struct health *health)
{
    if (health->corrupt_count + health->unverified_count > 0) {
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

/* The partition has been read, or is healed: what is there is all there was. */
static void health_clear_loss(struct health *health, uint16_t partition)
{
    struct partition_health *suspect = &health->partitions[partition];

    if (suspect->loss != LOSS_NONE) {
        suspect->loss = LOSS_NONE;
        commit_put_meta(health->commit, record_name(health, partition), NULL);
    }
}

void health_on_intact(struct health *health, uint16_t partition)
{
    struct partition_health *suspect = &health->partitions[partition];

    suspect->tries = 0;
    suspect->not_before_ns = 0;
    if (!suspect->corrupt) {
        health_clear_loss(health, partition);
    }
    if (suspect->corrupt && !placement_has_other_copy(health->env, partition)) {
        suspect->corrupt = false; /* What could not be read was replaced, or given up. */
        health->corrupt_count--;
    }
}

void health_on_replicas(struct health *health, uint16_t partition)
{
    struct env *env = health->env;
    struct partition_health *suspect = &health->partitions[partition];

    suspect->since_ns = 0;
    bool owner = env->replicas[partition].self >= 0;
    if (!owner) {
        health_clear_loss(health, partition);
    }
    if (suspect->corrupt && !owner) {
        suspect->corrupt = false;
        health->corrupt_count--;
    }
    if ((!owner && !health->vnodes->handoffs[partition].keeps) ||
        !placement_has_other_copy(env, partition)) {
        health_set_verified(health, partition); /* There is nobody left to ask, or who asks. */
    }
    if (suspect->discarded && (!owner || placement_has_other_copy(env, partition))) {
        suspect->discarded = false;
        health_mark_corrupt(health, partition, "others have what was given up");
    }
}

void health_on_rebuild(struct health *health, uint16_t partition)
{
    struct partition_health *suspect = &health->partitions[partition];
    uint64_t wait_ms = (uint64_t)RETRY_HEAL_MS << suspect->tries;

    /* The cache may hold what is on the disk no more: the sums would not follow what is saved. */
    summary_invalidate(health->summary, partition);

    health_set_verified(health, partition);
    health_clear_loss(health, partition);
    if (suspect->corrupt) { /* Not when it begins anew. */
        suspect->tries = (uint8_t)MIN(suspect->tries + 1, (int)RETRY_DOUBLED_MAX);
        suspect->not_before_ns = health->env->now.ns + wait_ms * 1000000;
        suspect->corrupt = false;
        suspect->since_ns = 0;
        health->corrupt_count--;
    }
}

void health_suspect_loss(struct health *health, uint16_t partition, bool sure)
{
    struct partition_health *suspect = &health->partitions[partition];
    enum loss lacks = sure ? LOSS_CERTAIN : LOSS_SUSPECTED;

    if (!placement_has_other_copy(health->env, partition)) {
        return;
    }
    if (lacks > suspect->loss) {
        suspect->loss = lacks;
        commit_set_meta(health->commit, record_name(health, partition),
                        sure ? BYTES_LITERAL("2") : BYTES_LITERAL("1"));
        vnodes_notify_suspect(health->vnodes, partition);
    }
    if (sure) {
        health_mark_corrupt(health, partition, "a record has vanished from the disk");
    }
}

enum err health_recover(struct health *health, uint16_t partition, struct bytes value)
{
    if (partition >= health->env->options.partitions_count || value.size != 1) {
        return ERR_MALFORMED;
    }
    health->partitions[partition].loss = value.data[0] == '2' ? LOSS_CERTAIN : LOSS_SUSPECTED;
    return OK;
}

void health_on_start(struct health *health, uint16_t partition)
{
    enum loss lacks = health->partitions[partition].loss;

    if (lacks == LOSS_CERTAIN) {
        health_suspect_loss(health, partition, true);
    } else if (lacks ==
               LOSS_SUSPECTED) { /* The sum of all contents tells: scrub/startup_check.c. */
        vnodes_notify_suspect(health->vnodes, partition);
    }
}

bool health_checksums_reliable(const struct health *health)
{
    return health->quarantine->records.count == 0 && health->corrupt_count == 0 &&
           memchr(health->summary->unreliable, true, SLOTS_COUNT) == NULL;
}

void health_update_total(struct health *health)
{
    if (health->unverified_count == 0 && summary_is_complete(health->summary) &&
        health_checksums_reliable(health)) {
        summary_accept_total(health->summary);
    }
}

void health_on_emptied(struct health *health, uint16_t partition)
{
    summary_on_emptied(health->summary, partition);
    health_set_verified(health, partition);
    health_update_total(health);
}

bool health_is_unverified(const struct health *health, uint16_t partition)
{
    return health->partitions[partition].unverified;
}

bool health_may_lack_siblings(const struct health *health, uint16_t partition)
{
    return health_is_unverified(health, partition) ||
           health->partitions[partition].loss != LOSS_NONE;
}

/* A plain value or tombstone alone was written after all that may be lacking, and replaced it. */
bool health_may_lack(const struct health *health, uint16_t partition, const struct object *object)
{
    const struct version *only = object->versions;

    for (uint32_t i = 0; i < object->versions_count; i++) {
        if ((object->versions[i].flags & VERSION_CAUSAL) != 0) {
            return health_may_lack_siblings(health, partition);
        }
    }
    return health_is_unverified(health, partition) &&
           (object->versions_count != 1 || only->kind > VERSION_STRING);
}

void health_set_verified(struct health *health, uint16_t partition)
{
    struct partition_health *suspect = &health->partitions[partition];

    if (suspect->unverified) {
        suspect->unverified = false;
        health->unverified_count--;
        health_update_total(health);
    }
}

/* Return the replica index of `member`, or -1 unless this node is a replica too. Only replicas are
 * told when another one has caught up, so any other node would keep a stale status forever. */
static int peer_replica_index(const struct health *health, uint16_t partition, uint16_t member)
{
    return health->env->replicas[partition].self >= 0
               ? replica_index(health->env, partition, member)
               : -1;
}

void health_note_peer_syncing(struct health *health, uint16_t partition, uint16_t member, bool on)
{
    int owner = peer_replica_index(health, partition, member);

    if (owner >= 0 &&
        vnode_set_peer_syncing(&health->vnodes->partitions[partition], (unsigned)owner, on)) {
        orphan_set_retry(health->orphans);
        health_recheck(health);
    }
}

void health_note_peer_rebuilding(struct health *health, uint16_t partition, uint16_t member)
{
    int owner = peer_replica_index(health, partition, member);

    if (owner >= 0) {
        vnode_set_peers_rebuilding(&health->vnodes->partitions[partition], 1U << owner, true);
    }
}

void health_set_unverified(struct health *health, uint16_t partition)
{
    health->unverified_count += !health->partitions[partition].unverified;
    health->partitions[partition].unverified = true;
}

void health_set_outlier(struct health *health, uint16_t partition, uint64_t since_ns)
{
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

void health_set_mismatch(struct health *health, uint32_t partition)
{
    health->mismatch = partition;
}

void health_set_file_corrupt(struct health *health, bool corrupt)
{
    health->file_corrupt = corrupt;
}
