/* quorum/env/deferred.c - messages that wait for a newer epoch. */
#include "quorum/env/deferred.h"

#include "quorum/env/env.h"
#include "quorum/record/message.h"

enum { DEFERRED_MAX = 1024, DEFERRED_BYTES_MAX = 16 * 1024 * 1024 };

void deferred_init(struct deferred_queue *queue)
{
    *queue = (struct deferred_queue){0};
    list_init(&queue->all);
}

void deferred_drop(struct deferred_queue *queue, struct deferred_message *deferred)
{
    ASSERT(queue->count > 0);
    ASSERT(queue->bytes >= deferred->size);
    list_remove(&deferred->link);
    queue->count--;
    queue->bytes -= deferred->size;
    arena_release(&deferred->arena);
    mem_free(deferred);
}

static struct deferred_message *first_of(const struct list *deferred)
{
    ASSERT(!list_empty(deferred));
    return CONTAINER_OF(deferred->next, struct deferred_message, link);
}

void deferred_release(struct deferred_queue *queue)
{
    while (!list_empty(&queue->all)) {
        deferred_drop(queue, first_of(&queue->all));
    }
}

static size_t size_of(const struct message *message)
{
    uint32_t count;
    const struct version *versions = message_versions(message, &count);
    size_t size = 1024 + message->key.size + (size_t)message_keys_bytes(message);

    for (uint32_t i = 0; i < count; i++) {
        size += versions[i].payload.size;
    }
    size += message->type == MESSAGE_BULK_WRITE ? message->bulk_write.batch.size : 0;
    return size + (message->type == MESSAGE_FORWARD ? message->forward.op.value.size : 0);
}

void deferred_add(struct deferred_queue *queue, uint16_t from, const struct message *message)
{
    size_t size = size_of(message);

    while (!list_empty(&queue->all) &&
           (queue->count >= DEFERRED_MAX || queue->bytes + size > DEFERRED_BYTES_MAX)) {
        deferred_drop(queue, first_of(&queue->all));
    }
    struct deferred_message *deferred = mem_alloc_zero(1, sizeof(*deferred));
    arena_init(&deferred->arena, 1024);
    deferred->message = message_copy(message, &deferred->arena);
    deferred->from = from;
    deferred->size = size;
    list_push_back(&queue->all, &deferred->link);
    queue->count++;
    queue->bytes += size;
}

void deferred_dispatch(struct env *env, struct deferred_queue *queue, struct list *ready)
{
    while (!list_empty(ready)) {
        struct deferred_message *deferred = first_of(ready);
        dispatch_again(env, deferred->from, deferred->message);
        deferred_drop(queue, deferred);
    }
}

void dispatch_again(struct env *env, uint16_t from, const struct message *message)
{
    ASSERT(from < env->options.members_count);
    env->dispatcher.dispatch(env->dispatcher.context, from, message);
}
