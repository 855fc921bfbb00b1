#include "tests/sim/check/refusals.h"

#include <inttypes.h>

#include "base/time_units.h"
#include "node/wiring.h"
#include "tests/sim/sim.h"
#include "tests/sim/world/state.h"

enum {
    OBSERVE_MS = 100,
    RECOVERY_MS = 3000, /* After a fault, nodes start and connect again within this time. */
};

struct sim_refusals {
    struct sim_event event;
    /* The end of the last fault of each link, or 0. The diagonal has those of the nodes. */
    uint64_t until_ns[SIM_NODES_MAX][SIM_NODES_MAX];
    uint64_t formed_ns; /* When a node was first seen to serve, or 0. */
};

/* -- Faults. */

void refusals_on_fault(struct sim *sim, unsigned a, unsigned b, uint64_t until_ns)
{
    uint64_t *last_ns = &sim->refusals->until_ns[a][b];

    *last_ns = MAX(*last_ns, until_ns);
}

static bool has_damaged_replica(const struct sim *sim, unsigned node)
{
    bool is_damaged = false;

    for (uint16_t p = 0; p < sim->swarm.partitions; p++) {
        if (state_knows(sim, node, p, &is_damaged) && is_damaged) {
            return true;
        }
    }
    /* Excuse: A damaged record counts as a fault of its node until convergence, because the node
     * may not have found it yet. */
    return !sim->converged && (sim->damage.corrupt[node] | sim->damage.lost[node]) != 0;
}

static bool has_fault(const struct sim *sim, unsigned index)
{
    const struct sim_node *node = &sim->nodes[index];
    const uint64_t ends_ns[] = {node->paused_until_ns,     node->disk_slow_until_ns,
                                node->syncs_hang_until_ns, node->disk_short_until_ns,
                                node->read_error_until_ns, node->read_corrupt_until_ns};

    if (node->boots == 0 || (node->left && index < sim->members.leaver)) {
        return false; /* The node is no member. */
    }
    for (size_t i = 0; i < ARRAY_COUNT(ends_ns); i++) {
        if (ends_ns[i] > sim->now_ns) {
            return true;
        }
    }
    return node->state != MACHINE_UP || node->damaged || has_damaged_replica(sim, index);
}

/* Return whether the requests of any node may fail now. Runs with faults move partitions faster
 * than a request can follow. */
static bool affects_all(const struct sim *sim)
{
    /* Excuse: In a run with faults, any request may be refused while the load exceeds the capacity
     * or the whole network is slow. With a clone or with replicas that move at random, that holds
     * until convergence. */
    return !swarm_is_within_capacity(&sim->swarm) || sim->net.slow_until_ns > sim->now_ns ||
           (!sim->converged && (sim->clone.made || replica_moves_enabled(sim)));
}

void refusals_observe(struct sim *sim)
{
    bool is_general = affects_all(sim);

    for (unsigned a = 0; a < sim->swarm.shape.nodes; a++) {
        const struct node *core = sim->nodes[a].core;
        if (sim->refusals->formed_ns == 0 && core != NULL && core->env.state == NODE_SERVING) {
            sim->refusals->formed_ns = sim->now_ns;
        }
        if (is_general || has_fault(sim, a)) {
            refusals_on_fault(sim, a, a, sim->now_ns);
        }
        for (unsigned b = 0; b < sim->swarm.shape.nodes; b++) {
            if (sim->net.blocked[a][b]) {
                refusals_on_fault(sim, a, b, sim->now_ns);
            }
        }
    }
}

/* -- Quorums. */

/* Return how many nodes may fail, whichever they are, so that every request of the run keeps its
 * quorums. latency.h checks the faults of whole regions. */
static unsigned spare_nodes_count(const struct sim *sim)
{
    const struct swarm *swarm = &sim->swarm;
    const struct shape *shape = &swarm->shape;
    unsigned replicas = MIN(shape->n, shape->nodes - swarm->late - swarm->leavers);
    unsigned needed = MAX(shape->r, shape->w);

    /* Excuse: If a run raises the quorums of some requests, moves replicas or changes its regions,
     * one fault anywhere allows any request to be refused. */
    if (swarm->raised_percent > 0 || replica_moves_enabled(sim) ||
        swarm->layout.change != LAYOUT_FIXED) {
        return 0;
    }
    if (swarm->layout.count > 0) {
        /* Excuse: If the first region has one replica and some nodes are no replicas, one fault
         * allows any request to be refused. Such a node may depend on the only replica of its
         * region. */
        return swarm->layout.replicas[0] > 1 || shape->nodes == shape->n ? 1 : 0;
    }
    if (members_replicas_change(sim) && shape->nodes - swarm->leavers <= shape->n) {
        needed++; /* The operator raises N and W, although there is no further node. */
    }
    return replicas > needed ? replicas - needed : 0;
}

static bool is_recent(const struct sim *sim, unsigned a, unsigned b, uint64_t sent_ns)
{
    uint64_t until_ns = sim->refusals->until_ns[a][b];

    /* Excuse: A fault explains a refused request for RECOVERY_MS after its end. */
    return until_ns != 0 && until_ns + RECOVERY_MS * NS_PER_MS >= sent_ns;
}

/* A request in flight. */
struct request {
    unsigned node;
    uint64_t sent_ns;
    bool needs_all_replicas;
};

/* The flush of a regional database needs so many replicas that any of these quorums includes a
 * majority of the client's region (rule 4 of model/region_model.py). */
static bool needs_all_replicas(const struct sim *sim, unsigned node, const struct command *command)
{
    /* Excuse: In a region with one replica, one fault anywhere allows the flush of a regional
     * database to be refused. */
    return convergent_is_flush(command) && !regions_can_lose(sim, node);
}

/* Add up to `spare_count` nodes, but not that of the request, to the bit mask `*failed`, so that
 * each recent fault concerns one of its nodes. Return false if that is impossible. */
static bool find_failed(const struct sim *sim, struct request request, unsigned spare_count,
                        uint32_t *failed)
{
    unsigned nodes = sim->swarm.shape.nodes;

    for (unsigned link = 0; link < nodes * nodes; link++) {
        const unsigned ends[] = {link / nodes, link % nodes};
        if ((*failed & (1U << ends[0] | 1U << ends[1])) != 0 ||
            !is_recent(sim, ends[0], ends[1], request.sent_ns)) {
            continue;
        }
        for (size_t i = 0; i < ARRAY_COUNT(ends) && spare_count > 0; i++) {
            uint32_t more = *failed | 1U << ends[i];
            if (ends[i] != request.node && find_failed(sim, request, spare_count - 1, &more)) {
                *failed = more;
                return true;
            }
        }
        return false;
    }
    return true;
}

/* Return whether the request must be served, and set `*failed` to the nodes that have faults. */
static bool has_quorums(const struct sim *sim, struct request request, uint32_t *failed)
{
    *failed = 0;
    /* Excuse: On links below 10 Mbit/s, any request may be refused until convergence. */
    if (sim->swarm.has_unsupported_links && !sim->converged) {
        return false;
    }
    if (!sim->swarm.faults_any) {
        return true;
    }
    if (sim->swarm.has_victim && request.node != sim->swarm.victim) {
        *failed = 1U << sim->swarm.victim;
        return true;
    }
    /* Excuse: A new cluster forms only when all its initial members are connected. Until then, one
     * fault anywhere allows any request to be refused. */
    bool is_forming = sim->refusals->formed_ns == 0 || request.sent_ns < sim->refusals->formed_ns;
    return find_failed(sim, request,
                       is_forming || request.needs_all_replicas ? 0 : spare_nodes_count(sim),
                       failed);
}

bool refusals_are_failures(struct sim *sim, unsigned node, uint64_t sent_ns)
{
    uint32_t failed;

    refusals_observe(sim);
    return has_quorums(sim, (struct request){.node = node, .sent_ns = sent_ns}, &failed);
}

/* -- Replies. */

/* Return whether the reply is an error that the client did not cause. A membership change moves
 * slots, so -MOVED is expected. */
static bool is_refusal(const struct resp_value *reply)
{
    static const char *const EXPECTED[] = {"CROSSSLOT", "ERR",          "MOVED",     "EXECABORT",
                                           "WRONGTYPE", "BUSYCONSUMER", "NOCONSUMER"};

    for (size_t i = 0; i < ARRAY_COUNT(EXPECTED); i++) {
        if (resp_is_error(reply, EXPECTED[i])) {
            return false;
        }
    }
    return reply->type == RESP_ERROR;
}

void refusals_check(struct sim *sim, unsigned node, const struct sim_client *client,
                    const struct command *command, const struct resp_value *reply)
{
    const struct request request = {node, command->sent_ns, needs_all_replicas(sim, node, command)};
    uint32_t failed;

    if (!is_refusal(reply)) {
        if (has_quorums(sim, request, &failed)) {
            sim_mark(sim, failed == 0 ? MARK_SERVED_HEALTHY : MARK_SERVED_BESIDE_FAULT);
        }
        return;
    }
    refusals_observe(sim);
    const struct anomaly anomaly = {.kinds = ANOMALY_ERROR,
                                    .subject = subject_of_command(sim, command, node),
                                    .from_ns = command->sent_ns,
                                    .command = command,
                                    .reply = reply,
                                    .client = client};
    excuses_on_refusal(sim, &anomaly);
    if (!has_quorums(sim, request, &failed)) {
        return;
    }
    excuses_on_failed_nodes(sim, failed);
    if (excuses_allow(sim, &anomaly)) {
        return;
    }
    sim_fail(sim, failed == 0 ? CHECK_CLEAN : CHECK_BYSTANDER,
             "with faults of the nodes %x (bit mask), n%u answered %s after %" PRIu64 " ms: -%.*s",
             failed, node + 1, command->name != NULL ? command->name : "a command",
             (sim->now_ns - command->sent_ns) / NS_PER_MS, (int)MIN(reply->text.size, (size_t)200),
             (const char *)reply->text.data);
}

/* -- The run. */

static void observe_run(struct sim *sim, struct sim_event *event)
{
    refusals_observe(sim);
    sim_after(sim, event, OBSERVE_MS * NS_PER_MS);
}

void refusals_begin(struct sim *sim)
{
    sim->refusals = mem_alloc_zero(1, sizeof(*sim->refusals));
    sim->refusals->event.run = observe_run;
    sim_after(sim, &sim->refusals->event, 1);
}

void refusals_release(struct sim *sim)
{
    sim_cancel(sim, &sim->refusals->event);
    mem_free(sim->refusals);
}
