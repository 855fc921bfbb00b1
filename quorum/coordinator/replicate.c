/* quorum/coordinator/replicate.c - the write phase: sends a write to the replicas, and waits for W
 * durable acknowledgements. */
#include "quorum/coordinator/replicate.h"

#include "base/mutant.h"
#include "quorum/coordinator/coordinator.h"
#include "quorum/coordinator/request.h"
#include "quorum/coordinator/sloppy.h"
#include "quorum/env/env.h"
#include "quorum/env/latency.h"
#include "quorum/env/members.h"
#include "quorum/env/placement.h"
#include "quorum/env/send.h"
#include "quorum/vnode/commit.h"
#include "quorum/vnode/intent_index.h"

static void wait_until_durable(struct coordinator *coordinator, struct request *request,
                               uint64_t sequence);
static void count_ack(struct coordinator *coordinator, struct request *request, unsigned replica);

/* -- Sending. */

void replicate_start(struct coordinator *coordinator, struct request *request)
{
    ASSERT(request->write.message->type == MESSAGE_WRITE);
    ASSERT(request->write.acked == 0);
    request_move(coordinator, request, REQUEST_WRITING);
    request_set_timer(coordinator, request, request->deadline_ns);
    wait_until_durable(coordinator, request, coordinator->commit->sequence);
    replicate_send_all(coordinator, request);
    if (MUTANT(ack_unsynced)) {
        count_ack(coordinator, request, request->self);
    }
}

void replicate_send_all(struct coordinator *coordinator, struct request *request)
{
    uint32_t targets =
        request_live(coordinator, request) & request_with_space(coordinator, request);

    for (unsigned i = 0; i < request->replicas_count; i++) {
        if (i != request->self && (targets >> i & 1) != 0) {
            replicate_send(coordinator, request, i);
        }
    }
    sloppy_send(coordinator, request);
}

void replicate_send(struct coordinator *coordinator, struct request *request, unsigned replica)
{
    struct env *env = coordinator->env;
    struct request_write *write = &request->write;

    ASSERT(request->state == REQUEST_WRITING);
    ASSERT(replica < request->replicas_count);
    uint16_t member = request->replicas[replica];
    write->sent |= 1U << replica;
    latency_sent(&env->members[member].latencies[LATENCY_ACK], request->id, env->now.ns);
    send_message(env, member, write->short_form != NULL ? write->short_form : write->message);
}

/* -- Acknowledgements. */

void replicate_on_ack(struct coordinator *coordinator, uint16_t from, uint64_t id)
{
    struct env *env = coordinator->env;
    struct request *request = request_find(coordinator, id & ~HINT_ID);

    member_on_response(env, from, LATENCY_ACK, id);
    if (request == NULL || request->state != REQUEST_WRITING) {
        return;
    }
    int replica = replica_index(env, request->partition, from);
    if ((id & HINT_ID) != 0) {
        sloppy_on_ack(coordinator, request, from);
    } else if (replica >= 0) {
        count_ack(coordinator, request, (unsigned)replica);
    }
}

static void count_ack(struct coordinator *coordinator, struct request *request, unsigned replica)
{
    ASSERT(replica < request->replicas_count || replica == REQUEST_NOT_REPLICA);
    if (MUTANT(ack_twice) && (request->write.acked >> replica & 1) != 0) {
        request->write.acked |= 1U << ((replica + 1) % request->replicas_count);
    }
    request->write.acked |= 1U << replica;
    replicate_count_acks(coordinator, request);
}

void replicate_count_acks(struct coordinator *coordinator, struct request *request)
{
    uint32_t durable = request->write.acked | request->write.hinted;
    uint32_t only_hinted = durable & ~request->write.acked;
    struct op_result *result = &request->result;

    ASSERT(request->state == REQUEST_WRITING);
    if (durable == 0 || (!request_has_quorum(request, durable, request->w) && !MUTANT(w_ignored))) {
        return;
    }
    result->needed = request->w[0];
    result->got = (uint8_t)replica_count(durable & request->sets[0]);
    result->fallbacks = (uint8_t)replica_count(only_hinted & request->sets[0]);
    result->held = result->fallbacks == 0;
    coordinator->env->stats.sloppy_writes += result->fallbacks > 0;
    request_finish(coordinator, request, OUTCOME_DONE);
}

/* -- The local sync. */

static void on_intents_resolved(void *context, const struct intent_waiter *waiter)
{
    struct request *request = request_find(context, waiter->id);

    if (request != NULL && request->state == REQUEST_WRITING) {
        count_ack(context, request, request->self);
    }
}

/* Rule 5 of model/txn_model.py: like every replica, this node acknowledges a write only once the
 * intents below it are resolved. */
static void count_own_ack(struct coordinator *coordinator, struct request *request)
{
    const struct intent_waiter waiter = {
        .on_resolved = on_intents_resolved, .context = coordinator, .id = request->id};

    if (!intent_index_wait_below(coordinator->intents, request->write.message, waiter)) {
        count_ack(coordinator, request, request->self);
    }
}

/* A read that need not be linearizable replies while its repair is still in flight. */
static void send_repair(struct coordinator *coordinator, struct request *request)
{
    ASSERT(request->write.message->type == MESSAGE_REPAIR);
    request_move(coordinator, request, REQUEST_WRITING);
    replicate_send_all(coordinator, request);
    if (request->op.one_round) {
        request_finish(coordinator, request, OUTCOME_DONE);
    } else {
        count_own_ack(coordinator, request);
    }
}

static void on_durable(void *context, const struct durable_waiter *waiter)
{
    struct coordinator *coordinator = context;
    struct request *request = request_find(coordinator, waiter->id);

    if (request == NULL || coordinator->commit->durable < request->wait_sequence) {
        return; /* The request has ended, or has restarted and waits for a later batch. */
    }
    if (request->state == REQUEST_WRITING) {
        stopwatch_charge(&request->stopwatch, coordinator->env->now.ns, WAIT_DISK);
        count_own_ack(coordinator, request);
    } else if (request->state == REQUEST_REPLYING) {
        request_finish(coordinator, request, request->outcome);
    } else if (request->state == REQUEST_REPAIRING) {
        send_repair(coordinator, request);
    }
}

static void wait_until_durable(struct coordinator *coordinator, struct request *request,
                               uint64_t sequence)
{
    struct durable_waiter waiter = {
        .on_durable = on_durable, .context = coordinator, .id = request->id};

    ASSERT(sequence > coordinator->commit->durable);
    request->wait_sequence = sequence;
    commit_wait(coordinator->commit, sequence, waiter);
}

void replicate_reply_when_durable(struct coordinator *coordinator, struct request *request,
                                  uint64_t sequence)
{
    ASSERT(request->state == REQUEST_DECIDING);
    if (sequence <= coordinator->commit->durable || MUTANT(unsynced_reads)) {
        request_finish(coordinator, request, request->outcome);
        return;
    }
    request_move(coordinator, request, REQUEST_REPLYING);
    wait_until_durable(coordinator, request, sequence);
}

void replicate_repair_when_durable(struct coordinator *coordinator, struct request *request,
                                   uint64_t sequence)
{
    request_move(coordinator, request, REQUEST_REPAIRING);
    request_set_timer(coordinator, request, request->deadline_ns);
    if (sequence <= coordinator->commit->durable) {
        request->wait_sequence = sequence;
        send_repair(coordinator, request);
    } else {
        wait_until_durable(coordinator, request, sequence);
    }
}
