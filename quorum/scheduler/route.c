/* quorum/scheduler/route.c - the table of contended keys, and the choice of a coordinator. */
#include "quorum/scheduler/route.h"

#include "base/time_units.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/record/object.h"
#include "quorum/vnode/vnodes.h"

enum {
    ROUTER_SLACK = 1024 * 1024, /* What a router forwards beyond max-value-bytes, */
    ROUTER_SIZE_MAX = OBJECT_SIZE_MAX + ROUTER_SLACK / 2, /* as far as it fits in a frame. */
    KEY_ENCODING_SIZE_MAX = 4, /* The bytes that precede each key of a forwarded job. */
};

static const uint64_t ROUTE_TTL_NS = NS_PER_SECOND;

void txn_routes_init(struct txn_routes *routes, struct vnodes *vnodes)
{
    *routes = (struct txn_routes){.env = vnodes->env, .vnodes = vnodes};
}

void txn_routes_release(struct txn_routes *routes)
{
    mem_free(routes->slots);
}

void txn_routes_learn(struct txn_routes *routes, uint64_t hash, uint16_t member)
{
    if (member >= routes->env->options.self) {
        return;
    }
    if (routes->slots == NULL) {
        routes->slots = mem_alloc_zero(TXN_ROUTE_SLOTS, sizeof(*routes->slots));
    }
    routes->until_ns = routes->env->now.ns + ROUTE_TTL_NS;
    routes->slots[hash % TXN_ROUTE_SLOTS] = (struct txn_route){hash, routes->until_ns, member};
}

void txn_routes_learn_job(struct txn_routes *routes, const struct txn_job *job, uint16_t member)
{
    for (uint32_t i = 0; job->keys_count <= TXN_ROUTE_KEYS_MAX && i < job->keys_count; i++) {
        txn_routes_learn(routes, job->keys[i].hash, member);
    }
}

void txn_routes_forget(struct txn_routes *routes, uint16_t member)
{
    ASSERT(member != routes->env->options.self);
    for (unsigned i = 0; routes->until_ns > routes->env->now.ns && i < TXN_ROUTE_SLOTS; i++) {
        if (routes->slots[i].member == member) {
            routes->slots[i].until_ns = 0;
        }
    }
}

uint16_t txn_routes_lookup(const struct txn_routes *routes, const struct txn_key *key)
{
    struct env *env = routes->env;

    if (routes->until_ns <= env->now.ns) {
        return env->options.self;
    }
    const struct txn_route *route = &routes->slots[key->hash % TXN_ROUTE_SLOTS];
    bool valid = route->hash == key->hash && route->until_ns > env->now.ns;
    return valid && forward_is_suitable(env, route->member, partition_of_key(env, key->key))
               ? route->member
               : env->options.self;
}

size_t txn_route_size_max(const struct env *env, const struct txn_job *job)
{
    return job->from_router
               ? MIN(env->config->max_value_bytes + ROUTER_SLACK, (uint64_t)ROUTER_SIZE_MAX)
               : TXN_ROUTE_SIZE_MAX;
}

bool txn_route_may_forward(const struct env *env, const struct txn_job *job)
{
    size_t key_sizes = job->from_router ? KEY_ENCODING_SIZE_MAX * (size_t)job->keys_count : 0;

    /* A peer would take the cut-off for a deadline, and could extend it. */
    return !job->local && !txn_job_has_cutoff(job) && job->hops < TXN_ROUTE_HOPS_MAX &&
           job->size + key_sizes <= txn_route_size_max(env, job) &&
           (job->keys_count <= TXN_ROUTE_KEYS_MAX || job->from_router);
}

struct forward_plan txn_route_plan(const struct env *env, const struct txn_job *job,
                                   bool can_commit)
{
    uint16_t partition = job->keys_count > 0 ? partition_of_key(env, job->keys[0].key) : 0;
    int self = replica_index(env, partition, env->options.self);

    return (struct forward_plan){
        .partition = partition,
        .order = FORWARD_SELF_OR_FIRST,
        .fullest = DISK_SPACE_OK, /* A coordinator stores the decision. */
        .excluded = self >= 0 && !can_commit && !job->read_only ? 1U << self : 0,
        .repeatable = txn_job_is_repeatable(job),
        .grace_ns = job->timeout_ms * NS_PER_MS,
    };
}

uint16_t txn_routes_choose(const struct txn_routes *routes, const struct txn_job *job,
                           bool can_commit)
{
    const struct env *env = routes->env;
    uint16_t self = env->options.self, target = self;

    if (!txn_route_may_forward(env, job)) {
        return self;
    }
    for (uint32_t i = 0; i < job->keys_count; i++) {
        uint16_t member = txn_routes_lookup(routes, &job->keys[i]);
        target = MIN(target, member);
    }
    if (target != self || job->hops > 0) {
        return target;
    }
    const struct forward_plan plan = txn_route_plan(env, job, can_commit);
    bool is_replica = job->keys_count == 0 || replica_index(env, plan.partition, self) >= 0;
    enum disk_space own = env->members[self].disk_space;
    bool is_suitable = is_replica && (can_commit || job->read_only);
    if (is_suitable && (job->read_only || own == DISK_SPACE_OK)) {
        return self;
    }
    target = forward_choose(routes->vnodes, &plan);
    bool is_better =
        target != QUORUM_MEMBER_NONE && (!is_suitable || env->members[target].disk_space < own);
    return is_better ? target : self;
}
