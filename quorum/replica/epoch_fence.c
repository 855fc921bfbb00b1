/* quorum/replica/epoch_fence.c - refuses messages of older epochs, and defers those of newer
 * ones. */
#include "quorum/replica/epoch_fence.h"

#include "base/mutant.h"
#include "quorum/env/env.h"
#include "quorum/env/send.h"
#include "quorum/vnode/layer.h"

void fence_init(struct fence *fence, struct vnode_layer *layer)
{
    *fence = (struct fence){.env = layer->env, .vnodes = &layer->vnodes};
    deferred_init(&fence->deferred);
}

void fence_release(struct fence *fence)
{
    deferred_release(&fence->deferred);
}

void fence_open(struct fence *fence, uint16_t partition)
{
    uint64_t epoch = fence->env->replicas[partition].epoch;
    struct list ready;

    ASSERT(partition < fence->env->options.partitions_count);
    list_init(&ready);
    LIST_FOR_SAFE (link, after, &fence->deferred.all) {
        struct deferred_message *deferred = CONTAINER_OF(link, struct deferred_message, link);
        if (deferred->message->partition == partition && deferred->message->epoch <= epoch) {
            list_remove(link);
            list_push_back(&ready, link);
        }
    }
    deferred_dispatch(fence->env, &fence->deferred, &ready);
}

bool fence_passes(struct fence *fence, uint16_t from, const struct message *message)
{
    struct env *env = fence->env;
    uint64_t epoch = env->replicas[message->partition].epoch;
    enum epoch_rule rule = message_row(message->type)->epoch;
    bool awaited = rule == EPOCH_FENCED;

    ASSERT(message->epoch != epoch);
    if (rule == EPOCH_NONE || rule == EPOCH_ANY) {
        return true;
    }
    if (message->epoch > epoch) {
        report_newer_epoch(env, from, message->partition, message->epoch);
        if (message->type == MESSAGE_CHUNK_REQUEST && MUTANT(handoff_unfenced)) {
            return true;
        }
        if (awaited) {
            deferred_add(&fence->deferred, from, message);
        }
        return rule == EPOCH_NOTED;
    }
    if (rule == EPOCH_NOTED || MUTANT(no_fence)) {
        return true;
    }
    env->stats.older_epoch_requests += awaited;
    if (awaited) {
        send_refusal(env, from, message, REFUSE_EPOCH);
    }
    return false;
}
