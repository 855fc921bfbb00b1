#include "ring/placement/direct.h"

/* Return whether member `a` has less load for its share than member `b`. */
static bool is_lighter(const struct plan *plan, unsigned a, unsigned b)
{
    return (uint64_t)plan->loads[a] * plan->share.high[b] <
           (uint64_t)plan->loads[b] * plan->share.high[a];
}

/* -- Step 1: filling. */

static unsigned choose_replica(const struct plan *plan, const bool *is_full, uint32_t partition)
{
    unsigned best = PLAN_VACANT;

    for (unsigned m = 0; m < plan->members_count; m++) {
        if (!plan_may_move(plan, partition, PLAN_VACANT, m)) {
            continue;
        }
        if (best == PLAN_VACANT || (is_full[best] && !is_full[m]) ||
            (is_full[best] == is_full[m] && is_lighter(plan, m, best))) {
            best = m;
        }
    }
    ASSERT(best != PLAN_VACANT);
    return best;
}

/* -- Step 2: balancing. */

struct balancing {
    struct plan *plan;
    const bool *is_full;
    bool adds_copies; /* If false, a move may only redirect or take back an earlier one. */
    uint32_t cursors[RING_MEMBERS_MAX]; /* Per member: where its search for a partition goes on. */
    bool is_stuck[RING_MEMBERS_MAX];    /* Per member: it has found nothing to give up. */
    bool cannot_pass_on[RING_MEMBERS_MAX]; /* Likewise, with a vnode from another member. */
};

/* Return whether a move brings one load closer to its bounds, and keeps the other within them. */
static bool improves(const struct plan *plan, unsigned from, unsigned to)
{
    const struct fair_share *share = &plan->share;

    return (plan->loads[from] > share->high[from] && plan->loads[to] < share->high[to]) ||
           (plan->loads[from] > share->low[from] && plan->loads[to] < share->low[to]);
}

static bool may_take(const struct balancing *all, uint32_t partition, unsigned from, unsigned to)
{
    const struct plan *plan = all->plan;
    bool may_copy = !all->is_full[to] && (all->adds_copies || !plan_held(plan, partition, from));

    return (may_copy || plan_held(plan, partition, to)) && plan_may_move(plan, partition, from, to);
}

/* Return the lightest member that should take `partition` from `from`, or PLAN_VACANT. */
static unsigned choose_taker(const struct balancing *all, uint32_t partition, unsigned from)
{
    const struct plan *plan = all->plan;
    unsigned best = PLAN_VACANT;

    plan_charge(plan, plan->members_count);
    for (unsigned to = 0; to < plan->members_count; to++) {
        if (improves(plan, from, to) && may_take(all, partition, from, to) &&
            (best == PLAN_VACANT || is_lighter(plan, to, best))) {
            best = to;
        }
    }
    return best;
}

/* Move one vnode away from `from`. Return false if no member should take any. */
static bool give_one(struct balancing *all, unsigned from)
{
    struct plan *plan = all->plan;

    for (uint32_t i = 0; i < plan->partitions_count; i++) {
        uint32_t partition = all->cursors[from]++ % plan->partitions_count;
        plan_charge(plan, 1);
        if (!plan_holds(plan, partition, from)) {
            continue;
        }
        unsigned to = choose_taker(all, partition, from);
        if (to != PLAN_VACANT) {
            plan_move(plan, partition, from, to);
            return true;
        }
    }
    return false;
}

/* Move one vnode from `from` to a member that then gives up another. For example, the only
 * partition that A could give to X may be one that X has from B. B then takes A's place in it, and
 * gives X another one. Return false if no member can do that. */
static bool give_through_another(struct balancing *all, unsigned from)
{
    struct plan *plan = all->plan;

    for (uint32_t p = 0; p < plan->partitions_count; p++) {
        plan_charge(plan, 1);
        if (!plan_holds(plan, p, from)) {
            continue;
        }
        plan_charge(plan, plan->members_count);
        for (unsigned other = 0; other < plan->members_count; other++) {
            if (all->cannot_pass_on[other] || !may_take(all, p, from, other)) {
                continue;
            }
            plan_move(plan, p, from, other);
            if (give_one(all, other)) {
                return true;
            }
            plan_move(plan, p, other, from);
            all->cannot_pass_on[other] = true;
        }
    }
    return false;
}

/* Return the heaviest member that may give up a vnode, or PLAN_VACANT. */
static unsigned choose_giver(const struct balancing *all)
{
    const struct plan *plan = all->plan;
    unsigned best = PLAN_VACANT;

    plan_charge(plan, plan->members_count);
    for (unsigned m = 0; m < plan->members_count; m++) {
        if (!all->is_stuck[m] && plan->loads[m] > plan->share.low[m] &&
            (best == PLAN_VACANT || is_lighter(plan, best, m))) {
            best = m;
        }
    }
    return best;
}

static void balance(struct plan *plan, const bool *is_full, bool adds_copies)
{
    struct balancing all = {.plan = plan, .is_full = is_full, .adds_copies = adds_copies};

    for (unsigned from = choose_giver(&all); from != PLAN_VACANT; from = choose_giver(&all)) {
        bool has_given = give_one(&all, from);
        if (!has_given && plan->loads[from] > plan->share.high[from]) {
            has_given = give_through_another(&all, from);
        }
        all.is_stuck[from] = !has_given;
    }
}

void direct_plan(struct plan *plan, const bool *is_full)
{
    for (uint32_t p = 0; p < plan->partitions_count; p++) {
        while (plan_holds(plan, p, PLAN_VACANT)) {
            plan_move(plan, p, PLAN_VACANT, choose_replica(plan, is_full, p));
        }
    }
    balance(plan, is_full, false /* adds_copies */);
    balance(plan, is_full, true /* adds_copies */);
    /* The bounds of the primaries follow from these, and must be attainable. */
    for (unsigned m = 0; m < plan->members_count; m++) {
        plan->share.low[m] = MIN(plan->share.low[m], plan->loads[m]);
        plan->share.high[m] = MAX(plan->share.high[m], plan->loads[m]);
    }
    ASSERT(plan_is_complete(plan));
}
