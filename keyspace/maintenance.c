/* keyspace/maintenance.c - scrubs and rebuilds on request, and the steps of actor GC. */
#include "keyspace/maintenance.h"

#include "keyspace/modules.h"
#include "keyspace/snapshot/description.h"
#include "quorum/replica/actor_fence.h"
#include "quorum/scrub/compare.h"
#include "quorum/vnode/vnodes.h"

unsigned quorum_actors_max(const struct quorum *quorum)
{
    return vnodes_actors_max(&quorum->vnode.vnodes);
}

unsigned quorum_closed_generation(const struct quorum *quorum)
{
    return vnodes_closed_generation(&quorum->vnode.vnodes);
}

bool quorum_actor_gc_is_ready(struct quorum *quorum, struct now now, unsigned generation)
{
    env_set_now(&quorum->env, now);
    return actor_gc_is_ready(&quorum->actor_gc, generation);
}

void quorum_set_actor_fence(struct quorum *quorum, unsigned generation)
{
    actor_fence_set(&quorum->fence, generation);
}

bool quorum_actor_fence_was_hit(const struct quorum *quorum)
{
    return actor_fence_was_hit(&quorum->fence);
}

void quorum_close_generation(struct quorum *quorum, uint16_t index, unsigned generation)
{
    ASSERT(index < quorum->env.options.partitions_count);
    env_enter(&quorum->env, quorum->env.now);
    vnode_close_generation(&quorum->vnode.vnodes, index, generation);
    env_leave(&quorum->env);
}

void quorum_verify(struct quorum *quorum, struct now now, uint32_t first, uint32_t last,
                   struct verify_result *out)
{
    env_set_now(&quorum->env, now);
    scrub_verify(&quorum->scrub, first, last, out);
}

uint32_t quorum_scrub(struct quorum *quorum, struct now now, uint16_t first, uint16_t last)
{
    ASSERT(first <= last);
    ASSERT(last < quorum->env.options.partitions_count);
    env_set_now(&quorum->env, now);
    return disk_scan_request_range(&quorum->disk_scan, first, last);
}

void quorum_on_corrupt_file(struct quorum *quorum, struct now now)
{
    env_enter(&quorum->env, now);
    disk_scan_on_corrupt_file(&quorum->disk_scan);
    env_leave(&quorum->env);
}

bool quorum_has_corrupt_file(const struct quorum *quorum)
{
    return quorum->vnode.health.file_corrupt;
}

unsigned quorum_largest_keys(const struct quorum *quorum, uint8_t database,
                             struct large_key out[LARGEST_KEYS_MAX])
{
    return disk_scan_largest(&quorum->disk_scan, database, out);
}

void quorum_visit_flushes(const struct quorum *quorum,
                          void (*visit)(void *context, const struct kept_flush *flush),
                          void *context)
{
    kept_flushes_visit(&quorum->kept, visit, context);
}

bool quorum_rebuild(struct quorum *quorum, struct now now, uint16_t partition)
{
    ASSERT(partition < quorum->env.options.partitions_count);
    env_enter(&quorum->env, now);
    bool result = rebuild_request(&quorum->scrub, partition);
    env_leave(&quorum->env);
    return result;
}

void quorum_describe_snapshot(struct quorum *quorum, struct now now, const uint8_t cluster_id[16],
                              uint8_t feature_level, struct buf *out)
{
    env_set_now(&quorum->env, now);
    snapshot_description_encode(&quorum->txn.voter, cluster_id, feature_level, out);
}

uint32_t quorum_begin_background_step(struct quorum *quorum, struct now now,
                                      struct throttle_stream *stream, uint32_t units_max,
                                      uint64_t *retry_ns)
{
    struct env *env = &quorum->env;
    uint32_t units = 0;

    env_enter(env, now);
    if (throttle_permits(env, stream, retry_ns)) {
        throttle_begin(env, stream);
        units = throttle_step_units(env, units_max);
    }
    env_leave(env);
    return units;
}

void quorum_end_background_step(struct quorum *quorum, struct now now,
                                struct throttle_stream *stream, uint64_t began_ns, uint64_t units)
{
    env_set_now(&quorum->env, now);
    throttle_end(stream, units);
    throttle_charge(&quorum->env, began_ns);
}
