#include "ring/placement/flow.h"

enum { FLOW_NOWHERE = UINT16_MAX };
static const int32_t flow_unreachable = INT32_MAX;

static size_t flow_row_words(unsigned nodes_count)
{
    return (nodes_count + 63) / 64;
}

void flow_init(struct flow *flow, unsigned nodes_count, uint32_t *loads, const uint32_t *low,
               const uint32_t *high)
{
    size_t n = nodes_count;

    ASSERT(nodes_count > 0);
    ASSERT(nodes_count < FLOW_NOWHERE);
    *flow = (struct flow){
        .nodes_count = nodes_count,
        .edges = mem_alloc_zero(n * n * FLOW_COSTS_COUNT, sizeof(uint16_t)),
        .outgoing = mem_alloc_zero(n * FLOW_COSTS_COUNT, sizeof(uint32_t)),
        .adjacent = mem_alloc_zero(n * flow_row_words(nodes_count), sizeof(uint64_t)),
        .loads = loads,
        .low = low,
        .high = high,
        .distance = mem_alloc_zero(n, sizeof(int32_t)),
        .parent = mem_alloc_zero(n, sizeof(uint16_t)),
        .queue = mem_alloc_zero(n + 1, sizeof(uint16_t)),
        .parent_cost = mem_alloc_zero(n, 1),
        .queued = mem_alloc_zero(n, 1),
    };
}

void flow_release(struct flow *flow)
{
    mem_free(flow->edges);
    mem_free(flow->outgoing);
    mem_free(flow->adjacent);
    mem_free(flow->distance);
    mem_free(flow->parent);
    mem_free(flow->queue);
    mem_free(flow->parent_cost);
    mem_free(flow->queued);
    *flow = (struct flow){0};
}

static uint16_t *flow_edges(const struct flow *flow, unsigned from, unsigned to)
{
    return &flow->edges[((size_t)from * flow->nodes_count + to) * FLOW_COSTS_COUNT];
}

void flow_count_edge(struct flow *flow, struct flow_step edge, uint32_t count)
{
    ASSERT(edge.from < flow->nodes_count);
    ASSERT(edge.to < flow->nodes_count);
    ASSERT(edge.cost_index < FLOW_COSTS_COUNT);
    flow_edges(flow, edge.from, edge.to)[edge.cost_index] += (uint16_t)count;
    flow->outgoing[edge.from * FLOW_COSTS_COUNT + edge.cost_index] += count;
    flow->adjacent[edge.from * flow_row_words(flow->nodes_count) + edge.to / 64] |= 1ULL
                                                                                    << edge.to % 64;
}

/* Return the lowest cost index that has a count above 0, or FLOW_COSTS_COUNT if there is none. */
static unsigned flow_cheapest(const uint32_t counts[FLOW_COSTS_COUNT])
{
    unsigned cost_index = 0;

    while (cost_index < FLOW_COSTS_COUNT && counts[cost_index] == 0) {
        cost_index++;
    }
    return cost_index;
}

/* Return the distance at the end of an edge. An edge's length is its cost plus a small constant, so
 * the cheapest path with the fewest steps wins. Such a path never moves the same unit twice. */
static int32_t flow_reach(const struct flow *flow, unsigned from, unsigned cost_index)
{
    return flow->distance[from] + ((int32_t)cost_index - 1) * ((int32_t)flow->nodes_count + 1) + 1;
}

/* Relax the edges that leave `from`, and queue the nodes that come closer. None of the edges
 * gives a distance below `least`. Return the number of neighbors examined. */
static unsigned flow_relax(struct flow *flow, unsigned from, int32_t least, unsigned *tail)
{
    size_t words = flow_row_words(flow->nodes_count);
    unsigned examined = 0;

    for (unsigned word = 0; word < words; word++) {
        for (uint64_t bits = flow->adjacent[from * words + word]; bits != 0; bits &= bits - 1) {
            unsigned to = word * 64 + (unsigned)__builtin_ctzll(bits);
            examined++;
            if (flow->distance[to] <= least) {
                continue;
            }
            const uint16_t *edges = flow_edges(flow, from, to);
            unsigned cost_index = flow_cheapest((const uint32_t[]){edges[0], edges[1], edges[2]});
            if (cost_index == FLOW_COSTS_COUNT ||
                flow_reach(flow, from, cost_index) >= flow->distance[to]) {
                continue;
            }
            flow->distance[to] = flow_reach(flow, from, cost_index);
            flow->parent[to] = (uint16_t)from;
            flow->parent_cost[to] = (uint8_t)cost_index;
            if (!flow->queued[to]) {
                flow->queued[to] = true;
                flow->queue[*tail] = (uint16_t)to;
                *tail = (*tail + 1) % (flow->nodes_count + 1);
            }
        }
    }
    flow->work += words + examined;
    return examined;
}

/* Compute distances from the nodes whose load exceeds give_above[node] (queue-based Bellman-Ford).
 * A node is skipped if even its cheapest edge cannot improve the farthest node. In a dense graph
 * that leaves a few nodes to scan instead of all. The search ends early if the first node below
 * take_below[node] is as near as any can be. */
static void flow_search(struct flow *flow, const uint32_t *give_above, const uint32_t *take_below)
{
    unsigned n = flow->nodes_count, head = 0, tail = 0, examined = 0;
    int32_t farthest = flow_unreachable; /* An upper bound on all distances. */
    bool is_repeated = give_above == flow->give_above && take_below == flow->take_below;
    unsigned first = 0;

    while (first + 1 < n && flow->loads[first] >= take_below[first]) {
        first++;
    }
    flow->give_above = give_above;
    flow->take_below = take_below;
    flow->next_end = 0;
    flow->work += 4ULL * n;
    for (unsigned i = 0; i < n; i++) {
        bool gives = flow->loads[i] > give_above[i];
        flow->distance[i] = gives ? 0 : flow_unreachable;
        flow->parent[i] = FLOW_NOWHERE;
        flow->queued[i] = gives;
        if (gives) {
            flow->queue[tail++] = (uint16_t)i;
        }
    }
    while (head != tail && !(is_repeated && flow->distance[first] == flow->length)) {
        unsigned from = flow->queue[head];
        unsigned cheapest = flow_cheapest(&flow->outgoing[from * FLOW_COSTS_COUNT]);
        head = (head + 1) % (n + 1);
        flow->queued[from] = false;
        if (cheapest < FLOW_COSTS_COUNT && flow_reach(flow, from, cheapest) < farthest) {
            examined += flow_relax(flow, from, flow_reach(flow, from, cheapest), &tail);
        }
        if (examined >= n) { /* Tightening the bound costs no more than the work since then. */
            examined = 0;
            farthest = INT32_MIN;
            for (unsigned i = 0; i < n; i++) {
                farthest = MAX(farthest, flow->distance[i]);
            }
        }
    }
}

/* Return the nearest node whose load is below take_below[node], or FLOW_NOWHERE. */
static unsigned flow_nearest(const struct flow *flow, const uint32_t *take_below)
{
    unsigned best = FLOW_NOWHERE;

    for (unsigned i = 0; i < flow->nodes_count; i++) {
        if (flow->loads[i] < take_below[i] && flow->distance[i] != flow_unreachable &&
            (best == FLOW_NOWHERE || flow->distance[i] < flow->distance[best])) {
            best = i;
        }
    }
    return best;
}

static unsigned flow_steps(const struct flow *flow, unsigned to, struct flow_step *steps)
{
    unsigned count = 0;

    for (unsigned at = to; flow->parent[at] != FLOW_NOWHERE; at = flow->parent[at]) {
        ASSERT(count < flow->nodes_count);
        count++;
    }
    for (unsigned at = to, i = count; i > 0; at = flow->parent[at]) {
        steps[--i] = (struct flow_step){flow->parent[at], (uint16_t)at, flow->parent_cost[at]};
    }
    ASSERT(count > 0);
    return count;
}

unsigned flow_path(struct flow *flow, struct flow_step *steps)
{
    bool above = false, below = false;

    for (unsigned i = 0; i < flow->nodes_count; i++) {
        above |= flow->loads[i] > flow->high[i];
        below |= flow->loads[i] < flow->low[i];
    }
    if (!above && !below) {
        return 0;
    }
    /* Prefer a path that fixes both of its ends. */
    flow_search(flow, above ? flow->high : flow->low, below ? flow->low : flow->high);
    unsigned to = flow_nearest(flow, flow->take_below);
    if (to == FLOW_NOWHERE && above) {
        flow->take_below = flow->high;
        to = flow_nearest(flow, flow->take_below);
    }
    ASSERT(to != FLOW_NOWHERE);
    flow->length = flow->distance[to];
    return flow_steps(flow, to, steps);
}

unsigned flow_further_path(struct flow *flow, struct flow_step *steps)
{
    for (; flow->take_below != NULL && flow->next_end < flow->nodes_count; flow->next_end++) {
        unsigned end = flow->next_end, at = end;
        if (flow->loads[end] >= flow->take_below[end]) {
            continue;
        }
        while (flow->parent[at] != FLOW_NOWHERE &&
               flow_edges(flow, flow->parent[at], at)[flow->parent_cost[at]] > 0) {
            at = flow->parent[at];
        }
        if (flow->parent[at] == FLOW_NOWHERE && flow->loads[at] > flow->give_above[at]) {
            return flow_steps(flow, end, steps);
        }
    }
    return flow_path(flow, steps);
}

uint64_t flow_take_work(struct flow *flow)
{
    uint64_t work = flow->work;

    flow->work = 0;
    return work;
}
