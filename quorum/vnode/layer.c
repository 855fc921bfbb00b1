/* quorum/vnode/layer.c - constructs all modules of this folder. */
#include "quorum/vnode/layer.h"

#include "quorum/env/env.h"

void vnode_layer_init(struct vnode_layer *layer, struct env *env)
{
    layer->env = env;
    group_commit_init(&layer->commit, env);
    vnodes_init(&layer->vnodes, &layer->commit);
    due_index_init(&layer->due, &layer->vnodes);
    readiness_init(&layer->readiness, &layer->vnodes);
    sweep_schedule_init(&layer->schedule, &layer->vnodes, &layer->due);
    summary_init(&layer->summary, &layer->schedule);
    quarantine_init(&layer->quarantine, &layer->summary);
    orphan_set_init(&layer->orphans, &layer->vnodes);
    health_init(&layer->health, &layer->quarantine, &layer->orphans);
    store_init(&layer->store, &layer->health);
    locks_init(&layer->locks, &layer->vnodes);
    checkpoint_init(&layer->checkpoint, layer);
    drops_init(&layer->drops, &layer->store);
}

void vnode_layer_release(struct vnode_layer *layer)
{
    drops_release(&layer->drops);
    checkpoint_release(&layer->checkpoint);
    locks_release(&layer->locks);
    store_release(&layer->store);
    health_release(&layer->health);
    orphan_set_release(&layer->orphans);
    quarantine_release(&layer->quarantine);
    summary_release(&layer->summary);
    sweep_schedule_release(&layer->schedule);
    readiness_release(&layer->readiness);
    vnodes_release(&layer->vnodes);
    due_index_release(&layer->due);
    group_commit_release(&layer->commit);
}
