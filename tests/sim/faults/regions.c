#include "tests/sim/faults/regions.h"

#include <stdio.h>

#include "base/time_units.h"
#include "ring/region.h"
#include "tests/sim/sim.h"

/* The time in which nodes start, connect and notice a failure. */
static const uint64_t SETTLE_NS = 3000000000;

static const char *const NAMES[SIM_REGIONS_MAX] = {"eu", "us", "za"};

enum { SPLITS_MAX = 64 };

struct split {
    unsigned isolated; /* Bit r: region r reaches no other. */
    uint64_t from_ns, until_ns;
};

struct sim_regions {
    struct sim_event event;
    bool is_faulty;
    bool cut[SIM_REGIONS_MAX][SIM_REGIONS_MAX];
    unsigned down;                       /* Bit r: the nodes of region r are stopped. */
    uint64_t changed_ns;                 /* When a fault last began or ended. */
    uint64_t lacked_ns[SIM_REGIONS_MAX]; /* Until when each region lacked a global quorum. */
    struct split splits[SPLITS_MAX];
    unsigned splits_count;
};

/* -- The layout. */

unsigned regions_of(const struct sim *sim, unsigned node)
{
    return sim->swarm.layout.region_of[node];
}

void regions_rack(const struct sim *sim, unsigned node, char *out, size_t size)
{
    out[0] = '\0';
    if (sim->swarm.layout.count > 0) {
        (void)snprintf(out, size, "%s/n%u", NAMES[regions_of(sim, node)], node + 1);
    } else if (sim->swarm.has_zones) {
        (void)snprintf(out, size, "z%u", node % 3);
    }
}

void regions_counts(const struct sim *sim, unsigned count, struct region_counts *out)
{
    *out = (struct region_counts){.count = (uint8_t)count};
    for (unsigned r = 0; r < count; r++) {
        (void)snprintf(out->items[r].name, sizeof(out->items[r].name), "%s", NAMES[r]);
        out->items[r].n = (uint8_t)sim->swarm.layout.replicas[r];
    }
}

uint64_t regions_delay_ns(const struct sim *sim, unsigned from, unsigned to)
{
    return sim->swarm.layout.delay_ns[regions_of(sim, from)][regions_of(sim, to)];
}

bool regions_are_split(const struct sim *sim, unsigned from, unsigned to)
{
    return sim->regions != NULL && sim->regions->cut[regions_of(sim, from)][regions_of(sim, to)];
}

bool regions_can_lose(const struct sim *sim, unsigned node)
{
    const struct layout *layout = &sim->swarm.layout;

    return layout->count == 0 || layout->replicas[regions_of(sim, node)] > 1;
}

/* -- Faults. */

static bool reaches_quorum(const struct sim *sim, unsigned region)
{
    const struct sim_regions *regions = sim->regions;
    unsigned replicas = 0;

    for (unsigned r = 0; r < sim->swarm.layout.count; r++) {
        bool is_reached = !regions->cut[region][r] && (regions->down >> r & 1) == 0;
        replicas += is_reached ? sim->swarm.layout.replicas[r] : 0;
    }
    return (regions->down >> region & 1) == 0 && replicas >= sim->swarm.shape.w;
}

static void set_cut(struct sim *sim, unsigned a, unsigned b, bool on)
{
    sim->regions->cut[a][b] = sim->regions->cut[b][a] = on;
    for (unsigned i = 0; i < sim->swarm.shape.nodes; i++) {
        for (unsigned j = 0; j < sim->swarm.shape.nodes; j++) {
            if (regions_of(sim, i) == a && regions_of(sim, j) == b) {
                net_block(sim, i, j, on);
                net_block(sim, j, i, on);
            }
        }
    }
}

static void isolate(struct sim *sim, unsigned isolated)
{
    struct sim_regions *regions = sim->regions;

    sim_mark(sim, MARK_REGIONS_SPLIT);
    trace_line(&sim->trace, sim->now_ns, "regions %x (bit mask) are cut off", isolated);
    regions->splits[regions->splits_count++] = (struct split){isolated, sim->now_ns, UINT64_MAX};
    for (unsigned a = 0; a < sim->swarm.layout.count; a++) {
        for (unsigned b = 0; b < a; b++) {
            if ((isolated & (1U << a | 1U << b)) != 0) {
                set_cut(sim, a, b, true);
            }
        }
    }
}

static void stop_region(struct sim *sim, unsigned region)
{
    bool power = prng_chance(&sim->prng, 2);

    sim_mark(sim, MARK_REGION_DOWN);
    trace_line(&sim->trace, sim->now_ns, "region %s is down", NAMES[region]);
    sim->regions->down |= 1U << region;
    for (unsigned i = 0; i < sim->swarm.shape.nodes; i++) {
        if (regions_of(sim, i) == region) {
            node_crash(sim, i, power);
        }
    }
}

void regions_lose_last(struct sim *sim)
{
    unsigned last = sim->swarm.layout.count - 1;

    sim_mark(sim, MARK_REGION_LOST);
    stop_region(sim, last);
    for (unsigned i = 0; i < sim->swarm.shape.nodes; i++) {
        sim->nodes[i].left |= regions_of(sim, i) == last;
    }
}

static void begin_fault(struct sim *sim)
{
    unsigned count = sim->swarm.layout.count, region = (unsigned)prng_below(&sim->prng, count);
    uint64_t kind = prng_below(&sim->prng, 8);

    if (kind < 2) {
        stop_region(sim, region);
    } else if (kind == 2) {
        isolate(sim, (1U << count) - 1);
    } else if (kind == 3 && count == 3) {
        unsigned other = (region + 1) % count;
        trace_line(&sim->trace, sim->now_ns, "the link of %s and %s is cut", NAMES[region],
                   NAMES[other]);
        set_cut(sim, region, other, true);
    } else {
        isolate(sim, 1U << region);
    }
}

static void end_fault(struct sim *sim)
{
    struct sim_regions *regions = sim->regions;

    trace_line(&sim->trace, sim->now_ns, "the fault of the regions ends");
    for (unsigned r = 0; r < sim->swarm.layout.count; r++) {
        regions->lacked_ns[r] = reaches_quorum(sim, r) ? regions->lacked_ns[r] : sim->now_ns;
    }
    for (unsigned a = 0; a < sim->swarm.layout.count; a++) {
        for (unsigned b = 0; b < a; b++) {
            if (regions->cut[a][b]) {
                set_cut(sim, a, b, false);
            }
        }
    }
    for (unsigned i = 0; i < regions->splits_count; i++) {
        regions->splits[i].until_ns = MIN(regions->splits[i].until_ns, sim->now_ns);
    }
    for (unsigned i = 0; i < sim->swarm.shape.nodes; i++) {
        if ((regions->down >> regions_of(sim, i) & 1) != 0) {
            node_start_after(sim, i, prng_below(&sim->prng, 100 * NS_PER_MS));
        }
    }
    regions->down = 0;
}

/* Record that a fault begins or ends at `at_ns`. */
static void note_change(struct sim *sim, uint64_t at_ns)
{
    sim->regions->changed_ns = at_ns;
    excuses_note(sim, EXCUSE_FAULT_UNNOTICED, (struct subject){0}, at_ns, at_ns + SETTLE_NS);
}

static void fault_run(struct sim *sim, struct sim_event *event)
{
    struct sim_regions *regions = sim->regions;
    /* Availability is checked only if the nodes have had time to recover from the last fault. */
    uint64_t least_ns = sim->swarm.layout.is_calm ? SETTLE_NS : 100 * NS_PER_MS;

    (regions->is_faulty ? end_fault : begin_fault)(sim);
    regions->is_faulty = !regions->is_faulty;
    note_change(sim, sim->now_ns);
    if (regions->is_faulty) {
        sim_after(sim, event, 200 * NS_PER_MS + prng_below(&sim->prng, 7 * NS_PER_SECOND));
    } else if (regions->splits_count < SPLITS_MAX) {
        sim_after(sim, event, least_ns + prng_below(&sim->prng, 2 * NS_PER_SECOND));
    }
}

void regions_begin(struct sim *sim)
{
    if (sim->swarm.layout.count == 0) {
        return;
    }
    uint64_t least_ns = sim->swarm.layout.is_calm ? SETTLE_NS + NS_PER_SECOND : NS_PER_SECOND;
    sim->regions = mem_alloc_zero(1, sizeof(*sim->regions));
    sim->regions->event.run = fault_run;
    note_change(sim, NS_PER_SECOND); /* The cluster has formed by then. */
    for (unsigned r = 0; r < SIM_REGIONS_MAX; r++) {
        sim->regions->lacked_ns[r] = NS_PER_SECOND;
    }
    if (sim->swarm.layout.has_faults) {
        sim_after(sim, &sim->regions->event, least_ns + prng_below(&sim->prng, 2 * NS_PER_SECOND));
    }
}

void regions_end_faults(struct sim *sim)
{
    if (sim->regions != NULL) {
        end_fault(sim);
        note_change(sim, sim->now_ns);
        sim_cancel(sim, &sim->regions->event);
    }
}

void regions_release(struct sim *sim)
{
    if (sim->regions != NULL) {
        sim_cancel(sim, &sim->regions->event);
        mem_free(sim->regions);
    }
}

/* -- Expectations. */

uint64_t regions_earliest_ns(const struct sim *sim, unsigned from, unsigned to, uint64_t at_ns)
{
    if (from == to) {
        return at_ns;
    }
    uint64_t earliest_ns = at_ns + SIM_WAN_DELAY_MIN_NS;
    for (unsigned i = 0; i < sim->regions->splits_count; i++) {
        const struct split *split = &sim->regions->splits[i];
        if ((split->isolated & (1U << from | 1U << to)) != 0 && split->from_ns < at_ns) {
            earliest_ns = MAX(earliest_ns, split->until_ns);
        }
    }
    return earliest_ns;
}

bool regions_is_healthy(const struct sim *sim, unsigned region, uint64_t since_ns)
{
    const struct layout *layout = &sim->swarm.layout;
    bool comes_or_goes = layout->change != LAYOUT_FIXED && layout->change != LAYOUT_REPLACES_NODE &&
                         region == layout->count - 1;
    bool is_healthy = layout->is_calm && !comes_or_goes && since_ns > SETTLE_NS + NS_PER_SECOND;

    for (unsigned i = 0; i < sim->swarm.shape.nodes && is_healthy; i++) {
        const struct sim_node *node = &sim->nodes[i];
        is_healthy = regions_of(sim, i) != region || node->boots == 0 ||
                     (node->state == MACHINE_UP && node->boot_at_ns + SETTLE_NS <= since_ns);
    }
    return is_healthy;
}

bool regions_has_quorum(const struct sim *sim, unsigned region, uint64_t since_ns)
{
    const struct layout *layout = &sim->swarm.layout;

    return layout->is_calm && layout->change == LAYOUT_FIXED && reaches_quorum(sim, region) &&
           sim->regions->changed_ns < since_ns &&
           sim->regions->lacked_ns[region] + SETTLE_NS <= since_ns;
}

bool regions_fault_is_new(const struct sim *sim, uint64_t ns)
{
    return sim->regions->is_faulty && sim->now_ns < sim->regions->changed_ns + ns;
}

bool regions_are_steady(const struct sim *sim, uint64_t since_ns)
{
    return sim->regions->changed_ns + SETTLE_NS <= since_ns;
}
