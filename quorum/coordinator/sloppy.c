/* quorum/coordinator/sloppy.c - sloppy quorum: stores hints on fallbacks in place of unreachable
 * replicas.
 *
 * A hint is sent only after the write is durable locally. The coordinator's dot set then contains
 * the write, so tombstone GC waits for it, and a late hint cannot restore a deleted key
 * (model/hint_model.py). */
#include "quorum/coordinator/sloppy.h"

#include "base/mutant.h"
#include "quorum/coordinator/coordinator.h"
#include "quorum/coordinator/replicate.h"
#include "quorum/coordinator/request.h"
#include "quorum/env/backpressure.h"
#include "quorum/env/env.h"
#include "quorum/env/members.h"
#include "quorum/vnode/commit.h"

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

void sloppy_send(struct coordinator *coordinator, struct request *request)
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

void sloppy_on_ack(struct coordinator *coordinator, struct request *request, uint16_t from)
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
