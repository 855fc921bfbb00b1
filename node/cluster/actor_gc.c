#include "node/cluster/actor_gc.h"

#include "base/mutant.h"
#include "base/time_units.h"
#include "keyspace/maintenance.h"
#include "keyspace/membership.h"

/* Intervals in units of anti-entropy-interval-ms, because anti-entropy delivers the relevant news.
 */
enum {
    CHECK_EXCHANGES = 2,
    TIMEOUT_EXCHANGES = 30, /* After this time, an incomplete round of promises is abandoned. */
};

/* The special values of actor_gc_state. Configuration numbers lie between them. */
static const uint64_t STATE_READY = 1, STATE_CONFLICT = UINT64_MAX;

/* Return whether an old generation is waiting to be closed. */
static bool is_closing(const struct actor_gc *gc)
{
    return gc->topology->latest.generation > gc->topology->latest.closed;
}

static bool has_promised(const struct actor_gc *gc)
{
    return gc->promise == gc->topology->latest.number;
}

void actor_gc_load(struct actor_gc *gc, struct bytes record)
{
    struct reader in = reader_of(record);

    ASSERT(gc->env->state == NODE_LOADING_META);
    gc->promise = reader_be64(&in);
}

void actor_gc_on_configuration(struct actor_gc *gc)
{
    gc->first_promise_ns = 0;
    actor_set_generation(gc->actor, gc->topology->latest.generation);
}

void actor_gc_apply(struct actor_gc *gc)
{
    const struct configuration *latest = &gc->topology->latest;
    struct node_env *env = gc->env;

    ASSERT(gc->actor->generation == latest->generation);
    /* The new replica sets restart the requests in flight, which must use the new actor. */
    if (env->state > NODE_IDENTIFYING && actor_generation(gc->actor->id) < latest->generation &&
        !MUTANT(actor_gc_keeps_writing)) {
        actor_replace(gc->actor);
        node_env_log(env, LOG_INFO,
                     "garbage-collecting old actors: this node continues as actor %016llx",
                     (unsigned long long)gc->actor->id);
    }
    keyspace_set_actor_fence(env->keyspace,
                             is_closing(gc) && has_promised(gc) ? latest->generation : 0);
    /* A node without the promise, such as an old copy, may lack dots and must catch up instead. */
    bool may_close = latest->closed > 0 && gc->promise == latest->closed_number - 1;
    for (uint32_t p = 0; p < latest->partitions_count; p++) {
        const struct configured_partition *partition = &latest->partitions[p];
        if ((may_close || MUTANT(actor_gc_during_transfer)) &&
            partition->epoch == latest->closed_number &&
            keyspace_replica_sets(env->keyspace, (uint16_t)p)->epoch < partition->epoch) {
            keyspace_close_generation(env->keyspace, (uint16_t)p, latest->closed);
        }
    }
}

uint64_t actor_gc_state(const struct actor_gc *gc)
{
    if (has_promised(gc) && gc->promise_sequence == 0) {
        return gc->has_conflict ? STATE_CONFLICT : gc->promise;
    }
    return gc->is_ready ? STATE_READY : 0;
}

void actor_gc_on_state(struct actor_gc *gc, uint16_t member, uint64_t state)
{
    ASSERT(member_table_is_peer(gc->members, member));
    if (gc->states[member] != state) {
        gc->states[member] = state;
        node_env_mark(gc->env, DIRTY_PROPOSAL);
    }
}

void actor_gc_facts(const struct actor_gc *gc, struct generation_facts *out)
{
    const struct options *options = &gc->env->options;
    unsigned active = 0, promised = 0, conflicts = 0;

    ASSERT(topology_is_effective(gc->topology));
    for (uint16_t i = 0; i < gc->members->count; i++) {
        uint64_t state = i == gc->members->self ? actor_gc_state(gc) : gc->states[i];
        if (configured_member_stores(&gc->topology->latest.members[i])) {
            active++;
            promised += state == gc->topology->latest.number;
            conflicts += state == STATE_CONFLICT;
        }
    }
    bool timed_out = promised > 0 && gc->first_promise_ns != 0 &&
                     node_env_since_ms(gc->env, gc->first_promise_ns) >=
                         (uint64_t)TIMEOUT_EXCHANGES * options->anti_entropy_interval_ms;
    *out = (struct generation_facts){
        .long_vectors = options->actor_gc_threshold > 0 && keyspace_actors_max(gc->env->keyspace) >
                                                               active + options->actor_gc_threshold,
        .promised = promised + conflicts > 0,
        .all_promised = promised >= active,
        .promises_stuck = conflicts > 0 || timed_out,
    };
}

bool actor_gc_wants_proposal(const struct actor_gc *gc)
{
    return gc->long_checks > gc->members->self;
}

static bool peers_are_ready(const struct actor_gc *gc)
{
    unsigned peers = 0, ready = 0;

    for (uint16_t i = 0; i < gc->members->count; i++) {
        if (i != gc->members->self && configured_member_stores(&gc->topology->latest.members[i])) {
            peers++;
            ready += gc->states[i] == STATE_READY || gc->states[i] == gc->topology->latest.number;
        }
    }
    return ready >= peers;
}

static void try_to_promise(struct actor_gc *gc)
{
    const struct configuration *latest = &gc->topology->latest;
    struct node_env *env = gc->env;

    ASSERT(is_closing(gc));
    ASSERT(topology_is_effective(gc->topology));
    if (has_promised(gc)) {
        if (keyspace_actor_fence_was_hit(env->keyspace) != gc->has_conflict) {
            gc->has_conflict = !gc->has_conflict;
            node_env_mark(env, DIRTY_HEARTBEAT);
        }
        return;
    }
    bool is_ready = env->state == NODE_SERVING && !gc->durability->rebuilding &&
                    gc->topology->applied == latest->number &&
                    keyspace_actor_gc_is_ready(env->keyspace, env->now, latest->generation);
    if (is_ready != gc->is_ready) {
        gc->is_ready = is_ready;
        node_env_mark(env, DIRTY_HEARTBEAT);
    }
    if (!is_ready || !peers_are_ready(gc)) {
        return;
    }
    gc->promise = latest->number;
    gc->has_conflict = false;
    keyspace_set_actor_fence(env->keyspace, latest->generation);
    node_env_put_meta_u64(env, BYTES_LITERAL(ACTOR_GC_RECORD), gc->promise);
    gc->promise_sequence = keyspace_sequence(env->keyspace);
}

void actor_gc_on_durable(struct actor_gc *gc, uint64_t sequence)
{
    if (gc->promise_sequence != 0 && sequence >= gc->promise_sequence) {
        ASSERT(gc->promise != 0);
        gc->promise_sequence = 0;
        node_env_mark(gc->env, DIRTY_HEARTBEAT | DIRTY_PROPOSAL);
    }
}

void actor_gc_on_tick(struct actor_gc *gc)
{
    struct node_env *env = gc->env;
    uint64_t exchange_ns = env->options.anti_entropy_interval_ms * NS_PER_MS;
    bool closing = is_closing(gc);
    struct generation_facts facts;

    if (env->now.ns < gc->check_at_ns || !topology_is_effective(gc->topology)) {
        return;
    }
    gc->check_at_ns = env->now.ns + (closing ? exchange_ns / 2 : CHECK_EXCHANGES * exchange_ns);
    if (closing) {
        try_to_promise(gc);
    } else {
        gc->is_ready = false;
    }
    actor_gc_facts(gc, &facts);
    if (facts.promised && gc->first_promise_ns == 0) {
        gc->first_promise_ns = env->now.ns;
    }
    if (closing ? facts.promises_stuck : facts.long_vectors) {
        node_env_mark(env, DIRTY_PROPOSAL);
    }
    gc->long_checks = !closing && facts.long_vectors ? gc->long_checks + 1 : 0;
}
