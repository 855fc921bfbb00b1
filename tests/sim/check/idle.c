#include "tests/sim/check/idle.h"

#include "quorum/modules.h"
#include "quorum/stats.h"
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
        if (core == NULL || node_quorum(core) == NULL) {
            continue;
        }
        quorum_stats(node_quorum(core), &stats);
        work += stats.anti_entropy_responses_sent + stats.transfer_batches_received;
        work += with_reads ? stats.records_read + stats.replica_reads : 0;
    }
    return work;
}

void idle_check(struct sim *sim)
{
    unsigned nodes = sim->swarm.shape.nodes;
    uint64_t until_ns = sim->now_ns + IDLE_WAIT_MAX_MS * 1000000ULL;
    uint64_t most = (uint64_t)(EVENTS_BASE + EVENTS_EACH * nodes) * nodes * WINDOW_MS / 1000;
    /* The scrub has each large collection checked, and each convergent one with concurrent
     * versions. Some runs scrub once a second. */
    bool is_scrubbing =
        (sim->collections.pairs_count > 0 || sim->swarm.convergent_clients > 0) &&
        (sim->swarm.faults[FAULT_CORRUPTION] || sim->swarm.faults[FAULT_SILENT_LOSS]);
    while (sim->failed == CHECK_NONE && sim->swarm.seed % SEEDS == 0 && !is_scrubbing) {
        /* The page collector polls an expired collection until it is removed. */
        bool with_reads = sim->collections.pairs_count == 0 ||
                          !excuses_allow_ever(sim, ANOMALY_POLLING, collections_subject(sim));
        uint64_t work = work_of(sim, with_reads), events = sim->trace.events;
        sim_until(sim, sim->now_ns + WINDOW_MS * 1000000ULL);
        work = work_of(sim, with_reads) - work;
        events = sim->trace.events - events;
        if (work == 0 && events <= most) {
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
