/* quorum/vnode/observer.c - events that the vnode layer publishes to the layers above it. */
#include "quorum/vnode/observer.h"

#include "quorum/env/env.h"
#include "quorum/vnode/vnodes.h"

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

void vnodes_notify_load(const struct vnodes *vnodes, struct bytes key, const struct object *object)
{
    for (unsigned i = 0; i < vnodes->observers_count; i++) {
        const struct vnode_observer *observer = &vnodes->observers[i];
        if (observer->on_load != NULL) {
            observer->on_load(observer->context, key, object);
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
                             const struct version *version)
{
    for (unsigned i = 0; i < vnodes->observers_count; i++) {
        const struct vnode_observer *observer = &vnodes->observers[i];
        if (observer->on_collected != NULL) {
            observer->on_collected(observer->context, key, version);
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

void vnodes_notify_counted(const struct vnodes *vnodes)
{
    for (unsigned i = 0; i < vnodes->observers_count; i++) {
        const struct vnode_observer *observer = &vnodes->observers[i];
        if (observer->on_counted != NULL) {
            observer->on_counted(observer->context);
        }
    }
}
