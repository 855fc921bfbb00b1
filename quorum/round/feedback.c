#include "quorum/round/feedback.h"

#include "base/time_units.h"
#include "quorum/env/env.h"
#include "quorum/env/members.h"

/* A quick refusal must not make the other replicas look slow. REFUSE_BUSY makes the member slow. */
static void observe_refusal(struct vnode_layer *layer, uint16_t from, const struct message *message)
{
    struct env *env = layer->env;
    struct member *member = &env->members[from];
    enum refuse_reason reason = message->refusal.reason;

    for (unsigned kind = 0; kind < LATENCY_KINDS; kind++) {
        latency_refused(&member->latencies[kind], message->request, env->now.ns);
    }
    if (reason == REFUSE_BUSY) {
        latency_busy(&member->latencies[LATENCY_READ], env->now.ns);
        member->busy_until_ns = env->now.ns + env->config->request_timeout_ms * NS_PER_MS;
    } else if (reason == REFUSE_CATCHING_UP) {
        health_note_peer_excluded(&layer->health, message->partition, from, true);
    } else if (reason == REFUSE_DISK_FULL && member->disk_space == DISK_SPACE_OK) {
        member_set_disk_space(env, from, DISK_SPACE_LOW); /* Until its next ping. */
    }
}

void feedback_observe(struct vnode_layer *layer, uint16_t from, const struct message *message)
{
    if (message->type == MESSAGE_READ_RESPONSE) {
        member_on_response(layer->env, from, LATENCY_READ, message->request);
    } else if (message->type == MESSAGE_ACKS || message->refusal.reason == REFUSE_LATE) {
        member_on_response(layer->env, from, LATENCY_ACK, message->request);
        /* The yes to a transaction that only reads is an acknowledgement too. */
        member_on_response(layer->env, from, LATENCY_READ, message->request);
    } else {
        ASSERT(message->type == MESSAGE_REFUSE);
        observe_refusal(layer, from, message);
    }
}
