/* txn/scheduler/route.c - the table of contended keys, and the choice of a coordinator. */
#include "txn/scheduler/route.h"

#include "base/time_units.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/vnode/vnodes.h"
#include "txn/scheduler/constants.h"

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
        routes->slots = mem_alloc_zero(ROUTE_SLOTS, sizeof(*routes->slots));
    }
    routes->until_ns = routes->env->now.ns + ROUTE_TTL_MS * NS_PER_MS;
    routes->slots[hash % ROUTE_SLOTS] = (struct txn_route){hash, routes->until_ns, member};
}

void txn_routes_learn_job(struct txn_routes *routes, const struct txn_job *job, uint16_t member)
{
    if (txn_job_is_bulk(job)) {
        return;
    }
    for (uint32_t i = 0; i < job->keys_count; i++) {
        txn_routes_learn(routes, job->keys[i].hash, member);
    }
}

void txn_routes_forget(struct txn_routes *routes, uint16_t member)
{
    ASSERT(member != routes->env->options.self);
    if (routes->until_ns <= routes->env->now.ns) {
        return;
    }
    for (unsigned i = 0; i < ROUTE_SLOTS; i++) {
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
    const struct txn_route *route = &routes->slots[key->hash % ROUTE_SLOTS];
    bool valid = route->hash == key->hash && route->until_ns > env->now.ns;
    return valid && forward_is_suitable(env, route->member, partition_of_key(env, key->key))
               ? route->member
               : env->options.self;
}

bool txn_route_may_forward(const struct txn_job *job)
{
    return job->route == TXN_ROUTE_ANY && job->hops < FORWARD_HOPS_MAX && !txn_job_is_bulk(job);
}

struct forward_plan txn_route_plan(const struct env *env, const struct txn_job *job)
{
    return (struct forward_plan){
        .partition = job->keys_count > 0 ? partition_of_key(env, job->keys[0].key) : 0,
        .order = FORWARD_SELF_OR_FIRST,
        .fullest = DISK_SPACE_OK, /* The copies of a fuller replica fall behind. */
        /* A long script may have stopped its node, and would then stop one node after the other. */
        .repeatable = job->read_only && !job->runs_long,
        .abandons = !job->runs_long,
    };
}

/* No replica is better placed for a pipeline on several partitions. If its peer were lost, all its
 * commands would also be in doubt together. */
static bool is_scattered_pipeline(const struct env *env, const struct txn_job *job,
                                  uint16_t partition)
{
    for (uint32_t i = 1; job->programs_count > 1 && i < job->keys_count; i++) {
        if (partition_of_key(env, job->keys[i].key) != partition) {
            return true;
        }
    }
    return false;
}

static uint16_t best_coordinator(const struct txn_routes *routes, const struct txn_job *job)
{
    const struct env *env = routes->env;
    uint16_t self = env->options.self, target = self;

    if (!txn_route_may_forward(job) || job->keys_count == 0) {
        return self;
    }
    for (uint32_t i = 0; i < job->keys_count; i++) {
        uint16_t member = txn_routes_lookup(routes, &job->keys[i]);
        target = MIN(target, member);
    }
    if (target != self || job->hops > 0) {
        return target;
    }
    const struct forward_plan plan = txn_route_plan(env, job);
    if (replica_index(env, plan.partition, self) >= 0 && !env->members[self].is_withdrawn &&
        (job->read_only || env->members[self].disk_space == DISK_SPACE_OK)) {
        return self;
    }
    if (!env->members[self].is_withdrawn && is_scattered_pipeline(env, job, plan.partition)) {
        return self;
    }
    target = forward_choose(routes->vnodes, &plan);
    return target != QUORUM_MEMBER_NONE ? target : self;
}

/* A TXN_FORWARD cannot wait for the window of its link, so small requests would wait behind it. */
static bool would_delay_link(const struct env *env, const struct txn_job *job, uint16_t member)
{
    const struct quorum_io *io = &env->options.io;

    return message_size_is_large(job->size, env->config->large_value_bytes) &&
           io->link_room != NULL && job->size > io->link_room(io->context, member);
}

uint16_t txn_routes_choose(const struct txn_routes *routes, const struct txn_job *job)
{
    uint16_t self = routes->env->options.self, target = best_coordinator(routes, job);

    if (target != self && would_delay_link(routes->env, job, target)) {
        return self;
    }
    return target;
}
