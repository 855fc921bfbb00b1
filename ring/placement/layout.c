#include "ring/placement/layout.h"

#include "ring/placement/lanes.h"

#include <stdlib.h>
#include <string.h>

/* The positions of a member: `length` of them, which wrap around at the end of its lane. */
struct arc {
    uint32_t lane_first, lane_size;
    uint32_t start, length;
};

struct layout {
    struct plan *plan;
    struct arc arcs[RING_MEMBERS_MAX];
    uint16_t *rows; /* [position][turn]: member. */
    /* Adjacent positions with the same members are a run. These are set at its first position. */
    uint32_t *run_sizes, *run_taken;
    bool *is_placed; /* Per partition. */
};

/* Raise some of share->low to share->high, within the limits, until they add up to all vnodes. */
static void round_shares(struct fair_share *share, uint32_t partitions_count, unsigned n)
{
    const struct domains *racks = &share->domains[DOMAIN_RACK],
                         *hosts = &share->domains[DOMAIN_HOST];
    uint32_t in_rack[RING_MEMBERS_MAX] = {0}, in_host[RING_MEMBERS_MAX] = {0};
    uint32_t left = partitions_count * n;

    for (unsigned m = 0; m < share->domains[DOMAIN_MEMBER].count; m++) {
        in_rack[racks->of[m]] += share->low[m];
        in_host[hosts->of[m]] += share->low[m];
        left -= share->low[m];
    }
    for (unsigned m = 0; m < share->domains[DOMAIN_MEMBER].count && left > 0; m++) {
        if (share->low[m] < share->high[m] &&
            in_rack[racks->of[m]] < racks->limit * partitions_count &&
            in_host[hosts->of[m]] < hosts->limit * partitions_count) {
            share->low[m]++;
            in_rack[racks->of[m]]++;
            in_host[hosts->of[m]]++;
            left--;
        }
    }
    ASSERT(left == 0); /* The domains are nested, so a greedy choice cannot get stuck. */
}

static int compare_keys(const void *a, const void *b)
{
    return (*(const uint64_t *)a > *(const uint64_t *)b) -
           (*(const uint64_t *)a < *(const uint64_t *)b);
}

/* Write the arcs and the rows of one lane, from position `first` on. */
static void draw_lane(struct layout *layout, const struct lanes *lanes, unsigned lane,
                      uint32_t first)
{
    const struct plan *plan = layout->plan;
    const struct ring_member *members[RING_MEMBERS_MAX] = {NULL};
    uint64_t order[RING_MEMBERS_MAX]; /* Rack, host and member, in 16 bits each. */
    uint32_t size = lanes_size(lanes, plan, lane), at = 0;
    unsigned count = 0, n = plan->replicas_count;
    struct fair_share share;

    for (unsigned m = 0; m < plan->members_count; m++) {
        if (lanes->of_member[m] == lane) {
            order[count++] = (uint64_t)plan->share.domains[DOMAIN_RACK].of[m] << 32 |
                             (uint64_t)plan->share.domains[DOMAIN_HOST].of[m] << 16 | m;
        }
    }
    qsort(order, count, sizeof(order[0]), compare_keys);
    for (unsigned i = 0; i < count; i++) {
        members[i] = plan->members[(uint16_t)order[i]];
    }
    fair_share_init(&share, members, count, size, n);
    round_shares(&share, size, n);
    for (unsigned i = 0; i < count; i++) {
        layout->arcs[(uint16_t)order[i]] = (struct arc){first, size, at, share.low[i]};
        for (uint32_t end = at + share.low[i]; at < end; at++) {
            layout->rows[(first + at % size) * n + at / size] = (uint16_t)order[i];
        }
    }
    fair_share_release(&share);
}

static void find_runs(struct layout *layout)
{
    unsigned n = layout->plan->replicas_count;

    for (uint32_t at = 0, run = 0; at < layout->plan->partitions_count; at++) {
        if (memcmp(&layout->rows[at * n], &layout->rows[run * n], n * sizeof(uint16_t)) != 0) {
            run = at;
        }
        layout->run_sizes[run]++;
    }
}

/* Put `partition` in `run`, if that has room and at least `least` of its current replicas. */
static void try_run(struct layout *layout, uint32_t partition, uint32_t run, unsigned least)
{
    struct plan *plan = layout->plan;
    unsigned n = plan->replicas_count, kept = 0;
    const uint16_t *row = &layout->rows[run * n];

    plan_charge(plan, 2ULL * n);
    if (layout->run_taken[run] == layout->run_sizes[run]) {
        return;
    }
    for (unsigned i = 0; i < n; i++) {
        kept += plan_held(plan, partition, row[i]);
    }
    if (kept < least) {
        return;
    }
    for (unsigned i = 0; i < n; i++) {
        plan_move(plan, partition, plan_replicas(plan, partition)[i], PLAN_VACANT);
    }
    /* Each member is the primary in two parts of the run, with different members to stand in for
     * it. */
    unsigned part = layout->run_taken[run]++ * 2 * n / layout->run_sizes[run];
    for (unsigned i = 0; i < n; i++) {
        plan_move(plan, partition, PLAN_VACANT, row[(part / 2 + (part % 2 == 0 ? i : n - i)) % n]);
    }
    layout->is_placed[partition] = true;
}

/* Try the runs of the replicas of `partition`. */
static void try_arcs(struct layout *layout, uint32_t partition, unsigned least)
{
    const uint16_t *replicas = plan_replicas(layout->plan, partition);

    for (unsigned i = 0; i + least <= layout->plan->replicas_count && replicas[i] != PLAN_VACANT;
         i++) {
        const struct arc *arc = &layout->arcs[replicas[i]];
        for (uint32_t at = 0; at < arc->length && !layout->is_placed[partition];) {
            uint32_t run = arc->lane_first + (arc->start + at) % arc->lane_size;
            ASSERT(layout->run_sizes[run] > 0); /* An arc consists of whole runs. */
            try_run(layout, partition, run, least);
            at += layout->run_sizes[run];
        }
    }
}

void layout_plan(struct plan *plan)
{
    uint32_t count = plan->partitions_count;
    struct layout layout = {.plan = plan,
                            .rows = mem_alloc_zero(count, plan->replicas_count * sizeof(uint16_t)),
                            .run_sizes = mem_alloc_zero(count, sizeof(uint32_t)),
                            .run_taken = mem_alloc_zero(count, sizeof(uint32_t)),
                            .is_placed = mem_alloc_zero(count, sizeof(bool))};
    struct lanes lanes;

    lanes_init(&lanes, plan);
    for (uint32_t lane = 0, first = 0; lane < lanes.count; lane++) {
        draw_lane(&layout, &lanes, lane, first);
        first += lanes_size(&lanes, plan, lane);
    }
    find_runs(&layout);
    for (unsigned least = plan->replicas_count; least > 0; least--) {
        for (uint32_t p = 0; p < count; p++) {
            try_arcs(&layout, p, least);
        }
    }
    for (uint32_t p = 0, run = 0; p < count; p++) {
        if (!layout.is_placed[p]) {
            while (layout.run_taken[run] == layout.run_sizes[run]) {
                run += layout.run_sizes[run];
            }
            try_run(&layout, p, run, 0 /* least */);
        }
    }
    lanes_release(&lanes);
    mem_free(layout.rows);
    mem_free(layout.run_sizes);
    mem_free(layout.run_taken);
    mem_free(layout.is_placed);
}
