/* quorum/env/send.c - sends messages to other members. */
#include "quorum/env/send.h"

#include "quorum/env/env.h"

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
