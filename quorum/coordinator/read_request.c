/* quorum/coordinator/read_request.c - chooses the replicas to query, and sends them read requests.
 */
#include "quorum/coordinator/read_request.h"

#include "quorum/coordinator/coordinator.h"
#include "quorum/coordinator/request.h"
#include "quorum/env/env.h"
#include "quorum/env/hlc.h"
#include "quorum/env/latency.h"
#include "quorum/env/members.h"
#include "quorum/env/send.h"
#include "quorum/env/snitch.h"

void request_ask(struct coordinator *coordinator, struct request *request, unsigned owner)
{
    struct env *env = coordinator->env;
    struct response *answer = &request->query.answers[owner];
    struct message message = {
        .type = MESSAGE_READ,
        .partition = request->partition,
        .request = request->id,
        .key = request->op.key,
        .read.dots = request->query.mine,
        .read.dots_count = request->query.mine_count,
        .read.want_payloads = request_wants_payloads(request),
        .question = ++request->query.questions,
        .read.wall_ms = wall_clock_reported_ms(env),
        .read.want_clock = request->op.kind == OP_RESOLVE_ORPHANS,
    };

    ASSERT(owner != request->self);
    *answer = (struct response){.asked = request->query.mine,
                                .asked_count = request->query.mine_count,
                                .question = message.question};
    request->query.asked |= 1U << owner;
    request->query.answered &= ~(1U << owner);
    latency_sent(&env->members[request->owners[owner]].latencies[LATENCY_READ], request->id,
                 env->now.ns);
    send_message(env, request->owners[owner], &message);
}

/* How many of the sets that lack an owner would have one more with `bit`. */
static unsigned sets_helped(const struct request *request, uint32_t open, uint32_t bit,
                            unsigned more)
{
    unsigned helped = 0;

    for (unsigned i = 0; i < 2; i++) {
        uint32_t set = request->sets[i];
        helped += (bit & set) != 0 && replica_count(open & set) < request->r[i] + more;
    }
    return helped;
}

/* Ask owners in `among`, beginning at a random one, so that load spreads; while a partition moves,
 * with those that count in both sets. Return who has been asked by then. */
static uint32_t ask_among(struct coordinator *coordinator, struct request *request, uint32_t among,
                          uint32_t open, unsigned more)
{
    unsigned start = (unsigned)prng_below(&coordinator->env->prng, request->owners_count);

    for (unsigned wanted = request->sets[1] != 0 ? 2 : 1; wanted > 0; wanted--) {
        for (unsigned i = 0; i < request->owners_count; i++) {
            unsigned owner = (start + i) % request->owners_count;
            uint32_t bit = 1U << owner;
            if ((bit & among & ~open) != 0 && sets_helped(request, open, bit, more) >= wanted) {
                request_ask(coordinator, request, owner);
                open |= bit;
            }
        }
    }
    return open;
}

bool request_ask_more(struct coordinator *coordinator, struct request *request, unsigned more)
{
    uint32_t live = request_ready(coordinator, request), self = request_self_bit(request);
    uint32_t open =
        (request->query.asked & ~request->failed & live) | request->query.answered | self;
    uint32_t able = live & ~request->failed,
             slow = snitch_slow_replicas(coordinator->env, request->partition, able);

    open = ask_among(coordinator, request, able & ~slow, open, more);
    if (slow != 0) {
        open = ask_among(coordinator, request, able, open, more);
    }
    return request_met(request, open, request->r);
}

void request_probe_slow(struct coordinator *coordinator, struct request *request)
{
    struct env *env = coordinator->env;
    uint32_t ready = request_ready(coordinator, request) & ~request_self_bit(request);
    uint32_t slow = snitch_slow_replicas(env, request->partition, ready) & ~request->query.asked &
                    ~request->failed;

    for (unsigned i = 0; i < request->owners_count; i++) {
        const struct member *member = &env->members[request->owners[i]];
        if ((slow >> i & 1) != 0 &&
            latency_probe_is_due(&member->latencies[LATENCY_READ], env->now.ns)) {
            env->stats.slow_replica_probes++;
            request_ask(coordinator, request, i);
            return;
        }
    }
}

bool request_is_answered(const struct coordinator *coordinator, const struct request *request)
{
    if (request_asks_all(request)) {
        uint32_t open =
            request->query.asked & ~request->failed & request_ready(coordinator, request);
        return (open & ~request->query.answered) == 0;
    }
    return request_met(request, request->query.answered | request_self_bit(request), request->r);
}
