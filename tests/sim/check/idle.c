#include "tests/sim/check/idle.h"

#include "keyspace/stats.h"
#include "node/wiring.h"
#include "tests/sim/sim.h"

enum {
    SEEDS = 4, /* The check is slow, so only one seed in SEEDS runs it. */
    WINDOW_MS = 2000,
    IDLE_WAIT_MAX_MS = 30000, /* Time for infrequent background work to finish. */
    EVENTS_BASE = 100,        /* Allowed events per node and second. */
    EVENTS_EACH = 50,         /* Additional events per member, for pings and timers. */
};

/* Return the total of replication messages on all nodes, and of record reads if `with_reads`. */
static uint64_t work_of(const struct sim *sim, bool with_reads)
{
    uint64_t work = 0;
    for (unsigned i = 0; i < sim->swarm.shape.nodes; i++) {
        const struct node *core = sim->nodes[i].core;
        struct quorum_stats stats;
        if (core == NULL || node_keyspace(core) == NULL) {
            continue;
        }
        keyspace_stats(node_keyspace(core), &stats);
        work += stats.anti_entropy_responses_sent + stats.transfer_batches_received;
        work += with_reads ? stats.records_read + stats.replica_reads : 0;
    }
    return work;
}

static void wait_until_idle(struct sim *sim)
{
    unsigned nodes = sim->swarm.shape.nodes;
    uint64_t until_ns = sim->now_ns + IDLE_WAIT_MAX_MS * 1000000ULL;
    uint64_t most = (uint64_t)(EVENTS_BASE + EVENTS_EACH * nodes) * nodes * WINDOW_MS / 1000;

    while (sim->failed == CHECK_NONE) {
        const struct anomaly polling = {
            .kinds = ANOMALY_POLLING, .subject = collections_subject(sim), .until_ns = sim->now_ns};
        uint64_t work = work_of(sim, true), messages = work_of(sim, false);
        uint64_t events = sim->trace.events;
        sim_until(sim, sim->now_ns + WINDOW_MS * 1000000ULL);
        work = work_of(sim, true) - work;
        events = sim->trace.events - events;
        /* The page collector polls an expired collection until it is removed. */
        bool may_poll = sim->collections.pairs_count > 0 && work_of(sim, false) == messages;
        if (events <= most && (work == 0 || (may_poll && excuses_allow(sim, &polling)))) {
            return;
        }
        if (sim->now_ns >= until_ns) {
            sim_fail(
                sim, CHECK_IDLE,
                "%d s after the audit, nodes still do %u operations in %d s and handle %u events",
                IDLE_WAIT_MAX_MS / 1000, (unsigned)work, WINDOW_MS / 1000, (unsigned)events);
        }
    }
}

void idle_check(struct sim *sim)
{
    if (sim->swarm.seed % SEEDS != 0) {
        return;
    }
    /* Excuse: With collections, the cluster must become idle only at the default period of the
     * scrub, which has each large collection read, and each convergent one with concurrent
     * versions. Runs that damage records otherwise scrub once a second. */
    bool has_collections = sim->collections.pairs_count > 0 || sim->swarm.convergent_clients > 0;
    for (unsigned i = 0; i < sim->swarm.shape.nodes && has_collections; i++) {
        if (sim->nodes[i].core != NULL) {
            sim->nodes[i].core->env.options.scrub_period_s = sim->options->scrub_period_s;
        }
    }
    wait_until_idle(sim);
}
