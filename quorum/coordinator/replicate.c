/* quorum/coordinator/replicate.c - the write phase: sends a write to the replicas, and waits for W
 * durable acknowledgements. */
#include "quorum/coordinator/replicate.h"

#include "base/mutant.h"
#include "quorum/coordinator/coordinator.h"
#include "quorum/coordinator/request.h"
#include "quorum/env/backpressure.h"
#include "quorum/env/env.h"
#include "quorum/env/latency.h"
#include "quorum/env/members.h"
#include "quorum/env/placement.h"
#include "quorum/env/send.h"
#include "quorum/vnode/commit.h"
#include "quorum/vnode/intent_index.h"

/* -- Sloppy quorum: stores hints on fallbacks in place of unreachable replicas.
 *
 * Dynamo, section 4.6: the fallbacks are the next live nodes on the ring. A replica counts towards
 * W once, by its own acknowledgement or by that of its fallback. Only writes that are not
 * linearizable use a sloppy quorum.
 *
 * A hint is sent only after the write is durable locally. The coordinator's dot set then contains
 * the write, so tombstone GC waits for it, and a late hint cannot restore a deleted key
 * (model/hint_model.py). */

/* Return the partition's fallbacks in order of preference, and set `count`. */
static const uint16_t *fallbacks_of(const struct coordinator *coordinator, uint16_t partition,
                                    unsigned *count)
{
    *count = coordinator->env->replica_sets[partition].fallbacks_count;
    return coordinator->env->replica_sets[partition].fallbacks;
}

bool sloppy_allowed(const struct request *request)
{
    bool ttl_update =
        request->op.kind == OP_EXPIRE && request->op.one_round; /* For its write phase. */
    bool allowed = request->op.sloppy && (ttl_update || request_is_single_phase(request));

    return op_is_write(request->op.kind) && (allowed || MUTANT(hint_counts_in_strict));
}

unsigned sloppy_usable_fallbacks(const struct coordinator *coordinator,
                                 const struct request *request)
{
    const struct env *env = coordinator->env;
    unsigned live = 0, count;
    const uint16_t *fallbacks = fallbacks_of(coordinator, request->partition, &count);

    for (unsigned k = 0; k < count && sloppy_allowed(request); k++) {
        live += fallbacks[k] != env->options.self && member_is_live(env, fallbacks[k]) &&
                disk_space_at(env, fallbacks[k], request_deletes(request));
    }
    return live;
}

static bool is_in_use(const struct request *request, uint16_t member)
{
    for (unsigned i = 0; i < request->replicas_count; i++) {
        if (request->write.fallbacks[i] == member) {
            return true;
        }
    }
    return false;
}

/* Return bit k if `member` is fallback k of the partition, and otherwise 0. */
static uint32_t fallback_bit(const struct coordinator *coordinator, const struct request *request,
                             uint16_t member)
{
    unsigned count;
    const uint16_t *fallbacks = fallbacks_of(coordinator, request->partition, &count);
    uint32_t bit = 0;

    for (unsigned k = 0; k < count; k++) {
        bit |= (uint32_t)(fallbacks[k] == member) << k;
    }
    return bit;
}

/* Return the first live fallback that has not been sent a hint, or QUORUM_MEMBER_NONE. A fallback
 * gets only one attempt, because the hint itself may be what overflows its queue. */
static uint16_t next_fallback(const struct coordinator *coordinator, const struct request *request)
{
    unsigned count;
    const uint16_t *fallbacks = fallbacks_of(coordinator, request->partition, &count);

    for (unsigned k = 0; k < count; k++) {
        if (fallbacks[k] != coordinator->env->options.self && /* A former replica can be one. */
            member_is_live(coordinator->env, fallbacks[k]) &&
            (request->write.offered >> k & 1) == 0 && !is_in_use(request, fallbacks[k])) {
            return fallbacks[k];
        }
    }
    return QUORUM_MEMBER_NONE;
}

static void send_hint(struct coordinator *coordinator, struct request *request, unsigned replica)
{
    const struct message *original = request->write.message;
    const struct message hint = {
        .type = MESSAGE_HINT,
        .partition = original->partition,
        .request = original->request | HINT_ID,
        .key = original->key,
        .hint =
            {
                .versions = original->write.versions,
                .versions_count = 1,
                .replaced = original->write.replaced,
                .replaced_count = original->write.replaced_count,
                .beside = original->write.beside,
                .beside_count = original->write.beside_count,
                .target = request->replicas[replica],
            },
    };

    ASSERT(original->type == MESSAGE_WRITE);
    ASSERT(request->write.fallbacks[replica] != QUORUM_MEMBER_NONE);
    ASSERT(replica != request->self);
    if (MUTANT(delete_leaves_no_hint) && hint.hint.versions[0].kind == VERSION_TOMBSTONE) {
        request->write.hinted |= 1U << replica;
        return;
    }
    send_when_durable(coordinator->commit, request->write.fallbacks[replica], &hint,
                      MUTANT(hint_before_durable) ? 0 : request->wait_sequence);
}

/* Choose a fallback for every replica that is not ready and has none, and send it a hint once the
 * write is durable locally. */
static void sloppy_send(struct coordinator *coordinator, struct request *request)
{
    ASSERT(request->state == REQUEST_WRITING);
    if (!sloppy_allowed(request) || request->write.message->type != MESSAGE_WRITE) {
        return;
    }
    uint32_t covered = request_ready(coordinator, request) | request->write.acked |
                       request->write.hinted | request_self_bit(request);
    for (unsigned i = 0; i < request->replicas_count; i++) {
        uint16_t *fallback = &request->write.fallbacks[i];
        if ((covered >> i & 1) != 0 ||
            (*fallback != QUORUM_MEMBER_NONE && member_is_live(coordinator->env, *fallback))) {
            continue;
        }
        uint16_t next = next_fallback(coordinator, request);
        if (next != QUORUM_MEMBER_NONE) {
            *fallback = next; /* Otherwise the earlier fallback may still respond. */
            request->write.offered |= fallback_bit(coordinator, request, next);
            send_hint(coordinator, request, i);
        }
    }
}

static int replica_of_fallback(const struct request *request, uint16_t member)
{
    for (unsigned i = 0; i < request->replicas_count; i++) {
        if (request->write.fallbacks[i] == member) {
            return (int)i;
        }
    }
    return -1;
}

/* Count the hint on member `from` as durable. The request may have ended on return. */
static void sloppy_on_ack(struct coordinator *coordinator, struct request *request, uint16_t from)
{
    int replica = replica_of_fallback(request, from);

    ASSERT(request->state == REQUEST_WRITING);
    if (replica >= 0) {
        request->write.hinted |= 1U << replica;
        replicate_count_acks(coordinator, request);
    }
}

void sloppy_on_refuse(struct coordinator *coordinator, struct request *request, uint16_t from)
{
    int replica = replica_of_fallback(request, from);

    if (replica >= 0) {
        request->write.fallbacks[replica] = QUORUM_MEMBER_NONE;
    }
    sloppy_send(coordinator, request);
}

void sloppy_on_member(struct coordinator *coordinator, struct request *request, uint16_t member,
                      bool reconnected, bool lost_data)
{
    int replica = replica_of_fallback(request, member);

    if (request->state != REQUEST_WRITING || !sloppy_allowed(request)) {
        return;
    }
    if (lost_data && replica >= 0) {
        request->write.hinted &= ~(1U << replica);
    }
    if (lost_data || reconnected) {
        request->write.offered &= ~fallback_bit(coordinator, request, member);
        if (replica >= 0 && (request->write.hinted >> replica & 1) == 0) {
            request->write.fallbacks[replica] = QUORUM_MEMBER_NONE;
        }
    }
    sloppy_send(coordinator, request);
}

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
