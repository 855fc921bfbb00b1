/* quorum/coordinator/replicate.c - the write phase: sends a write to the replicas and waits for W
 * durable acknowledgements. */
#include "quorum/coordinator/replicate.h"

#include "base/mutant.h"
#include "quorum/coordinator/coordinator.h"
#include "quorum/coordinator/request.h"
#include "quorum/coordinator/sloppy.h"
#include "quorum/env/env.h"
#include "quorum/env/latency.h"
#include "quorum/env/placement.h"
#include "quorum/env/send.h"
#include "quorum/vnode/commit.h"

void request_send_to(struct coordinator *coordinator, struct request *request, unsigned owner)
{
    struct env *env = coordinator->env;
    struct message *round = request->write.round;

    latency_sent(&env->members[request->owners[owner]].latencies[LATENCY_ACK], request->id,
                 env->now.ns);
    if (round->type != MESSAGE_WRITE || round->write.versions_count > 1 ||
        (round->write.versions[0].flags & VERSION_TTL_UPDATE) == 0 ||
        round->write.versions[0].kind == VERSION_TOMBSTONE) {
        send_message(env, request->owners[owner], round);
        return;
    }
    /* An EXPIRE alone does not carry the value about: see REFUSE_VALUE. */
    struct message message = *round;
    struct version version = round->write.versions[0];
    version.payload = (struct bytes){NULL, 0};
    version.payload_absent = true;
    message.write.versions = &version;
    send_message(env, request->owners[owner], &message);
}

void request_send_round(struct coordinator *coordinator, struct request *request)
{
    uint32_t live = request_live(coordinator, request) & request_room(coordinator, request);

    request->state = REQUEST_WRITING;
    for (unsigned i = 0; i < request->owners_count; i++) {
        if (i != request->self && (live >> i & 1) != 0) {
            request->write.sent |= 1U << i;
            request_send_to(coordinator, request, i);
        }
    }
    sloppy_send(coordinator, request);
}

void request_replicate(struct coordinator *coordinator, struct request *request)
{
    request_arm(coordinator, request, request->deadline_ns);
    request->wait_sequence = coordinator->commit->sequence;
    request_wait_durable(coordinator, request, coordinator->commit->sequence);
    request_send_round(coordinator, request);
    if (MUTANT(ack_unsynced)) {
        request_on_durable(coordinator, request->id, coordinator->commit->sequence);
    }
}

void request_reveal(struct coordinator *coordinator, struct request *request, uint64_t sequence)
{
    if (sequence <= coordinator->commit->durable || MUTANT(unsynced_reads)) {
        request_finish(coordinator, request, request->verdict);
        return;
    }
    request->state = REQUEST_REVEALING;
    request->wait_sequence = sequence;
    request_wait_durable(coordinator, request, sequence);
}

void request_count_acks(struct coordinator *coordinator, struct request *request)
{
    uint32_t held = request->write.acked | request->write.hinted;

    if (request_met(request, held, request->w) || (MUTANT(w_ignored) && held != 0)) {
        request->result.needed = request->w[0];
        request->result.got = (uint8_t)replica_count(held & request->sets[0]);
        uint32_t instead = request->write.hinted & ~request->write.acked & request->sets[0];
        request->result.fallbacks = (uint8_t)replica_count(instead);
        request->result.held = request->result.fallbacks == 0;
        coordinator->env->stats.sloppy_writes += request->result.fallbacks > 0;
        request_finish(coordinator, request, OUTCOME_DONE);
    }
}

static void request_acked(struct coordinator *coordinator, struct request *request, unsigned owner)
{
    if (MUTANT(ack_twice) && (request->write.acked >> owner & 1) != 0) {
        request->write.acked |= 1U << ((owner + 1) % request->owners_count);
    }
    request->write.acked |= 1U << owner;
    request_count_acks(coordinator, request);
}

void request_on_ack(struct coordinator *coordinator, uint16_t from, uint64_t id)
{
    struct env *env = coordinator->env;
    struct request *request = request_find(coordinator, id & ~HINT_ID);

    latency_received(&env->members[from].latencies[LATENCY_ACK], id, env->now.ns);
    if (request == NULL || request->state != REQUEST_WRITING) {
        return;
    }
    int owner = replica_index(env, request->partition, from);
    if ((id & HINT_ID) != 0) {
        sloppy_on_ack(coordinator, request, from);
    } else if (owner >= 0) {
        request_acked(coordinator, request, (unsigned)owner);
    }
}

void request_on_durable(struct coordinator *coordinator, uint64_t id, uint64_t sequence)
{
    struct request *request = request_find(coordinator, id);

    if (request == NULL || sequence < request->wait_sequence) {
        return; /* It has started over since. */
    }
    if (request->state == REQUEST_REVEALING) {
        request_finish(coordinator, request, request->verdict);
    } else if (request->state == REQUEST_REPAIRING) {
        request_send_round(coordinator, request);
        if (request->op.one_round) {
            request_finish(coordinator, request,
                           OUTCOME_DONE); /* Repair goes on behind the answer. */
        } else {
            request_acked(coordinator, request, request->self);
        }
    } else if (request->state == REQUEST_WRITING) {
        request_acked(coordinator, request, request->self);
    }
}

static void on_durable(void *context, const struct durable_waiter *waiter)
{
    struct coordinator *coordinator = context;

    request_on_durable(coordinator, waiter->id, coordinator->commit->durable);
}

void request_wait_durable(struct coordinator *coordinator, const struct request *request,
                          uint64_t sequence)
{
    struct durable_waiter waiter = {
        .on_durable = on_durable, .context = coordinator, .id = request->id};

    commit_wait(coordinator->commit, sequence, waiter);
}
