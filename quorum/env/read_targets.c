#include "quorum/env/read_targets.h"

#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/env/snitch.h"

/* Return `chosen` with as many `candidates` added as `wanted` needs. */
static uint32_t add_candidates(const struct env *env, uint16_t partition, struct tally wanted,
                               uint32_t chosen, uint32_t candidates)
{
    unsigned start = snitch_preferred(env, partition, candidates & ~chosen);

    return chosen | tally_choose(wanted, chosen, candidates, start);
}

/* Return all replicas in the regions of those in `mask`. */
static uint32_t regions_of(const struct env *env, uint16_t partition, uint32_t mask)
{
    uint32_t regions = 0;

    for (unsigned i = 0; mask >> i != 0; i++) {
        if (mask_has(mask, i)) {
            regions |= placement_region_mask(env, partition, env->replicas[partition].members[i]);
        }
    }
    return regions;
}

struct read_choice read_targets_choose(const struct env *env, const struct read_targets *targets,
                                       unsigned extra)
{
    uint16_t partition = targets->partition;
    uint32_t usable = targets->usable, local = usable & env->replicas[partition].local;
    uint32_t slow = snitch_slow_replicas(env, partition, local) | (usable & targets->avoided);
    struct tally wanted = targets->need;

    wanted.needed[0] += (uint8_t)extra;
    wanted.needed[1] += (uint8_t)extra;
    uint32_t chosen = add_candidates(env, partition, wanted, targets->chosen, local & ~slow);
    uint32_t remote = usable & ~local, awaited = 0;
    if (remote != 0) {
        /* A region that has yet to respond may be cut off as a whole, so a hedge goes elsewhere. */
        awaited = remote & regions_of(env, partition, targets->awaited & remote);
        slow |= snitch_slow_replicas(env, partition, remote) | awaited;
        chosen = add_candidates(env, partition, wanted, chosen, remote & ~slow);
    }
    if (slow != 0) {
        chosen = add_candidates(env, partition, wanted, chosen, usable & ~awaited);
        chosen = add_candidates(env, partition, wanted, chosen, usable);
    }
    return (struct read_choice){.added = chosen & ~targets->chosen, .slow = slow};
}

uint32_t read_targets_probe(struct env *env, uint16_t partition, uint32_t slow)
{
    for (unsigned i = 0; slow >> i != 0; i++) {
        const struct member *member = &env->members[env->replicas[partition].members[i]];
        if (mask_has(slow, i) &&
            latency_probe_is_due(&member->latencies[LATENCY_READ], env->now.ns)) {
            env->stats.slow_replica_probes++;
            return mask_of(i);
        }
    }
    return 0;
}

uint64_t read_targets_hedge_ns(const struct env *env, uint64_t delay_ns, uint64_t half_ns)
{
    uint64_t at_ns = env->now.ns + delay_ns;

    return half_ns > env->now.ns ? MIN(at_ns, half_ns) : at_ns;
}

/* After half of the timeout, there is no time to try the remaining replicas one by one. */
unsigned read_targets_hedge(struct env *env, uint64_t half_ns, uint64_t *hedge_ns)
{
    bool is_late = env->now.ns >= half_ns;

    if (!snitch_may_hedge(env, half_ns, hedge_ns)) {
        return 0;
    }
    *hedge_ns = is_late ? UINT64_MAX : half_ns;
    return is_late ? QUORUM_REPLICAS_MAX : 1;
}
