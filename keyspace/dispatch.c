/* keyspace/dispatch.c - routes each incoming message to its module. */
#include "keyspace/dispatch.h"

#include "keyspace/modules.h"
#include "keyspace/scan/scan_replica.h"
#include "quorum/anti_entropy/pull.h"
#include "quorum/coordinator/coordinator.h"
#include "quorum/env/hlc.h"
#include "quorum/env/placement.h"
#include "quorum/env/relay.h"
#include "quorum/env/snitch.h"
#include "quorum/env/throttle.h"
#include "quorum/env/upload.h"
#include "quorum/replica/actor_fence.h"
#include "quorum/replica/missed_writes.h"
#include "quorum/round/feedback.h"
#include "quorum/transfer/transfers.h"
#include "txn/commit/read.h"

static void on_response(struct keyspace *keyspace, uint16_t from, const struct message *message)
{
    feedback_observe(&keyspace->vnode, from, message);
    (void)pending_on_response(&keyspace->env, from, message);
}

static void on_acks(struct keyspace *keyspace, uint16_t from, const struct message *message)
{
    struct message ack = {.type = MESSAGE_ACKS};

    for (uint32_t i = 0; i < message->acks.ids_count; i++) {
        ack.request = message->acks.ids[i];
        on_response(keyspace, from, &ack);
    }
}

/* A member that refuses background work may well serve clients, so it is not avoided for that. */
static void on_refuse(struct keyspace *keyspace, uint16_t from, const struct message *message)
{
    if (!pending_is_background(&keyspace->env, message->request)) {
        feedback_observe(&keyspace->vnode, from, message);
    }
    (void)pending_on_response(&keyspace->env, from, message);
}

static void on_in_transit(struct keyspace *keyspace, uint16_t from, const struct message *message)
{
    const struct message_in_transit *body = &message->in_transit;

    (void)from;
    for (uint32_t i = 0; i < body->ids_count; i++) {
        pending_on_transit(&keyspace->env, body->ids[i], body->cause);
    }
    for (uint32_t i = 0; i < body->pulls_count; i++) {
        pull_on_transit(&keyspace->anti_entropy, body->pulls[i]);
    }
}

bool keyspace_transit_concerns_clients(const struct keyspace *keyspace,
                                       const struct message_in_transit *notice)
{
    for (uint32_t i = 0; i < notice->ids_count; i++) {
        if (!pending_is_background(&keyspace->env, notice->ids[i])) {
            return true;
        }
    }
    return false;
}

/* Check what the decoder cannot, because it depends on the cluster. */
static bool message_is_valid(const struct env *env, const struct message *message)
{
    return message->partition < env->options.partitions_count &&
           (!message_row(message->type)->has_key ||
            partition_of_key(env, message->key) == message->partition) &&
           (message->type != MESSAGE_HINT || message->hint.target < env->options.members_count);
}

static void on_relay(struct keyspace *keyspace, uint16_t from, const struct message *message)
{
    struct message inner;

    if (!relay_on_message(&keyspace->env, from, message, &inner) ||
        !message_is_valid(&keyspace->env, &inner)) {
        return;
    }
    const struct message *restored = upload_restore(&keyspace->env, message->relay.sender, &inner);
    if (restored != NULL) {
        message_dispatch(keyspace, message->relay.sender, restored);
    }
}

void message_dispatch(void *context, uint16_t from, const struct message *message)
{
    struct keyspace *keyspace = context;

    ASSERT(from < keyspace->env.options.members_count);
    ASSERT(message->partition < keyspace->env.options.partitions_count);
    if ((message->epoch != keyspace->env.replicas[message->partition].epoch &&
         !fence_passes(&keyspace->fence, from, message)) ||
        !actor_fence_passes(&keyspace->fence, from, message)) {
        return;
    }
    switch (message->type) {
#define MESSAGE_OF(number, NAME, name, tag, key, epoch, handler, module)                           \
    case MESSAGE_##NAME:                                                                           \
        (void)handler(module, from, message);                                                      \
        return;
#include "quorum/record/message_table.h"
    case MESSAGE_END:
        return;
    }
}

void keyspace_on_message(struct keyspace *keyspace, struct now now, uint16_t from,
                         const struct message *message)
{
    env_set_now(&keyspace->env, now);
    ASSERT(from < keyspace->env.options.members_count);
    if (!message_is_valid(&keyspace->env, message)) {
        return; /* The peer is faulty: the handshake has checked its partition count. */
    }
    env_enter(&keyspace->env, now);
    hlc_observe(&keyspace->env, message->hlc);
    struct tracer *tracer = &keyspace->env.tracer;
    bool is_traced = keyspace->env.members[from].announced.trace != 0;
    uint64_t outer =
        tracer_enter(tracer, is_traced ? tracer_on_arrival(tracer, from, message->type) : 0);
    message = upload_restore(&keyspace->env, from, message);
    if (message != NULL && store_epoch_is_current(&keyspace->store_epochs, from, message)) {
        message_dispatch(keyspace, from, message);
    }
    tracer_leave(tracer, outer);
    env_leave(&keyspace->env);
}
