/* quorum/env/snitch.c - replica selection by latency. */
#include "quorum/env/snitch.h"

#include "base/mutant.h"
#include "quorum/env/env.h"
#include "quorum/env/latency.h"
#include "quorum/env/members.h"
#include "quorum/env/placement.h"

/* Return the replicas in `among` that are much slower than the best for this kind of request. */
static uint32_t slow_at(const struct env *env, uint16_t partition, uint32_t among,
                        enum latency_kind kind)
{
    uint64_t now_ns = env->now.ns, best_ns = UINT64_MAX;
    uint32_t slow = 0;
    unsigned count;
    const uint16_t *replicas = replicas_of(env, partition, &count);

    ASSERT(kind < LATENCY_KINDS);
    if (MUTANT(slow_replica_selected)) {
        return 0;
    }
    for (unsigned i = 0; i < count; i++) {
        const struct latency *latency = &env->members[replicas[i]].latencies[kind];
        if ((among >> i & 1) != 0 && latency->mean_ns != 0) {
            best_ns = MIN(best_ns, latency_expected_ns(latency, now_ns));
        }
    }
    for (unsigned i = 0; i < count && best_ns != UINT64_MAX; i++) {
        const struct latency *latency = &env->members[replicas[i]].latencies[kind];
        bool is_slow = latency_is_slow(latency_expected_ns(latency, now_ns), best_ns);
        slow |= (among & (uint32_t)is_slow << i);
    }
    return slow;
}

uint32_t snitch_slow_replicas(const struct env *env, uint16_t partition, uint32_t among)
{
    int self = env->replicas[partition].self;
    uint32_t others = among & ~(self >= 0 ? 1U << self : 0);

    return slow_at(env, partition, others, LATENCY_READ) |
           slow_at(env, partition, others, LATENCY_ACK);
}

unsigned snitch_choose(const struct env *env, uint16_t partition, uint32_t able, unsigned wanted,
                       uint16_t *members)
{
    unsigned replicas_count, count = 0;
    const uint16_t *replicas = replicas_of(env, partition, &replicas_count);
    int self = env->replicas[partition].self;
    uint32_t first = self >= 0 ? able & 1U << self : 0,
             slow = snitch_slow_replicas(env, partition, able);
    const uint32_t order[] = {first, able & ~slow & ~first, slow};

    for (unsigned k = 0; k < ARRAY_COUNT(order); k++) {
        for (unsigned i = 0; i < replicas_count && count < wanted; i++) {
            if ((order[k] >> i & 1) != 0) {
                members[count++] = replicas[i];
            }
        }
    }
    ASSERT(count <= replica_count(able));
    return count;
}

uint32_t snitch_slow_coordinators(const struct env *env, uint16_t partition, uint32_t among)
{
    uint32_t slow = slow_at(env, partition, among, LATENCY_RESULT);
    unsigned count;
    const uint16_t *replicas = replicas_of(env, partition, &count);

    for (unsigned i = 0; i < count; i++) {
        const struct member *member = &env->members[replicas[i]];
        if (latency_probe_is_due(&member->latencies[LATENCY_RESULT], env->now.ns)) {
            slow &= ~(1U << i); /* Only a forwarded operation can show a recovery. */
        }
    }
    return slow | snitch_slow_replicas(env, partition, among);
}
