/* txn/scheduler/write_choice.c - estimates what a commit saves, and remembers contended keys. */
#include "txn/scheduler/write_choice.h"

#include "base/hash.h"
#include "base/time_units.h"
#include "quorum/env/backpressure.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/env/snitch.h"
#include "quorum/vnode/vnodes.h"
#include "txn/commit/protocol.h"

enum { KEYS_KEPT = 4096 }; /* A busy key is written again before so many others are. */

void txn_write_choice_init(struct txn_write_choice *choice, const struct txn_protocol *protocol)
{
    choice->protocol = protocol;
    recent_map_init(&choice->written, KEYS_KEPT);
    recent_map_init(&choice->contended, KEYS_KEPT);
}

void txn_write_choice_release(struct txn_write_choice *choice)
{
    recent_map_release(&choice->written);
    recent_map_release(&choice->contended);
}

/* Return true if every replica would probably vote yes, so that a commit needs no second round. */
static bool expects_all_votes(const struct txn_protocol *protocol, uint16_t partition)
{
    const struct env *env = protocol->env;
    const struct replica_list *replicas = &env->replicas[partition];

    if (replicas->old != 0 || !vnode_has_all_replicas(protocol->vnodes, partition)) {
        return false;
    }
    for (unsigned i = 0; i < replicas->count; i++) {
        uint16_t member = replicas->members[i];
        if (env->members[member].is_withdrawn || env->members[member].stops ||
            !disk_space_at(env, member, false /* deletes */) ||
            snitch_is_unresponsive(env, member) ||
            txn_decisions_are_piling_up(&protocol->decisions, member)) {
            return false;
        }
    }
    return true;
}

static uint64_t hash_of(const struct env *env, struct bytes key)
{
    return hash_seeded(key, env->options.hash_seed);
}

static bool is_within(const struct recent_map *times, uint64_t hash, uint64_t now_ns,
                      uint64_t period_ns)
{
    uint64_t at_ns = recent_map_get(times, hash);

    return at_ns != 0 && now_ns - at_ns < period_ns;
}

bool txn_write_choice_commits(struct txn_write_choice *choice, struct bytes key,
                              uint32_t requests_count)
{
    const struct env *env = choice->protocol->env;
    uint16_t partition = partition_of_key(env, key);
    uint64_t saving_ns = snitch_commit_saving_ns(env, partition);
    uint64_t now_ns = env->now.ns;

    if (saving_ns < WRITE_CHOICE_SAVING_MIN_US * NS_PER_US) {
        return false;
    }
    /* The saving is at most one round trip, so a write that began within it is still in flight. */
    uint64_t hash = hash_of(env, key);
    if (is_within(&choice->written, hash, now_ns, saving_ns)) {
        recent_map_set(&choice->contended, hash, now_ns);
    }
    recent_map_set(&choice->written, hash, now_ns);

    uint64_t contended_ns =
        WRITE_CHOICE_CONTENDED_MS * NS_PER_MS + WRITE_CHOICE_CONTENDED_ROUND_TRIPS * saving_ns;
    uint64_t needed_us =
        WRITE_CHOICE_SAVING_MIN_US + (uint64_t)requests_count * WRITE_CHOICE_SAVING_PER_REQUEST_US;
    return saving_ns >= needed_us * NS_PER_US &&
           !is_within(&choice->contended, hash, now_ns, contended_ns) &&
           expects_all_votes(choice->protocol, partition);
}

void txn_write_choice_on_conflict(struct txn_write_choice *choice, struct bytes key)
{
    const struct env *env = choice->protocol->env;

    recent_map_set(&choice->contended, hash_of(env, key), env->now.ns);
}
