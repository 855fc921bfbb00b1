#include "node/identity/actor.h"

#include "base/mutant.h"
#include "keyspace/maintenance.h"
#include "keyspace/recovery.h"
#include "quorum/record/meta.h"
#include "quorum/record/timestamp.h"

enum {
    /* The stored bound is this far ahead of the wall clock, and a crash advances the HLC to it. A
     * leap of more than RANK_HORIZON_MS would make the other nodes refuse flushes in flight. */
    WALL_AHEAD_MS = 1000,
    /* It is also this far ahead of the HLC. A restart takes longer, so the leaps of a node that
     * keeps crashing do not add up. At the level quorum, its writes would otherwise outrank later
     * ones. */
    HLC_AHEAD_MS = 100,
    MEMBER_BITS = 20,
    RANDOM_BITS = 64 - MEMBER_BITS - ACTOR_GENERATION_BITS,
};

static void load_hlc_bound(struct actor *actor, uint64_t bound)
{
    const int64_t day_ms = 24 * 3600 * 1000; /* A margin, because the bound is ahead of the HLC. */
    struct node_env *env = actor->env;

    if (bound > timestamp_limit(env->now.wall_ms + day_ms)) {
        node_env_fatal(env,
                       "the data directory %s holds timestamps more than %d years ahead of this "
                       "machine's clock: correct the clock or, if it is right, move that directory "
                       "aside and keep it until the node has rebuilt its data from its peers",
                       env->options.data_dir, TIMESTAMP_AHEAD_YEARS);
        return;
    }
    actor->hlc_bound = bound;
}

void actor_load(struct actor *actor, struct bytes name, struct bytes value)
{
    struct reader in = reader_of(value);

    ASSERT(actor->env->state == NODE_LOADING_META);
    if (bytes_equal(name, BYTES_LITERAL("actor"))) {
        actor->id = reader_be64(&in);
    } else if (bytes_equal(name, BYTES_LITERAL("hlc"))) {
        load_hlc_bound(actor, reader_be64(&in));
    } else if (bytes_equal(name, BYTES_LITERAL("clean"))) {
        actor->stopped_cleanly = true;
    } else if (bytes_equal(name, BYTES_LITERAL(QUORUM_COMPACTION_RECORD))) {
        actor->was_compacting = true;
    }
}

void actor_set_generation(struct actor *actor, uint64_t generation)
{
    ASSERT(generation <= CONFIGURATION_GENERATION_MAX);
    actor->generation = generation;
}

/* An actor must not belong to a generation that a local version vector has closed, even if this
 * node's configuration is older than that. */
static uint64_t current_generation(const struct actor *actor)
{
    return MAX(actor->generation, keyspace_closed_generation(actor->env->keyspace));
}

void actor_choose(struct actor *actor)
{
    const struct durability *durability = actor->durability;
    bool lost_data =
        (durability->result == DURABILITY_DATA_LOST || durability->result == DURABILITY_UNSYNCED) &&
        !MUTANT(data_loss_keeps_actor);
    bool remembers_dots = (actor->stopped_cleanly || durability_lost_nothing(durability)) &&
                          !durability->is_log_unreadable;

    ASSERT(actor->env->state == NODE_IDENTIFYING);
    /* After an interrupted compaction, replicas may lack the sum that the next increment needs. */
    actor->is_reused = actor->id != 0 && remembers_dots && !lost_data && !actor->was_compacting &&
                       actor_generation(actor->id) >= current_generation(actor);
}

void actor_activate(struct actor *actor)
{
    ASSERT(actor->env->state == NODE_IDENTIFYING);
    if (actor->is_reused) {
        keyspace_set_identity(actor->env->keyspace, actor->id,
                              MUTANT(hlc_reset_on_restart) ? 0 : actor->hlc_bound);
    } else {
        actor_replace(actor);
    }
    ASSERT(actor->id != 0);
}

void actor_clear_stop_marks(struct actor *actor)
{
    keyspace_put_meta(actor->env->keyspace, BYTES_LITERAL("clean"), NULL);
    keyspace_put_meta(actor->env->keyspace, BYTES_LITERAL(QUORUM_COMPACTION_RECORD), NULL);
}

void actor_replace(struct actor *actor)
{
    struct node_env *env = actor->env;
    uint64_t hlc = env->state == NODE_IDENTIFYING ? actor->hlc_bound : keyspace_hlc(env->keyspace);

    ASSERT(env->state >= NODE_IDENTIFYING);
    actor->id = ((uint64_t)actor->members->self + 1) << (64 - MEMBER_BITS) |
                current_generation(actor) << RANDOM_BITS | prng_next(&env->prng) >> RANDOM_BITS;
    keyspace_set_identity(env->keyspace, actor->id, MUTANT(hlc_reset_on_restart) ? 0 : hlc);
    node_env_put_meta_u64(env, BYTES_LITERAL("actor"), actor->id);
    /* A peer may have reported a higher boot count since the start. */
    node_env_put_meta_u64(env, BYTES_LITERAL("boot"), actor->identity->boot);
    durability_update_marker(actor->durability);
}

/* The bound needs to cover only what is stored, so it never causes a commit of its own. */
static bool hlc_is_due(const struct actor *actor)
{
    return actor->env->state >= NODE_IDENTIFYING && !actor->durability->no_replicas &&
           keyspace_batch_is_open(actor->env->keyspace) &&
           keyspace_hlc(actor->env->keyspace) >= actor->hlc_bound;
}

bool actor_extend_hlc(struct actor *actor)
{
    if (!hlc_is_due(actor)) {
        return false;
    }
    /* The bound shares a batch with the writes that advanced the HLC, so it never lags them. */
    uint64_t wall_ms = (uint64_t)MAX(actor->env->now.wall_ms, (int64_t)0);
    actor->hlc_bound = MAX(keyspace_hlc(actor->env->keyspace) + ((uint64_t)HLC_AHEAD_MS << 16),
                           (wall_ms + WALL_AHEAD_MS) << 16);
    node_env_put_meta_u64(actor->env, BYTES_LITERAL("hlc"), actor->hlc_bound);
    return true;
}

void actor_mark_clean_stop(struct actor *actor)
{
    ASSERT(actor->env->state == NODE_STOPPING);
    node_env_put_meta_u64(actor->env, BYTES_LITERAL("hlc"), keyspace_hlc(actor->env->keyspace) + 1);
    node_env_put_meta(actor->env, BYTES_LITERAL("clean"), "1", 1);
}
