/* node/cluster/actor_gc.c - this node's part in ending the clock entries of actors that are no
 * more; ring/generation.h has the steps.
 *
 * The promise is durable before it is told, and names the configuration that it is for. So a node
 * that starts again keeps it; and one whose disk is an older one does not close what it lacks: it
 * joins the others, as it would have to anyway. Nobody promises before all could: a promise is kept
 * until the configuration changes. */
#include "node/env/state.h"

#include "base/mutant.h"
#include "quorum/maintenance.h"
#include "quorum/membership.h"

/* In exchanges of clocks, which bring the news that all of this waits for. */
enum {
    COUNT_EXCHANGES = 2,    /* Between two looks whether clocks are long. */
    PROMISE_EXCHANGES = 30, /* Some have promised, and others have not: begin anew. */
};

/* What a PING says instead of the configuration's number, which lies between. */
static const uint64_t COULD_PROMISE = 1, REGRETS = UINT64_MAX;

static bool is_closing(const struct topology *topology)
{
    return topology->known.generation > topology->known.closed;
}

void retire_obey(struct node *node)
{
    struct topology *topology = &node->topology;
    const struct configuration *known = &topology->known;
    bool promised = topology->promise == known->number;

    /* Before its owners count: requests begin again with them. */
    if (node->state > NODE_IDENTIFYING && actor_generation(node->actor) < known->generation &&
        !MUTANT(actor_gc_keeps_writing)) {
        start_new_actor(node);
        node_log(node, LOG_INFO, "clocks are made shorter: this node goes on as actor %016llx",
                 (unsigned long long)node->actor);
    }
    quorum_set_actor_fence(node->quorum, is_closing(topology) && promised ? known->generation : 0);
    bool may = known->closed > 0 && topology->promise == known->closed_number - 1;
    for (uint32_t p = 0; p < known->partitions_count; p++) {
        const struct configured_partition *partition = &known->partitions[p];
        if ((may || MUTANT(actor_gc_during_transfer)) && partition->epoch == known->closed_number &&
            quorum_replica_sets(node->quorum, (uint16_t)p)->epoch < partition->epoch) {
            quorum_close_generation(node->quorum, (uint16_t)p, known->closed);
        }
    }
}

void retire_load(struct node *node, uint64_t promise)
{
    node->topology.promise = promise;
}

uint64_t retire_promised(const struct node *node)
{
    const struct topology *topology = &node->topology;

    bool promised = topology->promise == topology->known.number && topology->promise_sequence == 0;

    if (promised) {
        return topology->regrets ? REGRETS : topology->promise;
    }
    return topology->could_promise ? COULD_PROMISE : 0;
}

void retire_on_promise(struct node *node, uint16_t member, uint64_t number)
{
    node->topology.look |= node->members[member].promise != number;
    node->members[member].promise = number;
}

void retire_facts(const struct node *node, struct generation_facts *facts)
{
    const struct topology *topology = &node->topology;
    uint64_t number = topology->known.number;
    unsigned active = 0, promised = 0, regret = 0;

    for (uint16_t i = 0; i < node->members_count; i++) {
        uint64_t promise = i == node->self ? retire_promised(node) : node->members[i].promise;
        if (node->members[i].status == MEMBER_ACTIVE) {
            active++;
            promised += promise == number;
            regret += promise == REGRETS;
        }
    }
    uint64_t waited_ms = (node->now.ns - topology->promised_ns) / 1000000;
    *facts = (struct generation_facts){
        .long_vectors = node->options.actor_gc_threshold > 0 &&
                        quorum_actors_max(node->quorum) > active + node->options.actor_gc_threshold,
        .promised = promised + regret > 0,
        .all_promised = promised + MUTANT(actor_gc_missing_replica) >= active,
        .promises_stuck = regret > 0 || (promised > 0 && topology->promised_ns != 0 &&
                                         waited_ms >= (uint64_t)PROMISE_EXCHANGES *
                                                          node->options.anti_entropy_interval_ms),
    };
}

static bool all_could(const struct node *node)
{
    unsigned others = 0, could = MUTANT(actor_gc_missing_replica);

    for (uint16_t i = 0; i < node->members_count; i++) {
        const struct node_member *member = &node->members[i];
        if (i != node->self && member->status == MEMBER_ACTIVE) {
            others++;
            could +=
                member->promise == COULD_PROMISE || member->promise == node->topology.known.number;
        }
    }
    return could >= others;
}

static void promise(struct node *node)
{
    struct topology *topology = &node->topology;

    if (topology->promise == topology->known.number) {
        topology->tell |= quorum_actor_fence_was_hit(node->quorum) != topology->regrets;
        topology->regrets = quorum_actor_fence_was_hit(node->quorum);
        return;
    }
    bool could = node->state == NODE_SERVING && !node->memory.rebuilding &&
                 topology->obeyed == topology->known.number &&
                 quorum_actor_gc_is_ready(node->quorum, node->now, topology->known.generation);
    topology->tell |= could != topology->could_promise;
    topology->could_promise = could;
    if (!could || !all_could(node)) {
        return;
    }
    topology->promise = topology->known.number;
    topology->regrets = false;
    quorum_set_actor_fence(node->quorum, topology->known.generation);
    meta_put_u64(node, BYTES_LITERAL(NODE_PROMISE_RECORD), topology->promise);
    topology->promise_sequence = quorum_sequence(node->quorum);
}

void retire_on_durable(struct node *node, uint64_t sequence)
{
    struct topology *topology = &node->topology;

    if (topology->promise_sequence != 0 && sequence >= topology->promise_sequence) {
        topology->promise_sequence = 0;
        topology->tell = topology->look = true;
    }
}

void retire_on_timer(struct node *node)
{
    struct topology *topology = &node->topology;

    if (node->now.ns < topology->retire_at_ns || topology->in_force != topology->known.number) {
        return;
    }
    uint64_t exchange_ns = (uint64_t)node->options.anti_entropy_interval_ms * 1000000;
    topology->retire_at_ns =
        node->now.ns + (is_closing(topology) ? exchange_ns / 2 : COUNT_EXCHANGES * exchange_ns);
    if (is_closing(topology)) {
        promise(node);
    } else {
        topology->could_promise = false;
    }
    struct generation_facts facts;
    retire_facts(node, &facts);
    if (facts.promised && topology->promised_ns == 0) {
        topology->promised_ns = node->now.ns;
    }
    topology->look |= is_closing(topology) ? facts.promises_stuck : facts.long_vectors;
    /* Who drives changes may own none of these partitions. One after the other, since two would
     * only disturb each other. */
    bool renews = !is_closing(topology) && facts.long_vectors;
    topology->renews_turn = renews ? topology->renews_turn + 1 : 0;
    topology->renews = topology->renews_turn > node->self;
}
