#include "ring/placement/adjust.h"

#include "base/heap.h"
#include "ring/placement/copysets.h"
#include "ring/placement/lanes.h"

enum {
    COST_MOVE = 1,
    COST_COPY = 16,
    COST_PARTNER = 24, /* Of the last partner within the limit; half for the one before, etc. */
    COST_EXCESS = 100, /* Of the first partner beyond the limit; double for the next, etc. */
    COST_LANE = 1000,  /* Of a replica outside the lane of its partition. */
    COST_NONE = INT32_MAX / 2,
};

enum {
    LARGE_PART = 8,       /* A transfer of at least this part of a share is large. */
    SAMPLE_MAX = 4,       /* The members that are tried besides the partners of partners. */
    WIDE_SAMPLE_MAX = 64, /* Likewise, if each of those would exceed a limit of partners. */
    SEARCH_MAX = 4096,    /* After this many moves, a search takes any path below COST_EXCESS. */
    ROUNDS_MAX = 16,      /* Of step 4. */
};

struct move {
    uint32_t partition;
    uint16_t from, to;
    int cost;
};

/* What a search knows of one member. */
struct visit {
    struct heap_item item;
    uint32_t search; /* The other fields are valid only if this is the current search. */
    int distance;
    struct move last; /* The last move of the cheapest path from the origin. */
};

/* The search for a path between a member whose load is out of bounds, and one that can correct it.
 */
struct search {
    uint32_t number;
    uint16_t origin;
    int sign;                        /* 1 if the origin gives vnodes, and -1 if it takes them. */
    uint16_t ends[RING_MEMBERS_MAX]; /* The members at which the path may end. */
    unsigned ends_count;
    int want_min; /* Of the ends. */
    bool stays_in_pool;
    unsigned tried;   /* Moves. */
    uint16_t nearest; /* The nearest end so far, or else the origin. */
};

struct adjustment {
    struct plan *plan;
    struct lanes lanes;
    struct copysets sets;
    int limits[RING_MEMBERS_MAX];     /* Per member, in partners. */
    uint16_t pools[RING_MEMBERS_MAX]; /* Per member; see find_pools. */
    unsigned cursor;                  /* Makes each sample differ from the last. */
    struct search search;
    struct visit visits[RING_MEMBERS_MAX];
    struct heap queue; /* Of visits. */
};

/* Remove the first member from the queue, which must not be empty, and return it. */
static uint16_t pop(struct adjustment *all)
{
    struct heap_item *first = heap_first(&all->queue);

    heap_remove(&all->queue, first);
    return (uint16_t)(CONTAINER_OF(first, struct visit, item) - all->visits);
}

/* Return how much `member` wants to take a vnode (`sign` 1) or to give one (-1). That is 0 if it
 * would then be out of bounds, 1 if it may, and 1 more for each vnode that it must. */
static int want(const struct plan *plan, unsigned member, int sign)
{
    int below_low = (int)plan->share.low[member] - (int)plan->loads[member];
    int below_high = (int)plan->share.high[member] - (int)plan->loads[member];

    plan_charge(plan, 1);
    return sign > 0 ? (below_high > 0) + MAX(below_low, 0) : (below_low < 0) + MAX(-below_high, 0);
}

/* -- The cost of a move. */

/* Return the partners that `member` may still gain, which is negative if it has too many. */
static int partners_left(const struct adjustment *all, unsigned member)
{
    return all->limits[member] - (int)all->sets.partners[member].count;
}

static int partners_cost(const struct adjustment *all, unsigned member, int added)
{
    int cost = 0;

    for (int left = partners_left(all, member); added > 0; added--, left--) {
        cost += left > 0 ? 1 + COST_PARTNER / left : COST_EXCESS * (1 - left);
    }
    return cost;
}

/* A move that only redirects or takes back an earlier one adds no copy. */
static int copy_cost(const struct plan *plan, uint32_t partition, uint16_t from, uint16_t to)
{
    bool copies = !plan_held(plan, partition, to) &&
                  (from == PLAN_VACANT || plan_held(plan, partition, from));

    return COST_MOVE + (copies ? COST_COPY : 0);
}

static bool is_large_transfer(const struct plan *plan, uint16_t from, uint16_t to)
{
    int gives = want(plan, from, -1), takes = want(plan, to, 1), amount = MIN(gives, takes);

    return amount > 2 && amount * LARGE_PART >= (int)plan->share.low[to];
}

/* Return a move with its cost, which is above 0, and COST_NONE if the move is not allowed. */
static struct move price(const struct adjustment *all, uint32_t partition, uint16_t from,
                         uint16_t to)
{
    const struct plan *plan = all->plan;
    const uint16_t *replicas = plan_replicas(plan, partition);
    int cost = 0, added = 0;

    if (!plan_may_move(plan, partition, from, to)) {
        return (struct move){.cost = COST_NONE};
    }
    for (unsigned i = 0; i < plan->replicas_count; i++) {
        uint16_t other = replicas[i];
        if (other != from && other != PLAN_VACANT && copysets_shared(&all->sets, other, to) == 0) {
            cost += partners_cost(all, other, 1);
            added++;
        }
    }
    cost += partners_cost(all, to, added);
    /* A detour would copy each vnode of a large transfer again, but a partner is gained only once.
     */
    if (cost < COST_EXCESS && from != PLAN_VACANT && is_large_transfer(plan, from, to)) {
        cost /= LARGE_PART;
    }
    cost += all->lanes.of_member[to] != all->lanes.of_partition[partition] ? COST_LANE : 0;
    return (struct move){partition, from, to, cost + copy_cost(plan, partition, from, to)};
}

static struct move cheaper(struct move a, struct move b)
{
    return b.cost < a.cost ? b : a;
}

static struct move cheapest_move(const struct adjustment *all, uint16_t from, uint16_t to)
{
    struct move best = {.cost = COST_NONE};

    for (unsigned i = 0; i < all->sets.of[from].count; i++) {
        best = cheaper(best, price(all, all->sets.of[from].items[i], from, to));
    }
    return best;
}

/* -- Step 1: vacating. */

static void vacate_other_lanes(struct plan *plan, const struct lanes *lanes)
{
    for (uint32_t p = 0; p < plan->partitions_count; p++) {
        for (unsigned i = 0; i < plan->replicas_count; i++) {
            uint16_t member = plan_replicas(plan, p)[i];
            if (member != PLAN_VACANT && lanes->of_member[member] != lanes->of_partition[p]) {
                plan_move(plan, p, member, PLAN_VACANT);
            }
        }
    }
}

/* Divide the members into pools, within which load can travel. Load stays in its lane, and cannot
 * enter or leave a rack that has its limit of every partition. */
static void find_pools(struct adjustment *all)
{
    const struct plan *plan = all->plan;
    const struct domains *racks = &plan->share.domains[DOMAIN_RACK];
    uint32_t most[RING_MEMBERS_MAX] = {0};
    unsigned common = racks->count;

    for (unsigned m = 0; m < plan->members_count; m++) {
        most[racks->of[m]] += plan->share.high[m];
    }
    for (unsigned m = 0; m < plan->members_count; m++) {
        bool is_full = most[racks->of[m]] >= racks->limit * plan->partitions_count;
        if (!is_full) {
            common = MIN(common, (unsigned)racks->of[m]);
        }
        all->pools[m] = (uint16_t)((is_full ? racks->of[m] : common) * all->lanes.count +
                                   all->lanes.of_member[m]);
        ASSERT(all->pools[m] < plan->members_count);
    }
}

/* Return how much the replicas of `partition` want to give it up, or 0 if one of them may not, or
 * if its pool needs no more. */
static int surplus_of(const struct adjustment *all, uint32_t partition, const int *needs)
{
    int sum = 0;

    for (unsigned i = 0; i < all->plan->replicas_count; i++) {
        uint16_t member = plan_replicas(all->plan, partition)[i];
        if (want(all->plan, member, -1) == 0 ||
            needs[all->pools[member]] < (int)all->plan->replicas_count) {
            return 0;
        }
        sum += want(all->plan, member, -1);
    }
    return sum;
}

static void vacate_partition(struct adjustment *all, uint32_t partition, int *needs)
{
    for (unsigned i = 0; i < all->plan->replicas_count; i++) {
        uint16_t member = plan_replicas(all->plan, partition)[i];
        needs[all->pools[member]]--;
        copysets_move(&all->sets, partition, member, PLAN_VACANT);
    }
}

/* Vacate whole partitions, those with the greatest surplus first. A surplus can only fall, so a
 * member whose key in the queue is still correct has the greatest.
 *
 * For example, n7, n8 and n9 join n1 to n6, with N = 3. A partition on {n1, n2, n3} loses all three
 * replicas if each of them can spare a vnode. Step 2 can then give it to {n7, n8, n9}, so that no
 * old member gets a new partner. A partition on {n4, n5, n6} stays if n4 would fall below its
 * share. Vacating ends when the pool needs fewer than three more vnodes. */
static void vacate_surplus(struct adjustment *all)
{
    const struct plan *plan = all->plan;
    int needs[RING_MEMBERS_MAX] = {0}; /* Per pool, in vnodes. */

    for (unsigned m = 0; m < plan->members_count; m++) {
        needs[all->pools[m]] += MAX(want(plan, m, 1) - 1, 0);
        heap_insert(&all->queue, &all->visits[m].item, 0);
    }
    while (heap_first(&all->queue) != NULL) {
        uint16_t member = pop(all);
        struct heap_item *item = &all->visits[member].item;
        const struct numbers *sets = &all->sets.of[member];
        uint32_t best = 0;
        int most = 0;
        for (unsigned i = 0; i < sets->count; i++) {
            int surplus = surplus_of(all, sets->items[i], needs);
            if (surplus > most) {
                best = sets->items[i];
                most = surplus;
            }
        }
        uint64_t key = (uint64_t)(INT32_MAX - most);
        if (item->key == key) {
            vacate_partition(all, best, needs);
        }
        if (most > 0) {
            heap_insert(&all->queue, item, key);
        }
    }
}

/* -- Step 2: filling. */

/* Return the cheaper of `best` and the fill of a vacancy by `to`. */
static struct move cheaper_fill(const struct adjustment *all, uint32_t partition, uint16_t to,
                                struct move best)
{
    /* A member that does not need the vnode may have to pass one on. */
    int later = COST_COPY / (want(all->plan, to, 1) + 1);

    if (copy_cost(all->plan, partition, PLAN_VACANT, to) + later >= best.cost) {
        return best;
    }
    struct move move = price(all, partition, PLAN_VACANT, to);
    move.cost += later;
    return cheaper(best, move);
}

/* Return the cheaper of `best` and the fills by a sample of the lane, and by its neediest member.
 */
static struct move sample_fills(struct adjustment *all, uint32_t partition, struct move best)
{
    const struct plan *plan = all->plan;
    unsigned m = all->cursor++ * SAMPLE_MAX % plan->members_count;
    int tried = 0, most = 0;

    plan_charge(plan, plan->members_count);
    for (unsigned i = 0; i < plan->members_count; i++) {
        m = m + 1 < plan->members_count ? m + 1 : 0;
        bool is_sampled = tried < (best.cost < COST_EXCESS ? SAMPLE_MAX : WIDE_SAMPLE_MAX);
        if (all->lanes.of_member[m] == all->lanes.of_partition[partition] &&
            (is_sampled || want(plan, m, 1) > most) &&
            plan_may_move(plan, partition, PLAN_VACANT, m)) {
            best = cheaper_fill(all, partition, (uint16_t)m, best);
            most = MAX(most, want(plan, m, 1));
            tried++;
        }
    }
    ASSERT(best.cost < COST_NONE); /* Each lane has a member on every host. */
    return best;
}

/* Return the member for a vacancy of a partition that has a replica. */
static uint16_t choose_replica(struct adjustment *all, uint32_t partition)
{
    struct move best = {.cost = COST_NONE};

    for (unsigned i = 0; i < all->plan->replicas_count; i++) {
        uint16_t other = plan_replicas(all->plan, partition)[i];
        if (other != PLAN_VACANT) {
            for (unsigned k = 0; k < all->sets.partners[other].count; k++) {
                best = cheaper_fill(all, partition, all->sets.partners[other].items[k], best);
            }
        }
        if (best.cost <= COST_MOVE + COST_COPY + COST_COPY / 2) {
            return best.to; /* That is the price of a partner that has room. */
        }
    }
    return sample_fills(all, partition, best).to;
}

/* Return the next member of a new copyset: the neediest, or if none needs N vnodes, the one that
 * can most cheaply pass as many vnodes on to the first member. */
static uint16_t choose_for_copyset(const struct adjustment *all, uint32_t partition)
{
    const struct plan *plan = all->plan;
    uint16_t first = plan_replicas(plan, partition)[0], lane = all->lanes.of_partition[partition];
    struct move best = {.cost = COST_NONE};
    int most = -1;

    plan_charge(plan, plan->members_count);
    for (uint16_t m = 0; m < plan->members_count; m++) {
        if (all->lanes.of_member[m] == lane && want(plan, m, 1) > most &&
            plan_may_move(plan, partition, PLAN_VACANT, m)) {
            most = want(plan, m, 1);
            best.to = m;
        }
    }
    ASSERT(most >= 0); /* Each lane has a member on every host. */
    for (uint16_t m = 0;
         m < plan->members_count && first != PLAN_VACANT && most <= (int)plan->replicas_count;
         m++) {
        struct move move = price(all, partition, PLAN_VACANT, m);
        /* A member with many small copysets would bring the first one many partners. */
        move.cost += COST_COPY / 2 * (int)all->sets.of[m].count;
        if (move.cost < best.cost) {
            move.cost += cheapest_move(all, m, first).cost;
            best = cheaper(best, move);
        }
    }
    return best.to;
}

/* Fill a partition without replicas. It gets those of `model`, or a new copyset if that is NULL.
 * Return the model for the next partition, which is NULL once a member has reached its share. */
static const uint16_t *fill_whole(struct adjustment *all, uint32_t partition, const uint16_t *model)
{
    const struct plan *plan = all->plan;
    bool is_full = false;

    for (unsigned i = 0; i < plan->replicas_count; i++) {
        uint16_t member = model != NULL ? model[i] : choose_for_copyset(all, partition);
        copysets_move(&all->sets, partition, PLAN_VACANT, member);
        is_full = is_full || plan->loads[member] == plan->share.low[member];
    }
    return is_full ? NULL : plan_replicas(plan, partition);
}

static void fill(struct adjustment *all)
{
    const uint16_t *models[RING_MEMBERS_MAX] = {NULL}; /* Per lane. */

    for (uint32_t p = 0; p < all->plan->partitions_count; p++) {
        unsigned vacant = 0, lane = all->lanes.of_partition[p];
        for (unsigned i = 0; i < all->plan->replicas_count; i++) {
            vacant += plan_replicas(all->plan, p)[i] == PLAN_VACANT;
        }
        if (vacant == all->plan->replicas_count) {
            models[lane] = fill_whole(all, p, models[lane]);
            continue;
        }
        while (vacant-- > 0) {
            copysets_move(&all->sets, p, PLAN_VACANT, choose_replica(all, p));
        }
    }
}

/* -- Step 3: balancing. */

static int distance_of(const struct adjustment *all, uint16_t member)
{
    return all->visits[member].search == all->search.number ? all->visits[member].distance
                                                            : COST_NONE;
}

static bool is_end(const struct adjustment *all, uint16_t member)
{
    return want(all->plan, member, all->search.sign) >= all->search.want_min;
}

static bool may_visit(const struct adjustment *all, uint16_t member)
{
    return !all->search.stays_in_pool || all->pools[member] == all->pools[all->search.origin];
}

/* Extend the path to `member` by a move of `partition` between it and `next`. */
static void relax(struct adjustment *all, uint16_t member, uint16_t next, uint32_t partition)
{
    struct search *search = &all->search;
    struct visit *visit = &all->visits[next];
    uint16_t from = search->sign > 0 ? member : next, to = search->sign > 0 ? next : member;
    int distance = all->visits[member].distance, bound = distance_of(all, next) - distance;
    /* A path that cannot end here will probably need another copy. */
    int rest = is_end(all, next) ? 0 : COST_COPY;

    search->tried++;
    plan_charge(all->plan, all->plan->replicas_count);
    if (search->nearest != search->origin) { /* The search ends before it examines a longer path. */
        bound = MIN(bound, distance_of(all, search->nearest) + 1 - rest - distance);
    }
    if (bound <= COST_MOVE || !may_visit(all, next) ||
        bound <= copy_cost(all->plan, partition, from, to)) {
        return;
    }
    struct move move = price(all, partition, from, to);
    if (move.cost >= bound) {
        return;
    }
    distance += move.cost;
    heap_remove(&all->queue, &visit->item);
    *visit = (struct visit){.search = search->number, .distance = distance, .last = move};
    heap_insert(&all->queue, &visit->item, (uint64_t)distance + (uint64_t)rest);
    if (is_end(all, next) &&
        (search->nearest == search->origin || distance < distance_of(all, search->nearest))) {
        search->nearest = next;
    }
}

/* Try the moves from `member` to a partner of another replica. */
static void examine_giver(struct adjustment *all, uint16_t member)
{
    for (unsigned s = 0; s < all->sets.of[member].count; s++) {
        uint32_t partition = all->sets.of[member].items[s];
        bool is_tried[RING_MEMBERS_MAX] = {false};
        for (unsigned i = 0; i < all->plan->replicas_count; i++) {
            uint16_t other = plan_replicas(all->plan, partition)[i];
            if (other == member) {
                continue;
            }
            for (unsigned k = 0; k < all->sets.partners[other].count; k++) {
                uint16_t next = all->sets.partners[other].items[k];
                if (!is_tried[next]) {
                    relax(all, member, next, partition);
                }
                is_tried[next] = true;
            }
        }
    }
}

/* Try the moves that bring `member` into a copyset of one of its partners. */
static void examine_taker(struct adjustment *all, uint16_t member)
{
    for (unsigned k = 0; k < all->sets.partners[member].count; k++) {
        uint16_t partner = all->sets.partners[member].items[k];
        for (unsigned s = 0; s < all->sets.of[partner].count; s++) {
            uint32_t partition = all->sets.of[partner].items[s];
            bool is_open = !plan_holds(all->plan, partition, member);
            if (!is_open) {
                continue;
            }
            for (unsigned i = 0; i < all->plan->replicas_count; i++) {
                relax(all, member, plan_replicas(all->plan, partition)[i], partition);
            }
        }
    }
}

static void examine_pair(struct adjustment *all, uint16_t member, uint16_t next)
{
    const struct numbers *sets = &all->sets.of[all->search.sign > 0 ? member : next];

    for (unsigned s = 0; s < sets->count; s++) {
        relax(all, member, next, sets->items[s]);
    }
}

/* Try the moves near `member`, and those between it and a sample of the ends. If the search would
 * then stop without a result, try all members. */
static void examine(struct adjustment *all, uint16_t member)
{
    const struct search *search = &all->search;

    (search->sign > 0 ? examine_giver : examine_taker)(all, member);
    for (unsigned i = 0; i < MIN(search->ends_count, (unsigned)SAMPLE_MAX); i++) {
        examine_pair(all, member, search->ends[all->cursor++ % search->ends_count]);
    }
    if (heap_first(&all->queue) == NULL) {
        for (uint16_t m = 0; m < all->plan->members_count; m++) {
            examine_pair(all, member, m);
        }
    }
}

/* Move one vnode along the path from `member` to the origin. Return false, and move none, if a move
 * is no longer possible, or if it costs over `margin` more than the search has found. */
static bool follow_path(struct adjustment *all, uint16_t member, int margin)
{
    if (member == all->search.origin) {
        return true;
    }
    const struct move *last = &all->visits[member].last;
    struct move move = cheapest_move(all, last->from, last->to);
    if (move.cost == COST_NONE || move.cost > last->cost + margin) {
        return false;
    }
    copysets_move(&all->sets, move.partition, move.from, move.to);
    if (follow_path(all, all->search.sign > 0 ? move.from : move.to, margin)) {
        return true;
    }
    copysets_move(&all->sets, move.partition, move.to, move.from);
    return false;
}

/* List the ends: members of the origin's pool if possible, and among them those that are out of
 * bounds if possible. */
static void list_ends(struct adjustment *all)
{
    struct search *search = &all->search;

    search->ends_count = 0;
    for (unsigned pass = 0; pass < 4 && search->ends_count == 0; pass++) {
        search->stays_in_pool = pass < 2;
        search->want_min = pass % 2 == 0 ? 2 : 1;
        for (uint16_t m = 0; m < all->plan->members_count; m++) {
            if (may_visit(all, m) && is_end(all, m)) {
                search->ends[search->ends_count++] = m;
            }
        }
    }
}

/* Return the nearest end for `origin`, or `origin` if no path is found. */
static uint16_t find_path(struct adjustment *all, uint16_t origin)
{
    struct search *search = &all->search;
    bool is_found = false;

    search->origin = search->nearest = origin;
    search->sign = want(all->plan, origin, -1) > 1 ? 1 : -1;
    all->visits[origin] = (struct visit){.search = ++search->number};
    search->tried = 0;
    list_ends(all);
    examine(all, origin);
    while (heap_first(&all->queue) != NULL) {
        uint16_t member = pop(all);
        bool is_good = search->nearest != origin && distance_of(all, search->nearest) < COST_EXCESS;
        is_found =
            is_found || member == search->nearest || (is_good && search->tried >= SEARCH_MAX);
        if (!is_found) {
            examine(all, member);
        }
    }
    return search->nearest;
}

/* Bring the load of `origin` closer to its bounds. Return false if no path is found. */
static bool correct_load(struct adjustment *all, uint16_t origin)
{
    uint16_t nearest = find_path(all, origin);

    if (nearest == origin || !follow_path(all, nearest, COST_NONE /* margin */)) {
        return false;
    }
    /* Use this path again, and then those to the ends that are as near. */
    for (unsigned i = 0; i <= all->search.ends_count; i++) {
        uint16_t end = i == 0 ? nearest : all->search.ends[i - 1];
        bool is_open = distance_of(all, end) == distance_of(all, nearest);
        while (is_open && is_end(all, end) && want(all->plan, origin, -all->search.sign) > 1) {
            is_open = follow_path(all, end, 0 /* margin */);
        }
    }
    return true;
}

/* Correct the loads, the one that is furthest out of bounds first. */
static void balance(struct adjustment *all)
{
    bool is_stuck[RING_MEMBERS_MAX] = {false};

    for (;;) {
        int most = 1;
        uint16_t worst = 0;
        for (uint16_t m = 0; m < all->plan->members_count; m++) {
            int error = is_stuck[m] ? 0 : MAX(want(all->plan, m, 1), want(all->plan, m, -1));
            if (error > most) {
                worst = m;
                most = error;
            }
        }
        if (most == 1) {
            return;
        }
        is_stuck[worst] = !correct_load(all, worst);
    }
}

/* -- Step 4: separating. */

/* Find the partner that shares the fewest partitions with `member`, and take one of the two out of
 * them. They take turns from round to round, because it may be that only one can be replaced. */
static void separate(struct adjustment *all, uint16_t member, unsigned round)
{
    const struct numbers *partners = &all->sets.partners[member];
    uint16_t partner = partners->items[0];

    for (unsigned i = 1; i < partners->count; i++) {
        if (copysets_shared(&all->sets, member, partners->items[i]) <
            copysets_shared(&all->sets, member, partner)) {
            partner = partners->items[i];
        }
    }
    for (uint32_t p = 0; copysets_shared(&all->sets, member, partner) > 0; p++) {
        plan_charge(all->plan, 1);
        if (plan_holds(all->plan, p, member) && plan_holds(all->plan, p, partner)) {
            copysets_move(&all->sets, p, round % 2 == 0 ? member : partner, PLAN_VACANT);
        }
    }
}

/* Return whether any member had too many partners. */
static bool separate_all(struct adjustment *all, unsigned round)
{
    bool found = false;

    for (uint16_t m = 0; m < all->plan->members_count; m++) {
        while (partners_left(all, m) < 0) {
            separate(all, m, round);
            found = true;
        }
    }
    return found;
}

void adjust_plan(struct plan *plan)
{
    struct adjustment *all = mem_alloc_zero(1, sizeof(*all));
    unsigned n = plan->replicas_count, round = 0;

    all->plan = plan;
    for (unsigned m = 0; m < plan->members_count; m++) {
        /* Allow two disjoint copysets for each average share, and at least four. */
        uint32_t sets = 2 * plan->share.low[m] * plan->members_count / (n * plan->partitions_count);
        all->limits[m] = (int)(MAX(sets, 4U) * (n - 1));
    }
    heap_init(&all->queue);
    lanes_init(&all->lanes, plan);
    find_pools(all);
    vacate_other_lanes(plan, &all->lanes);
    copysets_init(&all->sets, plan);
    fill(all); /* Members that need load take the existing vacancies first. */
    vacate_surplus(all);
    do {
        fill(all);
        balance(all);
    } while (round++ < ROUNDS_MAX && (separate_all(all, round) || !plan_is_complete(plan)));
    /* The table has more copies than its loads require. plan_balance would find cycles of moves
     * that save some, and cannot handle them, so it must not count copies. */
    plan->former_count = 0;
    copysets_release(&all->sets);
    lanes_release(&all->lanes);
    heap_release(&all->queue);
    mem_free(all);
}
