/* quorum/env/deferred.c - messages that wait for a newer epoch or for a large value. */
#include "quorum/env/deferred.h"

#include "quorum/env/env.h"
#include "quorum/record/message.h"

enum { PARKED_MAX = 1024, PARKED_BYTES_MAX = 16 * 1024 * 1024 };

void deferred_init(struct deferred_queue *parking)
{
    *parking = (struct deferred_queue){0};
    list_init(&parking->all);
}

void deferred_drop(struct deferred_queue *parking, struct deferred_message *parked)
{
    list_remove(&parked->link);
    parking->count--;
    parking->bytes -= parked->size;
    arena_release(&parked->arena);
    mem_free(parked);
}

static struct deferred_message *first_of(const struct list *parked)
{
    return CONTAINER_OF(parked->next, struct deferred_message, link);
}

void deferred_release(struct deferred_queue *parking)
{
    while (!list_empty(&parking->all)) {
        deferred_drop(parking, first_of(&parking->all));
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
    return size + (message->type == MESSAGE_FORWARD ? message->forward.op.value.size : 0);
}

void deferred_add(struct deferred_queue *parking, uint16_t from, const struct message *message)
{
    size_t size = size_of(message);

    while (!list_empty(&parking->all) &&
           (parking->count >= PARKED_MAX || parking->bytes + size > PARKED_BYTES_MAX)) {
        deferred_drop(parking, first_of(&parking->all));
    }
    struct deferred_message *parked = mem_alloc_zero(1, sizeof(*parked));
    arena_init(&parked->arena, 1024);
    parked->message = message_copy(message, &parked->arena);
    parked->from = from;
    parked->size = size;
    list_push_back(&parking->all, &parked->link);
    parking->count++;
    parking->bytes += size;
}

void deferred_dispatch(struct env *env, struct deferred_queue *parking, struct list *ready)
{
    while (!list_empty(ready)) {
        struct deferred_message *parked = first_of(ready);
        dispatch_again(env, parked->from, parked->message);
        deferred_drop(parking, parked);
    }
}

void dispatch_again(struct env *env, uint16_t from, const struct message *message)
{
    env->dispatcher.dispatch(env->dispatcher.context, from, message);
}
