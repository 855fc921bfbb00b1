/* ring/placement/flow.h - a minimum-cost flow solver that brings member loads within their bounds.
 *
 * The graph's nodes are members. An edge from a to b means that a could hand one unit of load to b,
 * at a cost of -1, 0 or 1. Parallel edges are allowed. The algorithm is successive shortest paths
 * (Busacker and Gowen, 1960): if every path taken is a cheapest one, the total cost is minimal.
 * Pure. */
#pragma once

#include "base/base.h"

enum { FLOW_COSTS_COUNT = 3 }; /* Index 0, 1, 2 for the costs -1, 0, 1. */

struct flow {
    unsigned nodes_count;
    uint16_t *edges;    /* Edge counts by [from][to][cost index], below 65,536. */
    uint32_t *outgoing; /* Edge counts by [from][cost index]. */
    uint64_t *adjacent; /* Bit [from][to]: there may be an edge. Rows are padded to words. */
    uint32_t *loads;    /* Borrowed, and updated by the caller. */
    const uint32_t *low, *high; /* Borrowed. The goal is low[i] <= loads[i] <= high[i]. */
    int32_t *distance; /* This and the following fields are scratch space for the search. */
    uint16_t *parent, *queue;
    uint8_t *parent_cost, *queued;
    /* The last search went from the loads above `give_above` to those below `take_below`. */
    const uint32_t *give_above, *take_below;
    int32_t length;    /* Of the path that it has found. No later search between them finds less. */
    unsigned next_end; /* See flow_further_path. */
    uint64_t work;     /* See flow_take_work. */
};

struct flow_step {
    uint16_t from, to;
    uint8_t cost_index;
};

/* Create a graph without edges. `loads`, `low` and `high` have `nodes_count` entries and must
 * outlive the flow. */
void flow_init(struct flow *flow, unsigned nodes_count, uint32_t *loads, const uint32_t *low,
               const uint32_t *high);
/* Free the graph, but not the borrowed arrays. */
void flow_release(struct flow *flow);
/* Add `count` parallel edges. The arithmetic wraps, so (uint32_t)-1 removes one. */
void flow_count_edge(struct flow *flow, struct flow_step edge, uint32_t count);
/* Find the cheapest, then shortest, path from a node with spare load to a node with spare capacity,
 * at least one of them out of bounds. Write at most nodes_count steps and return their number, or 0
 * if all loads are within bounds. The caller applies the steps to the loads and edges. Abort if no
 * path exists: the bounds must be feasible. */
unsigned flow_path(struct flow *flow, struct flow_step *steps);
/* Like flow_path, but first use the paths of the last search to other nodes, as far as they are
 * still valid. That saves most searches, but the total number of steps need not be minimal. All
 * edges must have the same cost. */
unsigned flow_further_path(struct flow *flow, struct flow_step *steps);
/* Return about how many nodes and edges the searches have visited since the last call. */
uint64_t flow_take_work(struct flow *flow);
