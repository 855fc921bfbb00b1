#include "ring/placement/plan.h"

#include "base/hash.h"
#include "ring/placement/flow.h"
#include "ring/slot.h"

#include <stdlib.h>
#include <string.h>

static int plan_compare(const void *a, const void *b)
{
    const struct ring_member *const *left = a, *const *right = b;

    return strcmp((*left)->name, (*right)->name);
}

void plan_init(struct plan *plan, const struct ring_member *members, unsigned members_count,
               uint32_t partitions_count, unsigned n)
{
    ASSERT(members_count > 0);
    ASSERT(members_count <= RING_MEMBERS_MAX);
    ASSERT(n > 0);
    ASSERT(n <= PLACE_N_MAX);
    ASSERT(slot_partitions_count_valid(partitions_count));
    *plan = (struct plan){
        .members = mem_alloc_zero(members_count, sizeof(plan->members[0])),
        .members_count = members_count,
        .partitions_count = partitions_count,
        .replicas_count = MIN(n, members_count),
        .loads = mem_alloc_zero(members_count, sizeof(uint32_t)),
    };
    for (unsigned m = 0; m < members_count; m++) {
        ASSERT(memchr(members[m].name, '\0', sizeof(members[m].name)) != NULL);
        ASSERT(memchr(members[m].rack, '\0', sizeof(members[m].rack)) != NULL);
        plan->members[m] = &members[m];
    }
    qsort(plan->members, members_count, sizeof(plan->members[0]), plan_compare);
    for (unsigned m = 1; m < members_count; m++) {
        ASSERT(strcmp(plan->members[m - 1]->name, plan->members[m]->name) < 0);
    }
    fair_share_init(&plan->share, plan->members, members_count, partitions_count,
                    plan->replicas_count);
    size_t vnodes = (size_t)partitions_count * plan->replicas_count;
    plan->replicas = mem_alloc(vnodes * sizeof(uint16_t));
    for (size_t i = 0; i < vnodes; i++) {
        plan->replicas[i] = PLAN_VACANT;
    }
}

void plan_release(struct plan *plan)
{
    ring_release(&plan->ring);
    mem_free(plan->members);
    fair_share_release(&plan->share);
    mem_free(plan->replicas);
    mem_free(plan->former);
    mem_free(plan->loads);
    *plan = (struct plan){0};
}

static const struct ring *plan_ring(struct plan *plan)
{
    if (plan->ring.tokens == NULL) {
        ring_init(&plan->ring, plan->members, plan->members_count);
        plan_charge(plan, 32ULL * plan->ring.tokens_count); /* They are hashed and sorted. */
    }
    return &plan->ring;
}

static uint16_t plan_domain(const struct plan *plan, enum domain_level level, unsigned member)
{
    return plan->share.domains[level].of[member];
}

/* Return whether the limit of `level` allows `to` to take the place of `from` in `partition`. */
static bool limit_allows(const struct plan *plan, enum domain_level level, uint32_t partition,
                         unsigned from, unsigned to)
{
    const struct domains *domains = &plan->share.domains[level];
    const uint16_t *replicas = plan_replicas(plan, partition);
    unsigned used = 0;

    for (unsigned i = 0; i < plan->replicas_count; i++) {
        used += replicas[i] != from && replicas[i] != PLAN_VACANT &&
                domains->of[replicas[i]] == domains->of[to];
    }
    return used < domains->limit;
}

bool plan_may_move(const struct plan *plan, uint32_t partition, unsigned from, unsigned to)
{
    const struct domains *racks = &plan->share.domains[DOMAIN_RACK];
    const struct domains *hosts = &plan->share.domains[DOMAIN_HOST];
    const uint16_t *replicas = plan_replicas(plan, partition);
    unsigned in_rack = 0, in_host = 0;

    plan_charge(plan, 2ULL * plan->replicas_count);
    for (unsigned i = 0; i < plan->replicas_count; i++) {
        if (replicas[i] == to) {
            return false;
        }
        if (replicas[i] != from && replicas[i] != PLAN_VACANT) {
            in_rack += racks->of[replicas[i]] == racks->of[to];
            in_host += hosts->of[replicas[i]] == hosts->of[to];
        }
    }
    return in_rack < racks->limit && in_host < hosts->limit;
}

void plan_move(struct plan *plan, uint32_t partition, unsigned from, unsigned to)
{
    uint16_t *replica = plan_replicas(plan, partition);

    ASSERT(plan_holds(plan, partition, from));
    while (*replica != from) {
        replica++;
    }
    if (from != PLAN_VACANT) {
        plan->loads[from]--;
    }
    if (to != PLAN_VACANT) {
        ASSERT(plan_may_move(plan, partition, from, to));
        plan->loads[to]++;
    }
    *replica = (uint16_t)to;
}

bool plan_is_complete(const struct plan *plan)
{
    uint32_t total = 0;

    for (unsigned m = 0; m < plan->members_count; m++) {
        if (plan->loads[m] < plan->share.low[m] || plan->loads[m] > plan->share.high[m]) {
            return false;
        }
        total += plan->loads[m];
    }
    return total == plan->partitions_count * plan->replicas_count;
}

/* A greedy choice keeps the maximum number of replicas of each partition, which plan_balance
 * requires: no cheaper table with the same loads may exist. The choice within a domain does not
 * matter, because plan_balance swaps those replicas at no cost. */
void plan_keep(struct plan *plan, const struct place *current)
{
    uint16_t *of = mem_alloc_zero(current->members_count, sizeof(uint16_t));

    ASSERT(current->partitions_count == plan->partitions_count);
    for (unsigned c = 0; c < current->members_count; c++) {
        struct ring_member wanted, *key = &wanted;
        memcpy(wanted.name, current->names[c], sizeof(wanted.name));
        const struct ring_member **found = bsearch(&key, plan->members, plan->members_count,
                                                   sizeof(plan->members[0]), plan_compare);
        of[c] = found != NULL ? (uint16_t)(found - plan->members) : PLAN_VACANT;
    }
    plan->former_count = current->replicas_count;
    plan->former = mem_alloc_zero(plan->partitions_count, plan->former_count * sizeof(uint16_t));
    for (uint32_t p = 0; p < plan->partitions_count; p++) {
        const uint16_t *replicas = &current->replicas[(size_t)p * plan->former_count];
        for (unsigned i = 0, kept = 0; i < plan->former_count; i++) {
            uint16_t m = plan->former[(size_t)p * plan->former_count + i] = of[replicas[i]];
            if (m != PLAN_VACANT && kept < plan->replicas_count &&
                plan_may_move(plan, p, PLAN_VACANT, m)) {
                plan_move(plan, p, PLAN_VACANT, m);
                kept++;
            }
        }
    }
    mem_free(of);
}

/* Return the first member clockwise from `token` that may hold `partition`, or PLAN_VACANT. If
 * `bounded`, skip members that have reached their upper bound. */
static unsigned plan_walk(const struct plan *plan, uint32_t token, uint32_t partition, bool bounded)
{
    const struct ring *ring = &plan->ring;

    for (uint32_t i = 0; i < ring->tokens_count; i++) {
        unsigned m = ring->tokens[(token + i) % ring->tokens_count].member;
        plan_charge(plan, 1);
        if ((!bounded || plan->loads[m] < plan->share.high[m]) &&
            plan_may_move(plan, partition, PLAN_VACANT, m)) {
            return m;
        }
    }
    return PLAN_VACANT;
}

void plan_fill(struct plan *plan)
{
    uint64_t arc = UINT64_MAX / plan->partitions_count;

    for (uint32_t p = 0; p < plan->partitions_count; p++) {
        while (plan_holds(plan, p, PLAN_VACANT)) {
            uint32_t token = ring_first(plan_ring(plan), p * arc);
            unsigned m = plan_walk(plan, token, p, true);
            if (m == PLAN_VACANT) {
                m = plan_walk(plan, token, p, false); /* plan_balance corrects the excess. */
            }
            ASSERT(m != PLAN_VACANT);
            plan_move(plan, p, PLAN_VACANT, m);
        }
    }
}

/* -- Balancing loads. */

/* Return the cost index of a step: 0 if it saves a copy, 1 if it is neutral, 2 if it adds a
 * copy. */
static uint8_t balance_cost(bool giver_held, bool taker_held)
{
    return (uint8_t)(1 + giver_held - taker_held);
}

/* The edges of one member to unrelated members: those that hold the partition neither in the plan
 * nor in the current table. All unrelated members of a host are alike. */
struct unrelated_edges {
    uint32_t held[FLOW_COSTS_COUNT]; /* The member's partitions, by the cost of such an edge. */
    /* Per rack and per host: those of them that its limit blocks, and no limit above it. */
    uint32_t (*blocked[DOMAIN_MEMBER])[FLOW_COSTS_COUNT];
};

/* Count one replica in `edges` as if all members were unrelated, and correct the graph for those
 * that are not. */
static void balance_count_replica(const struct plan *plan, struct flow *flow, uint32_t partition,
                                  uint16_t from, struct unrelated_edges *edges)
{
    const uint16_t *replicas = plan_replicas(plan, partition);
    uint8_t cost = (uint8_t)(1 + plan_held(plan, partition, from));

    plan_charge(plan, 4ULL * plan->replicas_count * plan->replicas_count);
    edges->held[cost]++;
    for (unsigned i = 0; i < plan->replicas_count; i++) {
        enum domain_level level = DOMAIN_RACK;
        while (level < DOMAIN_MEMBER && limit_allows(plan, level, partition, from, replicas[i])) {
            level++;
        }
        uint16_t domain = plan_domain(plan, level, replicas[i]);
        unsigned first = 0; /* The first replica in that domain. */
        while (plan_domain(plan, level, replicas[first]) != domain) {
            first++;
        }
        if (level == DOMAIN_MEMBER) {
            flow_count_edge(flow, (struct flow_step){from, replicas[i], cost}, (uint32_t)-1);
        } else if (first == i) {
            edges->blocked[level][domain][cost]++;
        }
    }
    for (unsigned i = 0; i < plan->former_count; i++) {
        uint16_t to = plan->former[(size_t)partition * plan->former_count + i];
        if (to != PLAN_VACANT && plan_may_move(plan, partition, from, to)) {
            flow_count_edge(flow, (struct flow_step){from, to, cost}, (uint32_t)-1);
            flow_count_edge(flow, (struct flow_step){from, to, (uint8_t)(cost - 1)}, 1);
        }
    }
}

/* Build the graph, with an edge for each allowed move, without visiting every member for
 * every vnode. */
static void balance_count_all(const struct plan *plan, struct flow *flow)
{
    struct unrelated_edges *all = mem_alloc_zero(plan->members_count, sizeof(*all));

    for (unsigned m = 0; m < plan->members_count; m++) {
        for (enum domain_level level = DOMAIN_RACK; level < DOMAIN_MEMBER; level++) {
            all[m].blocked[level] =
                mem_alloc_zero(plan->share.domains[level].count, sizeof(all[m].blocked[level][0]));
        }
    }
    for (size_t i = 0; i < (size_t)plan->partitions_count * plan->replicas_count; i++) {
        balance_count_replica(plan, flow, (uint32_t)(i / plan->replicas_count), plan->replicas[i],
                              &all[plan->replicas[i]]);
    }
    for (uint16_t from = 0; from < plan->members_count; from++) {
        plan_charge(plan, 2ULL * plan->members_count);
        for (uint8_t cost = 1; cost < FLOW_COSTS_COUNT; cost++) {
            for (uint16_t to = 0; to < plan->members_count && all[from].held[cost] > 0; to++) {
                uint32_t count = all[from].held[cost];
                for (enum domain_level level = DOMAIN_RACK; level < DOMAIN_MEMBER; level++) {
                    count -= all[from].blocked[level][plan_domain(plan, level, to)][cost];
                }
                if (count > 0) {
                    flow_count_edge(flow, (struct flow_step){from, to, cost}, count);
                }
            }
        }
        mem_free(all[from].blocked[DOMAIN_RACK]);
        mem_free(all[from].blocked[DOMAIN_HOST]);
    }
    mem_free(all);
}

/* A cursor for finding a partition to move between one pair of members. Each pair starts at a
 * different position, which spreads a new member's partitions around the ring. A skipped partition
 * is examined again only after it changes. */
struct search {
    uint16_t start; /* Set by search_begin. Until then `first` is 0, which no start can lower. */
    /* Per cost: no candidate lies at a smaller offset from `start`. */
    uint16_t first[FLOW_COSTS_COUNT];
};

/* Return cursors indexed by [from][to]. The caller frees them. */
static struct search *search_new(const struct plan *plan)
{
    return mem_alloc_zero((size_t)plan->members_count * plan->members_count, sizeof(struct search));
}

static struct search *search_of(const struct plan *plan, struct search *searches, unsigned from,
                                unsigned to)
{
    return &searches[(size_t)from * plan->members_count + to];
}

/* Return the cursor for a step, ready for searching. */
static struct search *search_begin(const struct plan *plan, struct search *searches,
                                   struct flow_step step)
{
    struct search *search = search_of(plan, searches, step.from, step.to);
    uint64_t hash = hash_xxh3_2(bytes_of(plan->members[step.from]->name),
                                bytes_of(plan->members[step.to]->name));

    search->start = (uint16_t)(hash % plan->partitions_count);
    return search;
}

/* Return the partition at `offset` from the start. The number of partitions is a power of two. */
static uint32_t search_partition(const struct plan *plan, const struct search *search,
                                 uint32_t offset)
{
    plan_charge(plan, 1);
    return (search->start + offset) & (plan->partitions_count - 1);
}

/* Rewind the cursor if needed, because `partition` has become a candidate. */
static void search_note(const struct plan *plan, struct search *search, unsigned cost,
                        uint32_t partition)
{
    ASSERT(cost < FLOW_COSTS_COUNT);
    ASSERT(partition < plan->partitions_count);
    uint32_t at = partition >= search->start ? partition - search->start
                                             : partition + plan->partitions_count - search->start;

    search->first[cost] = (uint16_t)MIN((uint32_t)search->first[cost], at);
}

/* Set bit i of places[m] if member m may take the place of replica i of `partition`. */
static void find_places(const struct plan *plan, uint32_t partition, uint16_t *places)
{
    const uint16_t *replicas = plan_replicas(plan, partition);

    static_assert(PLACE_N_MAX <= 16, "a bit for each replica");
    for (unsigned m = 0; m < plan->members_count; m++) {
        places[m] = (uint16_t)((1U << plan->replicas_count) - 1);
    }
    for (enum domain_level level = DOMAIN_RACK; level < DOMAIN_MEMBER; level++) {
        const struct domains *domains = &plan->share.domains[level];
        /* A member of a domain that is at its limit may replace only a replica in that domain. */
        uint16_t closed[RING_MEMBERS_MAX] = {0};
        for (unsigned i = 0; i < plan->replicas_count; i++) {
            for (unsigned j = 0; j < plan->replicas_count; j++) {
                bool is_closed = !limit_allows(plan, level, partition, replicas[i], replicas[j]);
                closed[domains->of[replicas[j]]] |= (uint16_t)(is_closed << i);
            }
        }
        for (unsigned m = 0; m < plan->members_count; m++) {
            places[m] &= (uint16_t)~closed[domains->of[m]];
        }
    }
    for (unsigned i = 0; i < plan->replicas_count; i++) {
        places[replicas[i]] = 0;
    }
}

/* Apply `step` to `partition`. Update the edges of the flow graph that this changes, and the
 * cursors for those that it adds. */
static void balance_move(struct plan *plan, struct flow *flow, struct search *searches,
                         uint32_t partition, struct flow_step step)
{
    uint16_t before[RING_MEMBERS_MAX], after[RING_MEMBERS_MAX];
    bool held[RING_MEMBERS_MAX] = {false};

    for (unsigned i = 0; i < plan->former_count; i++) {
        uint16_t member = plan->former[(size_t)partition * plan->former_count + i];
        if (member != PLAN_VACANT) {
            held[member] = true;
        }
    }
    plan_charge(plan, 2ULL * plan->members_count * plan->replicas_count);
    find_places(plan, partition, before);
    plan_move(plan, partition, step.from, step.to);
    find_places(plan, partition, after);
    for (unsigned i = 0; i < plan->replicas_count; i++) {
        uint16_t is = plan_replicas(plan, partition)[i], was = is == step.to ? step.from : is;
        for (uint16_t to = 0; to < plan->members_count; to++) {
            bool had_edge = before[to] >> i & 1, has_edge = after[to] >> i & 1;
            if (was == is && had_edge == has_edge) {
                continue;
            }
            if (had_edge) {
                uint8_t cost = balance_cost(held[was], held[to]);
                flow_count_edge(flow, (struct flow_step){was, to, cost}, (uint32_t)-1);
            }
            if (has_edge) {
                uint8_t cost = balance_cost(held[is], held[to]);
                flow_count_edge(flow, (struct flow_step){is, to, cost}, 1);
                search_note(plan, search_of(plan, searches, is, to), cost, partition);
            }
        }
    }
}

static void balance_step(struct plan *plan, struct flow *flow, struct search *searches,
                         struct flow_step step)
{
    struct search *search = search_begin(plan, searches, step);

    for (uint32_t i = search->first[step.cost_index];; i++) {
        ASSERT(i < plan->partitions_count); /* The graph has this edge, so a partition matches. */
        uint32_t p = search_partition(plan, search, i);
        if (plan_holds(plan, p, step.from) && plan_may_move(plan, p, step.from, step.to) &&
            balance_cost(plan_held(plan, p, step.from), plan_held(plan, p, step.to)) ==
                step.cost_index) {
            search->first[step.cost_index] = (uint16_t)i;
            balance_move(plan, flow, searches, p, step);
            return;
        }
    }
}

void plan_balance(struct plan *plan)
{
    if (plan_is_complete(plan)) {
        return;
    }
    struct flow_step *steps = mem_alloc(plan->members_count * sizeof(steps[0]));
    struct search *searches = search_new(plan);
    struct flow flow;
    unsigned count;

    flow_init(&flow, plan->members_count, plan->loads, plan->share.low, plan->share.high);
    balance_count_all(plan, &flow);
    while ((count = flow_path(&flow, steps)) > 0) {
        plan_charge(plan, flow_take_work(&flow));
        for (unsigned i = 0; i < count; i++) {
            balance_step(plan, &flow, searches, steps[i]);
        }
    }
    ASSERT(plan_is_complete(plan));
    flow_release(&flow);
    mem_free(searches);
    mem_free(steps);
}

/* Add or remove the edges from the primary to the other replicas. Such a swap copies no data. */
static void primaries_count(const struct plan *plan, struct flow *flow, uint32_t partition,
                            uint32_t sign)
{
    const uint16_t *replicas = plan_replicas(plan, partition);

    for (unsigned i = 1; i < plan->replicas_count; i++) {
        flow_count_edge(flow, (struct flow_step){replicas[0], replicas[i], 1}, sign);
    }
}

/* Return the position of `member` in the preference list, or 0 if it is the primary or absent. */
static unsigned primaries_index(const struct plan *plan, uint32_t partition, unsigned member)
{
    const uint16_t *replicas = plan_replicas(plan, partition);

    for (unsigned i = 1; i < plan->replicas_count; i++) {
        if (replicas[i] == member) {
            return i;
        }
    }
    return 0;
}

static void primaries_step(struct plan *plan, struct flow *flow, struct search *searches,
                           struct flow_step step)
{
    struct search *search = search_begin(plan, searches, step);

    for (uint32_t i = search->first[step.cost_index];; i++) {
        ASSERT(i < plan->partitions_count); /* The graph has this edge, so a partition matches. */
        uint32_t p = search_partition(plan, search, i);
        uint16_t *replicas = plan_replicas(plan, p);
        unsigned index = replicas[0] == step.from ? primaries_index(plan, p, step.to) : 0;
        if (index > 0) {
            primaries_count(plan, flow, p, (uint32_t)-1);
            replicas[0] = step.to;
            replicas[index] = step.from;
            flow->loads[step.from]--;
            flow->loads[step.to]++;
            primaries_count(plan, flow, p, 1);
            search->first[step.cost_index] = (uint16_t)i;
            for (unsigned o = 1; o < plan->replicas_count; o++) {
                search_note(plan, search_of(plan, searches, replicas[0], replicas[o]), 1, p);
            }
            return;
        }
    }
}

void plan_balance_primaries(struct plan *plan)
{
    struct flow_step *steps = mem_alloc(plan->members_count * sizeof(steps[0]));
    uint32_t *loads = mem_alloc_zero(plan->members_count, sizeof(uint32_t));
    uint32_t *low = mem_alloc_zero(plan->members_count, sizeof(uint32_t));
    uint32_t *high = mem_alloc_zero(plan->members_count, sizeof(uint32_t));
    struct search *searches = search_new(plan);
    struct flow flow;
    unsigned count;

    for (unsigned m = 0; m < plan->members_count; m++) {
        low[m] = plan->share.low[m] / plan->replicas_count;
        high[m] = (plan->share.high[m] + plan->replicas_count - 1) / plan->replicas_count;
    }
    flow_init(&flow, plan->members_count, loads, low, high);
    for (uint32_t p = 0; p < plan->partitions_count; p++) {
        loads[plan_replicas(plan, p)[0]]++;
        primaries_count(plan, &flow, p, 1);
    }
    while ((count = (plan->has_copysets ? flow_further_path : flow_path)(&flow, steps)) > 0) {
        plan_charge(plan, flow_take_work(&flow));
        for (unsigned i = 0; i < count; i++) {
            primaries_step(plan, &flow, searches, steps[i]);
        }
    }
    flow_release(&flow);
    mem_free(searches);
    mem_free(steps);
    mem_free(loads);
    mem_free(low);
    mem_free(high);
}
