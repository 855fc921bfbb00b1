/* node/identity/actor.c - who a node is for this run: settled durably, before it promises anything.
 *
 * A node draws a new actor at every start that cannot prove that it remembers every dot it issued.
 * The clean-stop mark proves it, if no later process can have gone on from it; and so does a store
 * that ends with the last commit of a process that was killed (node/io/commit_shm.h). */
#include "node/env/state.h"

#include "base/mutant.h"
#include "quorum/maintenance.h"
#include "quorum/record/meta.h"
#include "quorum/recovery.h"

#include <string.h>

enum {
    HLC_AHEAD_MS = 10000, /* The durable bound of the hybrid clock is this far ahead. */
    ACTOR_MEMBER_BITS = 20,
    ACTOR_RANDOM_BITS = 64 - ACTOR_MEMBER_BITS - ACTOR_GENERATION_BITS,
    HEAR_MS = 1500, /* So long a start waits to hear what its peers remember. */
};

void start_on_start(struct node *node, const struct event_start *event)
{

    form_genesis(node, node->genesis);
    form_draw_key(node);
    node->peers_at_ns = UINT64_MAX;
    node->phase = PHASE_EMPTY;
    memory_on_start(node, event);
    if (event->configuration.size > 0) {
        load_configuration(node, event->configuration);
        node->topology.stored = 0; /* It is not yet. */
    }
}

void meta_put(struct node *node, struct bytes name, const void *data, size_t size)
{
    struct bytes value = {data, size};

    quorum_put_meta(node->quorum, name, &value);
}

void meta_put_u64(struct node *node, struct bytes name, uint64_t value)
{
    uint8_t bytes[8];

    be64_set(bytes, value);
    meta_put(node, name, bytes, sizeof(bytes));
}

/* No clock of ours may be closed for the actor, whatever the configuration here says. */
static uint64_t generation_now(const struct node *node)
{
    return MAX(node->topology.known.generation, quorum_closed_generation(node->quorum));
}

void start_new_actor(struct node *node)
{
    uint64_t hlc = node->state == NODE_IDENTIFYING ? node->hlc_bound : quorum_hlc(node->quorum);
    uint64_t generation = generation_now(node);

    node->actor = ((uint64_t)node->self + 1) << (64 - ACTOR_MEMBER_BITS) |
                  generation << ACTOR_RANDOM_BITS | prng_next(&node->prng) >> ACTOR_RANDOM_BITS;
    quorum_set_identity(node->quorum, node->actor, MUTANT(hlc_reset_on_restart) ? 0 : hlc);
    meta_put_u64(node, BYTES_LITERAL("actor"), node->actor);
    meta_put_u64(node, BYTES_LITERAL("boot"), node->boot); /* A peer may have known a higher one. */
    node->memory.commit_marker.boot = node->boot;
}

void start_identify(struct node *node)
{
    static const uint8_t format[1] = {NODE_FORMAT_VERSION};

    if (!memory_identify(node)) {
        return;
    }
    node->state = NODE_IDENTIFYING;
    bool agreed = node->topology.known.number > 1;
    if (!node->known && agreed) {
        memcpy(node->id, node->topology.known.members[node->self].id, NODE_ID_SIZE);
    } else if (!node->known) {
        node_random(node, node->id, NODE_ID_SIZE);
    }
    node->known = true;
    if (agreed) {
        topology_obey(node);
    }
    memcpy(node->members[node->self].id, node->id, NODE_ID_SIZE);
    node->members[node->self].id_known = true;
    node->boot++;
    bool forgot = node->memory.verdict == MEMORY_AMNESIAC && !MUTANT(data_loss_keeps_actor);
    bool whole = memory_is_whole(node);
    bool young = actor_generation(node->actor) >= generation_now(node);
    node->keeps_actor =
        (node->clean || whole) && node->actor != 0 && !forgot && !node->folding && young;
    memory_settle(node);
    if (node->memory.lost) {
        node->identity_sequence = UINT64_MAX; /* It goes no further, and writes nothing. */
        return;
    }
    if (node->keeps_actor || (MUTANT(reuse_actor) && node->actor != 0)) {
        quorum_set_identity(node->quorum, node->actor,
                            MUTANT(hlc_reset_on_restart) ? 0 : node->hlc_bound);
    } else {
        start_new_actor(node);
    }
    meta_put(node, BYTES_LITERAL("format"), format, sizeof(format));
    meta_put(node, BYTES_LITERAL("node"), node->id, NODE_ID_SIZE);
    meta_put(node, BYTES_LITERAL("name"), node->options.node_name, strlen(node->options.node_name));
    meta_put_u64(node, BYTES_LITERAL("boot"), node->boot);
    quorum_put_meta(node->quorum, BYTES_LITERAL("clean"), NULL);
    quorum_put_meta(node->quorum, BYTES_LITERAL(QUORUM_COMPACTION_RECORD), NULL);
    form_save_key(node);
    if (node->topology.stored == 0) {
        topology_store(node);
    }
    node->identity_sequence = quorum_sequence(node->quorum);
    node_log(node, LOG_INFO, "%s; boot %llu, actor %016llx",
             node->clean       ? "recovered after an orderly stop"
             : node->boot == 1 ? "began with an empty store"
             : whole           ? "recovered after an unclean stop that lost nothing"
                               : "recovered after an unclean stop",
             (unsigned long long)node->boot, (unsigned long long)node->actor);
    known_listen(node);
}

bool start_hlc_is_due(const struct node *node)
{
    return node->state >= NODE_IDENTIFYING && !node->memory.lost &&
           quorum_hlc(node->quorum) >= node->hlc_bound;
}

void start_keep_hlc(struct node *node)
{
    if (start_hlc_is_due(node)) {
        /* In the same batch as the writes that moved it, so that it never falls behind them. */
        node->hlc_bound = quorum_hlc(node->quorum) + ((uint64_t)HLC_AHEAD_MS << 16);
        meta_put_u64(node, BYTES_LITERAL("hlc"), node->hlc_bound);
    }
}

void start_on_durable(struct node *node, uint64_t sequence)
{
    if (node->state != NODE_IDENTIFYING || sequence < node->identity_sequence) {
        return;
    }
    node->state = NODE_FORMING;
    node->memory.hear_until_ns = node->now.ns + (uint64_t)HEAR_MS * 1000000;
    if (node->members_count > 1 || node->options.members_count > 0 || known_waits(node)) {
        node->peers_at_ns = node->now.ns;
    }
    form_step(node);
}
