/* keyspace/maintenance.c - scrubs and rebuilds on request, and the steps of actor GC. */
#include "keyspace/maintenance.h"

#include "keyspace/modules.h"
#include "keyspace/snapshot/description.h"
#include "quorum/replica/actor_fence.h"
#include "quorum/scrub/compare.h"
#include "quorum/transfer/data_loss.h"
#include "quorum/vnode/vnodes.h"

unsigned keyspace_actors_max(const struct keyspace *keyspace)
{
    return vnodes_actors_max(&keyspace->vnode.vnodes);
}

unsigned keyspace_closed_generation(const struct keyspace *keyspace)
{
    return vnodes_closed_generation(&keyspace->vnode.vnodes);
}

bool keyspace_actor_gc_is_ready(struct keyspace *keyspace, struct now now, unsigned generation)
{
    env_set_now(&keyspace->env, now);
    return actor_gc_is_ready(&keyspace->actor_gc, generation);
}

void keyspace_set_actor_fence(struct keyspace *keyspace, unsigned generation)
{
    actor_fence_set(&keyspace->fence, generation);
}

bool keyspace_actor_fence_was_hit(const struct keyspace *keyspace)
{
    return actor_fence_was_hit(&keyspace->fence);
}

void keyspace_close_generation(struct keyspace *keyspace, uint16_t index, unsigned generation)
{
    ASSERT(index < keyspace->env.options.partitions_count);
    env_enter(&keyspace->env, keyspace->env.now);
    vnode_close_generation(&keyspace->vnode.vnodes, index, generation);
    env_leave(&keyspace->env);
}

void keyspace_verify(struct keyspace *keyspace, struct now now, uint32_t first, uint32_t last,
                     struct verify_result *out)
{
    env_set_now(&keyspace->env, now);
    scrub_verify(&keyspace->scrub, first, last, out);
}

uint32_t keyspace_scrub(struct keyspace *keyspace, struct now now, uint16_t first, uint16_t last)
{
    ASSERT(first <= last);
    ASSERT(last < keyspace->env.options.partitions_count);
    env_set_now(&keyspace->env, now);
    return disk_scan_request_range(&keyspace->disk_scan, first, last);
}

void keyspace_on_corrupt_file(struct keyspace *keyspace, struct now now)
{
    env_enter(&keyspace->env, now);
    disk_scan_on_corrupt_file(&keyspace->disk_scan);
    env_leave(&keyspace->env);
}

void keyspace_set_corrupt_slots(struct keyspace *keyspace, uint32_t first_slot, uint32_t end_slot)
{
    set_aside_locate(&keyspace->scrub.set_aside, first_slot, end_slot);
}

void keyspace_check_records(struct keyspace *keyspace, struct now now,
                            const struct quorum_scanned *entries, size_t count, bool omits_payloads)
{
    env_set_now(&keyspace->env, now);
    disk_scan_check_records(&keyspace->disk_scan, entries, count, omits_payloads);
}

bool keyspace_has_corrupt_file(const struct keyspace *keyspace)
{
    return keyspace->vnode.health.file_corrupt;
}

uint64_t keyspace_set_aside_proof(const struct keyspace *keyspace)
{
    return set_aside_proof(&keyspace->scrub.set_aside);
}

uint64_t keyspace_replicas_digest(const struct keyspace *keyspace)
{
    return set_aside_current_digest(&keyspace->scrub.set_aside);
}

bool keyspace_sees_damaged_replica(const struct keyspace *keyspace)
{
    return set_aside_sees_damage(&keyspace->scrub.set_aside);
}

void keyspace_set_old_store(struct keyspace *keyspace, bool exists)
{
    data_loss_set_old_store(&keyspace->transfers, exists);
}

unsigned keyspace_largest_keys(const struct keyspace *keyspace, uint8_t database,
                               struct large_key out[LARGEST_KEYS_MAX])
{
    return disk_scan_largest(&keyspace->disk_scan, database, out);
}

void keyspace_visit_flushes(const struct keyspace *keyspace,
                            void (*visit)(void *context, const struct kept_flush *flush),
                            void *context)
{
    kept_flushes_visit(&keyspace->kept, visit, context);
}

bool keyspace_rebuild(struct keyspace *keyspace, struct now now, uint16_t partition)
{
    ASSERT(partition < keyspace->env.options.partitions_count);
    env_enter(&keyspace->env, now);
    bool result = rebuild_request(&keyspace->scrub, partition);
    env_leave(&keyspace->env);
    return result;
}

void keyspace_describe_snapshot(struct keyspace *keyspace, struct now now,
                                const uint8_t cluster_id[16], uint8_t feature_level,
                                struct buf *out)
{
    env_set_now(&keyspace->env, now);
    snapshot_description_encode(&keyspace->txn.voter, cluster_id, feature_level, out);
}

uint32_t keyspace_begin_background_step(struct keyspace *keyspace, struct now now,
                                        struct throttle_stream *stream, uint32_t units_max,
                                        uint64_t *retry_ns)
{
    struct env *env = &keyspace->env;
    uint32_t units = 0;

    env_enter(env, now);
    if (throttle_permits(env, stream, retry_ns)) {
        throttle_begin(env, stream);
        units = throttle_step_units(env, units_max);
    }
    env_leave(env);
    return units;
}

void keyspace_end_background_step(struct keyspace *keyspace, struct now now,
                                  struct throttle_stream *stream, uint64_t began_ns, uint64_t units)
{
    env_set_now(&keyspace->env, now);
    throttle_end(stream, units);
    throttle_charge(&keyspace->env, began_ns);
}
