/* quorum/replica/actor_fence.c - refuses unknown dots of old actors while actor GC
 * (scrub/actor_gc.c) is in progress. */
#include "quorum/replica/actor_fence.h"

#include "quorum/env/env.h"
#include "quorum/env/send.h"
#include "quorum/replica/epoch_fence.h"
#include "quorum/vnode/vnodes.h"

void actor_fence_set(struct fence *fence, unsigned generation)
{
    fence->promised = generation;
    fence->hit = false;
}

bool actor_fence_was_hit(const struct fence *fence)
{
    return fence->hit;
}

static bool is_unknown(const struct fence *fence, const struct dotset *vector, struct dot dot)
{
    return actor_generation(dot.actor) < fence->promised && !dotset_has(vector, dot);
}

static bool brings_unknown(const struct fence *fence, const struct message *message)
{
    const struct vnode *partition = &fence->vnodes->partitions[message->partition];
    const struct dotset *vector = &partition->vector;
    bool brings = message->type == MESSAGE_WRITE || message->type == MESSAGE_REPAIR ||
                  message->type == MESSAGE_HINT || message->type == MESSAGE_PULL_RESPONSE ||
                  message->type == MESSAGE_BULK_WRITE;
    bool unknown = false;

    ASSERT(fence->promised > 0);
    if (!brings || partition->transfer != NULL) {
        return false;
    }
    if (message->type == MESSAGE_BULK_WRITE) { /* Any of its dots may be unknown. */
        return actor_generation(message->bulk_write.first.actor) < fence->promised;
    }
    uint32_t versions_count, keys_count;
    const struct version *versions = message_versions(message, &versions_count);
    const struct message_key *keys = message_keys(message, &keys_count);

    for (uint32_t i = 0; i < versions_count; i++) {
        unknown = unknown || is_unknown(fence, vector, versions[i].dot);
    }
    if (message->type == MESSAGE_WRITE) {
        for (uint32_t i = 0; i < message->write.joined_count; i++) {
            unknown = unknown || is_unknown(fence, vector, message->write.joined[i]);
        }
    }
    if (message->type == MESSAGE_PULL_RESPONSE) {
        for (uint32_t i = 0; i < message->pull_response.logged_count; i++) {
            unknown = unknown || is_unknown(fence, vector, message->pull_response.logged[i].dot);
        }
    }
    for (uint32_t i = 0; i < keys_count; i++) {
        for (uint32_t j = 0; j < keys[i].versions_count; j++) {
            unknown = unknown || is_unknown(fence, vector, keys[i].versions[j].dot);
        }
    }
    return unknown;
}

bool actor_fence_admits(struct fence *fence, uint16_t index, const struct object *object)
{
    bool unknown = false;

    ASSERT(index < fence->env->options.partitions_count);
    for (uint32_t i = 0; i < object->versions_count; i++) {
        unknown = unknown || is_unknown(fence, &fence->vnodes->partitions[index].vector,
                                        object->versions[i].dot);
    }
    fence->hit = fence->hit || unknown;
    return !unknown;
}

bool actor_fence_passes(struct fence *fence, uint16_t from, const struct message *message)
{
    if (fence->promised == 0 || !brings_unknown(fence, message)) {
        return true;
    }
    fence->hit = true;
    if (message->type != MESSAGE_PULL_RESPONSE) {
        send_refusal(fence->env, from, message, REFUSE_BUSY);
    }
    return false;
}
