/* quorum/coordinator/replicate.c - the write phase: sends a write to the replicas, and waits for W
 * durable acknowledgements. */
#include "quorum/coordinator/replicate.h"

#include "base/mutant.h"
#include "quorum/coordinator/coordinator.h"
#include "quorum/coordinator/request.h"
#include "quorum/env/env.h"
#include "quorum/round/messages.h"
#include "quorum/vnode/group_commit.h"

/* Return the form of the write that is sent first, or NULL if that is the write itself. */
static struct message *short_form_of(struct request *request)
{
    const struct message *write = request->write.message;

    if (request->upload_name.id == 0 || !request_stores_value(request) ||
        write->type != MESSAGE_WRITE || write->write.versions_count != 1 ||
        write->write.versions->kind != VERSION_VALUE) {
        return request->write.short_form;
    }
    struct message *short_form = round_short_form(&request->round, write);
    short_form->write.upload = &request->upload_name;
    return short_form;
}

void replicate_start(struct coordinator *coordinator, struct request *request, uint64_t sequence)
{
    const struct round_write write = {
        .message = request->write.message,
        .short_form = short_form_of(request),
        .sequence = sequence,
        .small = request_is_small(request),
        .sloppy = request_is_sloppy(request),
        .ordered = request_is_ordered(request),
    };

    request_move(coordinator, request, REQUEST_WRITING);
    request->wait_sequence = sequence;
    round_write(&request->round, &write);
}

void replicate_finish(struct coordinator *coordinator, struct request *request)
{
    const struct round *round = &request->round;
    uint32_t only_hinted = round_hinted(round) & ~round->counted;
    struct op_result *result = &request->result;

    ASSERT(request->state == REQUEST_WRITING);
    result->needed = round->w.needed[0];
    result->got = (uint8_t)replica_count((round->counted | only_hinted) & round->w.sets[0]);
    result->fallbacks = (uint8_t)replica_count(only_hinted & round->w.sets[0]);
    if (request_is_sloppy(request) && result->got < result->needed) {
        /* Old replicas have served as fallbacks: see tally_sloppy. */
        result->fallbacks = (uint8_t)(result->fallbacks + result->needed - result->got);
        result->got = result->needed;
    }
    result->held = result->fallbacks == 0;
    coordinator->env->stats.sloppy_writes += result->fallbacks > 0;
    request_finish(coordinator, request, OUTCOME_DONE);
}

/* -- The local sync. */

/* The limit is above those at which the requests of peers are refused. */
bool replicate_may_await_disk(const struct coordinator *coordinator, size_t waiters_count)
{
    return waiters_count < 4 * (size_t)coordinator->env->config->requests_max;
}

/* A read that need not be linearizable replies while its repair is still in flight. */
static void send_repair(struct coordinator *coordinator, struct request *request, uint64_t sequence)
{
    ASSERT(request->write.message->type == MESSAGE_REPAIR);
    if (request->op.one_round) {
        round_broadcast(&request->round, request->write.message);
        request_finish(coordinator, request, OUTCOME_DONE);
    } else {
        replicate_start(coordinator, request, sequence);
    }
}

static void on_durable(void *context, const struct durable_waiter *waiter)
{
    struct coordinator *coordinator = context;
    struct request *request = request_find(coordinator, waiter->id);

    if (request == NULL || coordinator->commit->durable < request->wait_sequence) {
        return; /* The request has ended, or has restarted and waits for a later batch. */
    }
    if (request->state == REQUEST_REPLYING) {
        request_finish(coordinator, request, request->outcome);
    } else if (request->state == REQUEST_REPAIRING) {
        send_repair(coordinator, request, request->wait_sequence);
    }
}

static void wait_until_durable(struct coordinator *coordinator, struct request *request,
                               uint64_t sequence)
{
    struct durable_waiter waiter = {
        .on_durable = on_durable, .context = coordinator, .id = request->round.pending.id};

    ASSERT(sequence > coordinator->commit->durable);
    request->wait_sequence = sequence;
    if (replicate_may_await_disk(coordinator, coordinator->commit->waiters_count)) {
        group_commit_wait(coordinator->commit, sequence, waiter);
    }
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
    if (sequence <= coordinator->commit->durable) {
        send_repair(coordinator, request, sequence);
    } else {
        wait_until_durable(coordinator, request, sequence);
    }
}
