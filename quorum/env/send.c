/* quorum/env/send.c - sends messages to other members. */
#include "quorum/env/send.h"

#include "quorum/env/env.h"

void send_message(struct env *env, uint16_t member, struct message *message)
{
    ASSERT(member < env->options.members_count);
    message->hlc = env->hlc;
    if (message->partition < env->options.partitions_count) {
        message->epoch = env->replicas[message->partition].epoch;
    }
    env->options.io.send(env->options.io.context, member, message);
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
