/* quorum/env/send.c - sends messages to other members. */
#include "quorum/env/send.h"

#include "quorum/env/env.h"

/* -- Relays (relay.h). */

void send_through_relay(struct env *env, uint16_t relay, uint16_t member,
                        const struct message *message)
{
    const struct member *self = &env->members[env->options.self];
    struct buf body;

    buf_init(&body, SIZE_MAX);
    message_encode(message, &body);
    struct message outer = {
        .type = MESSAGE_RELAY,
        .partition = message->partition,
        .read_number = message->read_number,
        .request = message->request,
        .relay = {.sender = env->options.self,
                  .receiver = member,
                  .admitted = self->admitted,
                  .store_epoch = self->store_epoch,
                  .wall_ms = wall_clock_reported_ms(env),
                  .type = (uint8_t)message->type,
                  .epoch = env->replicas[message->partition].epoch,
                  .body = buf_bytes(&body)},
    };
    send_message(env, relay, &outer);
    buf_release(&body);
}

/* The ids of each process begin at a random value, so those of two members rarely meet. If they do,
 * a response takes one more way than it needs, or is lost. */
static uint64_t key_of_request(uint16_t member, uint64_t id)
{
    return id ^ (uint64_t)member << 48;
}

void send_note_relay(struct env *env, uint16_t relay, uint16_t member, uint64_t id)
{
    env->members[member].has_used_relay = true;
    recent_map_set(&env->relays, key_of_request(member, id), relay + 1ULL);
}

static void return_if_relayed(struct env *env, uint16_t member, uint64_t id,
                              const struct message *response)
{
    uint64_t found = recent_map_get(&env->relays, key_of_request(member, id));

    if (found != 0) {
        send_through_relay(env, (uint16_t)(found - 1), member, response);
    }
}

static void return_through_relays(struct env *env, uint16_t member, const struct message *message)
{
    if (message->type == MESSAGE_ACKS) {
        for (uint32_t i = 0; i < message->acks.ids_count; i++) {
            const struct message ack = {.type = MESSAGE_ACKS, .acks = {&message->acks.ids[i], 1}};
            return_if_relayed(env, member, message->acks.ids[i], &ack);
        }
    } else if (message->type == MESSAGE_READ_RESPONSE || message->type == MESSAGE_REFUSE ||
               message->type == MESSAGE_TXN_PROMISE) {
        return_if_relayed(env, member, message->request, message);
    }
}

/* -- Direct messages. */

static void announce_trace(struct env *env, uint16_t member, enum message_type type)
{
    struct message message = {.type = MESSAGE_TRACE, .hlc = env->hlc};

    if (tracer_on_send(&env->tracer, member, type, &message.trace)) {
        env->options.io.send(env->options.io.context, member, &message);
    }
}

void send_message(struct env *env, uint16_t member, struct message *message)
{
    ASSERT(member < env->options.members_count);
    if (env->tracer.current != 0) {
        announce_trace(env, member, message->type);
    }
    message->hlc = env->hlc;
    if (message->partition < env->options.partitions_count) {
        message->epoch = env->replicas[message->partition].epoch;
    }
    env->options.io.send(env->options.io.context, member, message);
    if (env->members[member].has_used_relay) {
        return_through_relays(env, member, message);
    }
}

void send_transit_notice(struct env *env, uint16_t member, struct message_in_transit notice)
{
    const struct quorum_io *io = &env->options.io;

    if (member != env->options.self) {
        send_message(env, member,
                     &(struct message){.type = MESSAGE_IN_TRANSIT, .in_transit = notice});
        return;
    }
    for (uint32_t i = 0; i < notice.ids_count; i++) {
        pending_on_transit(env, notice.ids[i], notice.cause);
    }
    if (io->in_transit != NULL) {
        io->in_transit(io->context);
    }
}

void send_refusal(struct env *env, uint16_t to, const struct message *message,
                  enum refuse_reason reason)
{
    ASSERT(reason != 0);
    ASSERT(message->type != MESSAGE_REFUSE);
    struct message refusal = {
        .type = MESSAGE_REFUSE,
        .partition = message->partition,
        .request = message->request,
        .read_number = message->read_number,
        .refusal.reason = reason,
    };
    send_message(env, to, &refusal);
}

void report_newer_epoch(struct env *env, uint16_t from, uint16_t partition, uint64_t epoch)
{
    const struct quorum_io *io = &env->options.io;

    ASSERT(partition < env->options.partitions_count);
    env->stats.newer_epoch_messages++;
    if (io->behind != NULL) {
        io->behind(io->context, from, partition, epoch);
    }
}
