#include "tests/sim/sim.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "base/coverage.h"
#include "base/time_units.h"
#include "node/wiring.h"
#include "tests/lib/fakes/memory.h"
#include "tests/sim/check/audit.h"
#include "tests/sim/check/backups.h"
#include "tests/sim/check/caches.h"
#include "tests/sim/check/check.h"
#include "tests/sim/check/consensus.h"
#include "tests/sim/check/due.h"
#include "tests/sim/check/hot_keys.h"
#include "tests/sim/check/idle.h"
#include "tests/sim/check/messages.h"
#include "tests/sim/check/quiet.h"
#include "tests/sim/check/ranges.h"
#include "tests/sim/check/reconfiguration.h"
#include "tests/sim/check/refusals.h"
#include "tests/sim/check/scans.h"
#include "tests/sim/check/skew.h"
#include "tests/sim/check/subscriptions.h"
#include "tests/sim/check/totals.h"
#include "tests/sim/check/undo.h"
#include "tests/sim/check/users.h"
#include "tests/sim/faults/net_partition.h"
#include "tests/sim/faults/recover.h"
#include "tests/sim/world/state.h"

enum {
    STUCK_MAX = 200000,    /* Limit on events at one virtual instant. */
    SETTLE_MAX_MS = 60000, /* Time limit for convergence after the faults end. */
    IDLE_MAX_MS = 20000,
};

/* The current run. Only the crash handler uses it. */
static struct sim *running;

const char *check_name(enum check check)
{
    static const char *const NAMES[] = {
#define X(name, text) text,
        CHECK_LIST(X)
#undef X
    };
    ASSERT(check < CHECKS_COUNT);
    return NAMES[check];
}

/* -- Event queue. */

void sim_at(struct sim *sim, struct sim_event *event, uint64_t at_ns)
{
    ASSERT(event->run != NULL);
    ASSERT(at_ns >= sim->now_ns);
    heap_remove(&sim->queue, &event->item);
    heap_insert(&sim->queue, &event->item, at_ns);
}

void sim_after(struct sim *sim, struct sim_event *event, uint64_t delay_ns)
{
    sim_at(sim, event, sim->now_ns + delay_ns);
}

void sim_cancel(struct sim *sim, struct sim_event *event)
{
    heap_remove(&sim->queue, &event->item);
}

bool sim_is_pending(const struct sim_event *event)
{
    return event->item.place != 0;
}

void sim_mark(struct sim *sim, enum mark mark)
{
    sim->marks.counts[mark]++;
}

void sim_fail(struct sim *sim, enum check check, const char *format, ...)
{
    if (sim->failed != CHECK_NONE) {
        return;
    }
    ASSERT(check != CHECK_NONE);
    sim->failed = check;
    va_list args;
    va_start(args, format);
    (void)vsnprintf(sim->detail, sizeof(sim->detail), format, args);
    va_end(args);
    trace_line(&sim->trace, sim->now_ns, "FAILED %s: %s", check_name(check), sim->detail);
}

void sim_explain(struct sim *sim, const char *text, size_t size)
{
    if (sim->trace.on) {
        (void)fprintf(stderr, "%.*s", (int)size, text);
    }
}

void sim_until(struct sim *sim, uint64_t until_ns)
{
    ASSERT(until_ns >= sim->now_ns);
    while (sim->failed == CHECK_NONE) {
        struct heap_item *first = heap_first(&sim->queue);
        if (first == NULL || first->key > until_ns) {
            sim->now_ns = until_ns;
            return;
        }
        sim->stuck = first->key > sim->now_ns ? 0 : sim->stuck + 1;
        if (sim->stuck > STUCK_MAX) {
            sim_fail(sim, CHECK_BUSY_LOOP, "%d events ran without advancing virtual time",
                     STUCK_MAX);
            return;
        }
        sim->now_ns = first->key;
        heap_remove(&sim->queue, first);
        struct sim_event *event = CONTAINER_OF(first, struct sim_event, item);
        event->run(sim, event);
    }
}

/* -- One run. */

static void trace_settings(struct sim *sim)
{
    const struct swarm *swarm = &sim->swarm;

    trace_line(&sim->trace, sim->now_ns,
               "settings: %u regions, %u joins, sync mode %d, syncs of %" PRIu64
               " us, reads of %" PRIu64 " us, links of %" PRIu64 " us and %" PRIu64 " bytes/s",
               swarm->layout.count, swarm->late, (int)swarm->sync,
               swarm->disk_sync.high / NS_PER_US, swarm->disk_read.high / NS_PER_US,
               (swarm->net.high + swarm->layout.delay_ns[0][1]) / NS_PER_US,
               swarm->link_bytes_per_s);
}

static void begin(struct sim *sim, const struct sim_run_options *options)
{
    memset(sim, 0, sizeof(*sim));
    swarm_draw(&sim->swarm, &options->swarm);
    if (options->on_drawn != NULL) {
        options->on_drawn(&sim->swarm);
    }
    prng_init(&sim->prng, options->swarm.seed);
    heap_init(&sim->queue);
    sim->options = mem_alloc(sizeof(*sim->options));
    options_init(sim->options);
    trace_init(&sim->trace, options->trace, options->trace_all);
    trace_settings(sim);
    net_init(&sim->net);
    invariants_init(sim);
    hints_sim_init(sim);
    replica_moves_init(sim);
    workload_init(sim);
    transactions_init(sim);
    collections_init(sim);
    convergent_init(sim);
    clients_init(sim);
    for (unsigned i = 0; i < sim->swarm.shape.nodes; i++) {
        node_init(sim, i);
    }
    for (unsigned i = 0; i < sim->swarm.shape.nodes - sim->swarm.late; i++) {
        node_start_after(sim, i, prng_below(&sim->prng, 200 * NS_PER_MS));
    }
    excuses_init(sim);
    refusals_begin(sim);
    members_begin(sim);
    clients_begin(sim);
    caches_begin(sim);
    scans_begin(sim);
    ranges_begin(sim);
    hot_keys_begin(sim);
    undo_begin(sim);
    messages_begin(sim);
    subscriptions_begin(sim);
    evictions_begin(sim);
    backups_begin(sim);
    users_begin(sim);
    faults_begin(sim);
    regions_begin(sim);
    replica_moves_begin(sim);
}

static void end(struct sim *sim)
{
    members_release(sim);
    for (unsigned i = 0; i < sim->swarm.shape.nodes; i++) {
        node_release(sim, i);
    }
    clone_release(sim);
    net_release(sim);
    clients_release(sim);
    caches_release(sim);
    scans_release(sim);
    ranges_release(sim);
    hot_keys_release(sim);
    undo_release(sim);
    messages_release(sim);
    subscriptions_release(sim);
    evictions_release(sim);
    backups_release(sim);
    users_release(sim);
    workload_release(sim);
    transactions_release(sim);
    collections_release(sim);
    convergent_release(sim);
    regions_release(sim);
    hints_sim_release(sim);
    replica_moves_release(sim);
    invariants_release(sim);
    excuses_release(sim);
    refusals_release(sim);
    sim_cancel(sim, &sim->fault);
    sim_cancel(sim, &sim->starvation);
    net_partition_end(sim);
    ASSERT(heap_first(&sim->queue) == NULL);
    heap_release(&sim->queue);
    mem_free(sim->options);
    trace_release(&sim->trace);
}

uint64_t sim_awake_ns(const struct sim *sim)
{
    uint64_t awake_ns = sim->now_ns;
    for (unsigned i = 0; i < sim->swarm.shape.nodes; i++) {
        awake_ns = MAX(awake_ns, sim->nodes[i].paused_until_ns);
    }
    return awake_ns;
}

/* Run until every command in flight has a reply or a closed connection, and until the requests of
 * disconnected clients have ended. Their transactions and uploads can last much longer than a
 * timeout. */
static void drain(struct sim *sim)
{
    uint64_t awake_ns = sim_awake_ns(sim);
    uint64_t until_ns = awake_ns + (IDLE_MAX_MS + clients_wait_max_ms(sim)) * NS_PER_MS;
    sim_until(sim, awake_ns);
    while (sim->failed == CHECK_NONE &&
           (clients_busy(sim) || !net_clients_quiet(sim) || state_has_long_requests(sim))) {
        if (sim->now_ns >= until_ns) {
            sim_fail(sim, CHECK_LIVENESS, "a client is still waiting %d ms after the faults ended",
                     IDLE_MAX_MS);
            return;
        }
        sim_until(sim, sim->now_ns + 10 * NS_PER_MS);
    }
    sim_until(sim, sim->now_ns + (uint64_t)sim->swarm.request_timeout_ms * NS_PER_MS);
}

/* Record whether any node considers a member suspect or dead, so that wait_all_alive is known to be
 * exercised. */
static void note_suspected(struct sim *sim)
{
    for (unsigned i = 0; i < sim->swarm.shape.nodes; i++) {
        const struct node *core = sim->nodes[i].core;
        if (core != NULL && core->liveness.gossip != NULL && !liveness_all_alive(&core->liveness)) {
            sim_mark(sim, MARK_MEMBER_SUSPECTED);
        }
    }
}

/* Run until every node reports all members as alive. */
static void wait_all_alive(struct sim *sim)
{
    uint64_t until_ns = sim->now_ns + (uint64_t)SETTLE_MAX_MS * NS_PER_MS;
    for (unsigned i = 0; i < sim->swarm.shape.nodes && sim->failed == CHECK_NONE;) {
        bool all_alive =
            sim->nodes[i].core != NULL && liveness_all_alive(&sim->nodes[i].core->liveness);
        if (all_alive || member_has_left(sim, i)) {
            i++;
        } else if (sim->now_ns < until_ns) {
            sim_until(sim, sim->now_ns + 250 * NS_PER_MS);
        } else {
            sim_fail(sim, CHECK_GOSSIP,
                     "%s does not report all members alive %d s after the faults ended",
                     sim->nodes[i].name, SETTLE_MAX_MS / 1000);
        }
    }
}

unsigned sim_damaged_replicas(const struct sim *sim)
{
    unsigned count = 0;
    for (unsigned i = 0; i < sim->swarm.shape.nodes; i++) {
        for (unsigned p = 0; p < sim->swarm.partitions; p++) {
            bool damaged = false;
            count += state_knows(sim, i, (uint16_t)p, &damaged) && damaged;
        }
    }
    return count;
}

/* Return the time for sending the largest store `copies` times, with so many keys per round trip.
 */
static uint64_t sending_ms(const struct sim *sim, unsigned copies, uint64_t chunk_keys)
{
    const struct swarm *swarm = &sim->swarm;
    uint64_t chunk_ns = 2 * (swarm->net.high + swarm->disk_read.high + swarm->disk_sync.high);
    uint64_t records_count = 0;

    for (unsigned i = 0; i < swarm->shape.nodes; i++) {
        records_count = MAX(records_count, memory_keys(sim->nodes[i].storage, STORAGE_DATA));
    }
    return records_count * copies / chunk_keys * chunk_ns / NS_PER_MS;
}

uint64_t sim_copying_ms(const struct sim *sim)
{
    const struct swarm *swarm = &sim->swarm;
    /* A handoff copies from the old replicas, and then again from those that leave. */
    unsigned copies = members_replicas_change(sim) ? 2 * swarm->shape.n : swarm->shape.n - 1;

    /* Excuse: The time limits for convergence and for the final reads grow by the time for copying
     * the largest store N - 1 times, or 2N times if the replicas change. */
    return sending_ms(sim, copies, swarm->transfer_chunk_keys);
}

/* Run until the replicas have converged. Damaged replicas are rebuilt one at a time, so the time
 * limit restarts whenever their number reaches a new minimum. A replica that is rebuilt again and
 * again reaches no new minimum, and the run fails. The limit also restarts after the one forced
 * reconfiguration that lost votes can require. */
static void settle(struct sim *sim)
{
    /* Excuse: Convergence may take four times as long after a silent loss, or with a consumer of
     * changes. Only the periodic replica comparison finds a record that was silently lost before a
     * restart. With slow disks, a consumer passes only a few writes with each read. */
    bool is_slow = sim->swarm.faults[FAULT_SILENT_LOSS] || scans_have_consumer(sim);
    uint64_t max_ms = (is_slow ? 4ULL : 1ULL) * SETTLE_MAX_MS + sim_copying_ms(sim);
    /* Excuse: The limit grows by a round trip per record if the cache is smaller than the 1 MB that
     * the program accepts. A pull sends only cached records, and so may carry one at a time. */
    max_ms += sim->swarm.cache_bytes < 1 << 20 ? sending_ms(sim, 1, 1) : 0;
    uint64_t until_ns = sim->now_ns + max_ms * NS_PER_MS;
    unsigned damaged_min = sim_damaged_replicas(sim);
    bool has_recovered = false;
    char detail[sizeof(sim->detail)];
    while (sim->failed == CHECK_NONE && !invariants_converged(sim, detail, sizeof(detail))) {
        unsigned damaged = sim_damaged_replicas(sim);
        /* Excuse: If too many members have lost their votes, convergence may need one `ringfort
         * recover`. Its time limit then restarts, as it does whenever the number of damaged
         * replicas reaches a new minimum. */
        bool recovers = sim->now_ns >= until_ns && !has_recovered && recover_lost_votes(sim);
        has_recovered |= recovers;
        if (damaged < damaged_min || recovers) {
            damaged_min = MIN(damaged_min, damaged);
            until_ns = sim->now_ns + max_ms * NS_PER_MS;
        }
        if (sim->now_ns >= until_ns && !sim->is_overdue) {
            sim->is_overdue = true; /* Some excuses apply only now. */
            /* Excuse: After a silent loss, the limit also waits until a jump of the clocks is
             * confirmed. Until then, a comparison cannot tell a lost value with a TTL from one that
             * has expired. */
            if (sim->swarm.faults[FAULT_SILENT_LOSS] && due_unconfirmed_ms(sim) > 0) {
                until_ns += (due_unconfirmed_ms(sim) + max_ms) * NS_PER_MS;
            }
            continue;
        }
        if (sim->now_ns >= until_ns) {
            sim_fail(sim, CHECK_CONVERGENCE, "%d s after the faults ended: %s",
                     (int)(max_ms / 1000), detail);
            invariants_explain(sim);
            return;
        }
        sim_until(sim, sim->now_ns + 250 * NS_PER_MS);
    }
}

/* Wait for convergence, then read all keys. Half of the runs read nothing first, so that
 * anti-entropy must work without read repair. */
static void converge(struct sim *sim)
{
    if (prng_chance(&sim->prng, 2)) {
        sim_mark(sim, MARK_CONVERGED_UNREAD);
    } else {
        audit_run(sim);
    }
    settle(sim);
    wait_all_alive(sim);
    skew_check(sim);
    sim->converged = sim->failed == CHECK_NONE;
    sim->converged_ns = sim->now_ns;
    sim->converged_stamp = sim->stamp;
    audit_again(sim);
}

/* Run the checks of Paxos and of reconfiguration that need no nodes. */
static void check_ring(struct sim *sim, uint64_t seed)
{
    char detail[200];

    if (!consensus_check(seed)) {
        sim_fail(sim, CHECK_CONFIGURATION,
                 "Paxos chose two values for one configuration (tests/sim/check/consensus.c)");
    }
    if (!reconfiguration_check(seed, detail, sizeof(detail))) {
        sim_fail(sim, CHECK_CONFIGURATION, "%s (tests/sim/check/reconfiguration.c)", detail);
    }
}

void sim_run(const struct sim_run_options *options, struct marks *marks, struct sim_result *result)
{
    struct sim *sim = mem_alloc(sizeof(*sim));
    double cpu_before = totals_cpu_seconds();
    begin(sim, options);
    running = sim;
    check_ring(sim, options->swarm.seed);
    if (options->on_begun != NULL) {
        options->on_begun(sim);
    }
    sim_until(sim, sim->swarm.load_ns);
    if (sim->failed == CHECK_NONE) {
        note_suspected(sim);
        faults_end(sim);
        clone_end(sim);
        hot_keys_finish(sim);
        drain(sim);
        messages_check(sim);
        evictions_check(sim);
        converge(sim);
        caches_check(sim);
        convergent_check(sim);
        undo_check(sim);
    }
    if (sim->failed == CHECK_NONE && options->on_converged != NULL) {
        options->on_converged(sim);
    }
    if (sim->failed == CHECK_NONE) {
        check_run(sim);
    }
    idle_check(sim);
    quiet_check(sim);
    if (sim->failed == CHECK_NONE) {
        recover_run(sim);
    }
    *result = (struct sim_result){
        .failed = sim->failed,
        .hash = sim->trace.hash,
        .events = sim->trace.events,
        .virtual_ns = sim->now_ns,
        .ops = sim->workload.done,
    };
    (void)snprintf(result->detail, sizeof(result->detail), "%s", sim->detail);
    if (sim->failed != CHECK_NONE) {
        trace_print(&sim->trace, stderr, TRACE_TAIL);
        if (sim->trace.on) {
            state_print(sim, stderr);
        }
    }
    running = NULL;
    end(sim);
    for (unsigned i = 0; i < MARKS_COUNT; i++) {
        marks->counts[i] += sim->marks.counts[i];
        coverage_count(mark_name(i), sim->marks.counts[i] > 0);
    }
    for (enum excuse i = 0; i < EXCUSES_COUNT; i++) {
        marks->excuses[i] += sim->marks.excuses[i];
        coverage_count(excuses_row(i)->name, sim->marks.excuses[i] > 0);
    }
    mem_free(sim);
    result->cpu_s = totals_cpu_seconds() - cpu_before;
}

void sim_print_running(FILE *out, unsigned lines)
{
    if (running != NULL) {
        trace_print(&running->trace, out, lines);
    }
}
