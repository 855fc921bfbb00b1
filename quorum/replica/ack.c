/* quorum/replica/ack.c - acknowledges a write to its coordinator once the write is durable. */
#include "quorum/replica/ack.h"

#include "base/mutant.h"
#include "quorum/env/env.h"
#include "quorum/env/send.h"
#include "quorum/vnode/group_commit.h"
#include "quorum/vnode/vnodes.h"

/* Return true if the sender waits for a reply and may count this vnode. */
static bool may_confirm(struct vnodes *vnodes, uint16_t to, const struct message *write)
{
    struct env *env = vnodes->env;

    ASSERT(to < env->options.members_count);
    if (write->request == 0) {
        return false;
    }
    if (vnode_is_excluded(vnodes, write->partition) && !MUTANT(catch_up_acks_writes)) {
        env->stats.replica_rejected_syncing++;
        send_refusal(env, to, write, REFUSE_CATCHING_UP);
        return false;
    }
    return true;
}

enum refuse_reason replica_write_refusal(const struct vnodes *vnodes, uint16_t partition)
{
    if (!vnode_refuses_requests(vnodes, partition)) {
        return 0;
    }
    return vnode_is_excluded(vnodes, partition) ? REFUSE_CATCHING_UP : REFUSE_FILLING;
}

void replica_refuse_late(struct vnodes *vnodes, uint16_t to, const struct message *refused,
                         uint64_t sequence)
{
    const struct message refusal = {.type = MESSAGE_REFUSE,
                                    .partition = refused->partition,
                                    .request = refused->request,
                                    .refusal.reason = REFUSE_LATE};

    if (may_confirm(vnodes, to, refused)) {
        send_when_durable(vnodes->commit, to, &refusal, sequence);
    }
}

void replica_ack(struct vnodes *vnodes, uint16_t to, const struct message *acked, uint64_t sequence)
{
    struct env *env = vnodes->env;
    uint64_t request = acked->request;

    ASSERT(sequence <= vnodes->commit->sequence);
    if (!may_confirm(vnodes, to, acked)) {
        return;
    }
    if (sequence <= vnodes->commit->durable || MUTANT(ack_unsynced)) {
        struct message message = {.type = MESSAGE_ACKS, .acks = {&request, 1}};
        send_message(env, to, &message);
        return;
    }
    group_commit_ack_when_durable(vnodes->commit, sequence, to, request);
}
