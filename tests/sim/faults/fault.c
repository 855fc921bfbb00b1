/* tests/sim/faults/fault.c - chooses and injects the faults of the fault phase. */
#include <inttypes.h>

#include "base/hash.h"
#include "base/time_units.h"
#include "node/wiring.h"
#include "quorum/record/key.h"
#include "tests/lib/fakes/memory.h"
#include "tests/sim/check/refusals.h"
#include "tests/sim/check/tombstones.h"
#include "tests/sim/faults/data_loss.h"
#include "tests/sim/faults/late_hints.h"
#include "tests/sim/faults/net_partition.h"
#include "tests/sim/sim.h"

static const int64_t CLOCK_FAR_MS = 30LL * 24 * 3600 * 1000;

static unsigned pick_node(struct sim *sim)
{
    return (unsigned)prng_below(&sim->prng, sim->swarm.shape.nodes);
}

static uint64_t outage_end(struct sim *sim)
{
    return sim->now_ns + around(&sim->prng, sim->swarm.outage_ns);
}

static unsigned pick_victim(struct sim *sim)
{
    return sim->swarm.has_victim || sim->swarm.cuts_one_link ? sim->swarm.victim : pick_node(sim);
}

static void isolate_victim(struct sim *sim)
{
    trace_line(&sim->trace, sim->now_ns, "n%u is cut off", sim->swarm.victim + 1);
    for (unsigned i = 0; i < sim->swarm.shape.nodes; i++) {
        if (i != sim->swarm.victim) {
            net_block(sim, i, sim->swarm.victim, true);
            net_block(sim, sim->swarm.victim, i, true);
        }
    }
}

static unsigned out_of_service(const struct sim *sim)
{
    unsigned count = 0;
    for (unsigned i = 0; i < sim->swarm.shape.nodes; i++) {
        const struct sim_node *node = &sim->nodes[i];
        count += node->state != MACHINE_UP || node->paused_until_ns > sim->now_ns;
    }
    return count;
}

static void crash_one(struct sim *sim, unsigned node, bool power)
{
    if (node_is_up(sim, node)) {
        node_crash(sim, node, power);
        node_start_after(sim, node, around(&sim->prng, sim->swarm.outage_ns));
    }
}

static void crash_all(struct sim *sim)
{
    sim_mark(sim, MARK_POWER_LOSS_ALL);
    for (unsigned i = 0; i < sim->swarm.shape.nodes; i++) {
        crash_one(sim, i, true);
    }
}

static void cut_link(struct sim *sim)
{
    unsigned a = pick_victim(sim), b = pick_node(sim);
    bool one_way = prng_chance(&sim->prng, 2);
    if (sim->swarm.cuts_one_link) {
        a = (sim->swarm.victim + 1) % sim->swarm.shape.nodes;
        b = (sim->swarm.victim + 2) % sim->swarm.shape.nodes;
    }
    if (a == b) {
        return;
    }
    sim_mark(sim, one_way ? MARK_LINK_CUT_ONE_WAY : MARK_LINK_CUT);
    trace_line(&sim->trace, sim->now_ns, "cut n%u -> n%u%s", a + 1, b + 1,
               one_way ? "" : " and back");
    net_block(sim, a, b, true);
    if (!one_way) {
        net_block(sim, b, a, true);
    }
}

/* Shift a wall clock by up to a second, or set it to a distant time. */
static void jump_clock(struct sim *sim)
{
    struct sim_node *node = &sim->nodes[pick_node(sim)];
    bool far = prng_chance(&sim->prng, 3);
    int64_t range = far ? sim->swarm.clock_jump_max_ms : 1000;
    int64_t jump = (int64_t)prng_below(&sim->prng, (uint64_t)(2 * range + 1)) - range;
    sim_mark(sim, MARK_CLOCK_JUMP);
    node->wall_offset_ms = far ? jump : node->wall_offset_ms + jump;
    if (jump > CLOCK_FAR_MS || jump < -CLOCK_FAR_MS) {
        sim_mark(sim, jump > 0 ? MARK_CLOCK_FAR_AHEAD : MARK_CLOCK_FAR_BEHIND);
    }
    trace_line(&sim->trace, sim->now_ns, "%s: wall clock is %" PRId64 " ms ahead", node->name,
               node->wall_offset_ms);
}

/* The process goes on, so it answers whatever needs no disk. */
static void hang_disk(struct sim *sim)
{
    struct sim_node *node = &sim->nodes[pick_victim(sim)];

    trace_line(&sim->trace, sim->now_ns, "%s: the disk hangs", node->name);
    node->syncs_hang_until_ns = MAX(node->syncs_hang_until_ns, outage_end(sim));
    if (prng_chance(&sim->prng, 4)) {
        node->reads_hang_until_ns = node->syncs_hang_until_ns;
    }
}

/* The disk stays slow until the faults end. */
static void slow_syncs(struct sim *sim)
{
    struct sim_node *node = &sim->nodes[sim->swarm.victim];

    if (node->syncs_slowed_ns == 0) {
        trace_line(&sim->trace, sim->now_ns, "%s: a sync takes %" PRIu64 " ms", node->name,
                   (uint64_t)(sim->swarm.slow_sync_ns / NS_PER_MS));
        node->syncs_slowed_ns = sim->now_ns;
    }
}

static void slow_disk(struct sim *sim)
{
    struct sim_node *node = &sim->nodes[pick_victim(sim)];
    sim_mark(sim, MARK_DISK_SLOW);
    node->disk_slow_until_ns = outage_end(sim);
    node->disk_slow_factor = 2U << prng_below(&sim->prng, 9);
    if (prng_chance(&sim->prng, 3)) {
        node_disk_short(sim, node->index, outage_end(sim));
    }
}

static void trouble_disk(struct sim *sim)
{
    if (sim->swarm.slow_sync_ns > 0) {
        slow_syncs(sim);
    } else if ((sim->swarm.has_victim || sim->swarm.any_disk_hangs) &&
               !prng_chance(&sim->prng, 4)) {
        hang_disk(sim);
    } else {
        slow_disk(sim);
    }
}

static void fail_reads(struct sim *sim)
{
    struct sim_node *node = &sim->nodes[pick_node(sim)];
    if (prng_chance(&sim->prng, 2)) {
        node->read_error_until_ns = outage_end(sim);
    } else {
        node->read_corrupt_until_ns = outage_end(sim);
    }
    node->reads_failed = true;
    sim->damage.failing_nodes |= 1U << node->index;
}

/* Flip a bit in a stored record, or silently remove the record. Each key is corrupted on only one
 * node per run, so fewer than W replicas are damaged. Only one node per run loses records, because
 * the replica comparison needs the others to agree. */
static void damage_record(struct sim *sim, bool silent)
{
    struct sim_node *node = &sim->nodes[sim->swarm.seed % sim->swarm.shape.nodes];
    struct bytes picked; /* The key of a record or of its separate payload. */
    uint64_t random = prng_next(&sim->prng);
    if (!memory_pick(node->storage, STORAGE_DATA, random, &picked) ||
        (silent && key_is_range_tombstone(picked))) {
        return;
    }
    struct bytes key = memory_record_key_of(picked, &sim->invariants.arena);
    if (!silent && members_have_one_copy(sim, invariants_partition(sim, key))) {
        return; /* During a membership change a partition can have a single replica. */
    }
    if (!silent) {
        node = &sim->nodes[hash_seeded(key, sim->swarm.seed) % sim->swarm.shape.nodes];
    }
    if (!regions_can_lose(sim, node->index) ||
        !memory_corrupt(node->storage, STORAGE_DATA, silent ? key : picked,
                        silent ? MEMORY_CORRUPT_LOST : MEMORY_CORRUPT_BIT, random >> 20)) {
        return;
    }
    sim_mark(sim, silent ? MARK_SILENT_LOSS : MARK_CORRUPTION);
    trace_line(&sim->trace, sim->now_ns, "n%u: a record %s", node->index + 1,
               silent ? "vanishes" : "rots");
    if (silent) {
        workload_on_silent_loss(sim, node->index, key);
        tombstones_on_silent_loss(sim, node->index, key);
        damage_on_loss(sim, node->index, key);
    } else {
        data_loss_update(sim);
        damage_on_corruption(sim, node->index, key);
        excuses_on_corruption(sim, node->index, key);
    }
    node->reads_failed = true;
}

static void fail_write(struct sim *sim, unsigned node, bool may_stop_one)
{
    if (may_stop_one && node_is_up(sim, node)) {
        disk_fail_write(sim, node);
    }
}

static void inject(struct sim *sim, enum fault_kind kind)
{
    bool may_stop_one = out_of_service(sim) < sim->swarm.down_max;
    switch (kind) {
    case FAULT_KILL:
    case FAULT_POWER:
        if (may_stop_one) {
            crash_one(sim, pick_victim(sim), kind == FAULT_POWER);
        }
        break;
    case FAULT_POWER_ALL:
        if (prng_chance(&sim->prng, 3)) {
            crash_all(sim);
        }
        break;
    case FAULT_STOP:
        if (may_stop_one) {
            node_stop(sim, pick_victim(sim));
        }
        break;
    case FAULT_PAUSE:
        if (may_stop_one) {
            uint64_t end = outage_end(sim);
            node_pause(sim, pick_victim(sim), end);
        }
        break;
    case FAULT_PARTITION:
        (sim->swarm.has_victim ? isolate_victim : net_partition_inject)(sim);
        break;
    case FAULT_LINK:
        cut_link(sim);
        break;
    case FAULT_RESET:
        net_reset_one(sim);
        break;
    case FAULT_HALF_OPEN:
        net_half_open_one(sim);
        break;
    case FAULT_STALL:
        net_stall_one(sim, outage_end(sim));
        break;
    case FAULT_LATENCY:
        sim_mark(sim, MARK_LATENCY_SPIKE);
        sim->net.slow_until_ns = outage_end(sim);
        sim->net.slow_factor = 2U << prng_below(&sim->prng, 7);
        break;
    case FAULT_CLOCK:
        jump_clock(sim);
        break;
    case FAULT_DISK_SLOW:
        trouble_disk(sim);
        break;
    case FAULT_DISK_READ:
        fail_reads(sim);
        break;
    case FAULT_DISK_COMMIT:
        fail_write(sim, pick_node(sim), may_stop_one);
        break;
    case FAULT_CLIENT:
        client_drop(sim, (unsigned)prng_below(&sim->prng, sim->swarm.clients_count));
        break;
    case FAULT_DATA_LOSS:
        data_loss_inject(sim);
        break;
    case FAULT_CORRUPTION:
    case FAULT_SILENT_LOSS:
        if (kind == FAULT_SILENT_LOSS && sim->swarm.reverts_records) {
            outdated_inject(sim);
        } else {
            damage_record(sim, kind == FAULT_SILENT_LOSS);
        }
        break;
    case FAULT_CLONE:
        clone_inject(sim);
        break;
    case FAULTS_COUNT:
        break;
    }
}

static void fault_run(struct sim *sim, struct sim_event *event)
{
    if (sim->faults_ended) {
        return;
    }
    bool cuts = sim->swarm.faults[FAULT_PARTITION] || sim->swarm.faults[FAULT_LINK];
    if (cuts && !sim->swarm.faults_last && prng_chance(&sim->prng, 3)) {
        sim_mark(sim, MARK_HEAL);
        trace_line(&sim->trace, sim->now_ns, "network healed");
        net_partition_end(sim);
        net_heal(sim);
    } else {
        inject(sim,
               (enum fault_kind)sim->fault_kinds[prng_below(&sim->prng, sim->fault_kinds_count)]);
    }
    refusals_observe(sim);
    sim_after(sim, event, around(&sim->prng, sim->swarm.faults_gap_ns));
}

/* A machine that is short of CPU stops one process after the other. */
static void starve(struct sim *sim, struct sim_event *event)
{
    uint64_t stop_ns = 1 + prng_below(&sim->prng, sim->swarm.starved_ns);

    node_pause(sim, pick_node(sim), sim->now_ns + stop_ns);
    sim_after(sim, event, stop_ns + prng_below(&sim->prng, sim->swarm.starved_ns));
}

void faults_begin(struct sim *sim)
{
    late_hints_begin(sim);
    sim->starvation.run = starve;
    if (sim->swarm.starved_ns > 0) {
        sim_at(sim, &sim->starvation, sim->swarm.faults_from_ns);
    }
    for (unsigned i = 0; i < FAULTS_COUNT; i++) {
        if (sim->swarm.faults[i] && (i < FAULT_DATA_LOSS || data_loss_is_possible(sim))) {
            sim->fault_kinds[sim->fault_kinds_count++] = i;
        }
    }
    sim->fault.run = fault_run;
    if (sim->fault_kinds_count > 0) {
        sim_at(sim, &sim->fault,
               sim->swarm.faults_from_ns + around(&sim->prng, sim->swarm.faults_gap_ns));
    }
}

/* Correct all wall clocks, as an operator would. Clocks that were ahead jump back. */
static void set_clocks(struct sim *sim)
{
    if (!sim->swarm.clocks_set) {
        return;
    }
    sim_mark(sim, MARK_CLOCKS_SET);
    for (unsigned i = 0; i < sim->swarm.shape.nodes; i++) {
        sim->nodes[i].wall_offset_ms = 0;
    }
}

/* A peer queue that is smaller than that of any real node is a fault too. It exercises the paths of
 * an overflow, but may be too small for the requests that the recovery needs at once. */
static void restore_queues(struct sim *sim)
{
    const uint64_t real_min_bytes = 512 << 10;

    sim->swarm.peer_queue_max_bytes = MAX(sim->swarm.peer_queue_max_bytes, real_min_bytes);
    for (unsigned i = 0; i < sim->swarm.shape.nodes; i++) {
        if (sim->nodes[i].core != NULL) {
            sim->nodes[i].core->env.options.peer_queue_max_bytes = sim->swarm.peer_queue_max_bytes;
        }
    }
}

/* Links below the supported speed are a fault too. */
static void restore_links(struct sim *sim)
{
    if (sim->swarm.has_unsupported_links) {
        sim->swarm.link_bytes_per_s = SIM_SUPPORTED_BYTES_PER_S;
    }
}

void faults_end(struct sim *sim)
{
    trace_line(&sim->trace, sim->now_ns, "all faults end");
    sim->faults_ended = true;
    sim->swarm.net.spike_one_in = sim->swarm.client_net.spike_one_in = 0;
    sim->swarm.disk_sync.spike_one_in = sim->swarm.disk_read.spike_one_in = 0;
    if (sim->swarm.slow_reads) {
        sim->swarm.disk_read = (struct delay){.low = NS_PER_MS / 100, .high = NS_PER_MS};
    }
    sim_cancel(sim, &sim->fault);
    sim_cancel(sim, &sim->starvation);
    sim_cancel(sim, &sim->late_hints);
    net_partition_end(sim);
    regions_end_faults(sim);
    net_heal(sim);
    net_settle(sim);
    set_clocks(sim);
    restore_queues(sim);
    restore_links(sim);
    for (unsigned i = 0; i < sim->swarm.shape.nodes; i++) {
        disk_end_faults(sim, i);
        if (!node_is_up(sim, i) && member_may_run(sim, i)) {
            node_start(sim, i);
        }
    }
}
