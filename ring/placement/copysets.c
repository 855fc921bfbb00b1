#include "ring/placement/copysets.h"

static void numbers_add(struct numbers *numbers, uint32_t number)
{
    if (numbers->count == numbers->capacity) {
        numbers->capacity = MAX(2 * numbers->capacity, 16U);
        numbers->items = mem_resize(numbers->items, numbers->capacity * sizeof(uint16_t));
    }
    numbers->items[numbers->count++] = (uint16_t)number;
}

/* Return whether `number` was present. */
static bool numbers_remove(struct numbers *numbers, uint32_t number)
{
    for (unsigned i = numbers->count; i-- > 0;) {
        if (numbers->items[i] == number) {
            numbers->items[i] = numbers->items[--numbers->count];
            return true;
        }
    }
    return false;
}

/* Add `step`, which is 1 or -1, to the partitions that `member` shares with `other`. */
static void count_pair(struct copysets *sets, uint16_t member, uint16_t other, int step)
{
    if (member == other || member == PLAN_VACANT || other == PLAN_VACANT) {
        return;
    }
    uint16_t *shared = &sets->shared[member * sets->plan->members_count + other];
    if (*shared == 0) {
        numbers_add(&sets->partners[member], other);
    }
    *shared = (uint16_t)(*shared + step);
    if (*shared == 0) {
        numbers_remove(&sets->partners[member], other);
    }
}

static void count_replica(struct copysets *sets, uint32_t partition, uint16_t member, int step)
{
    for (unsigned i = 0; i < sets->plan->replicas_count; i++) {
        count_pair(sets, member, plan_replicas(sets->plan, partition)[i], step);
        count_pair(sets, plan_replicas(sets->plan, partition)[i], member, step);
    }
}

static bool have_same_replicas(const struct plan *plan, uint32_t partition, uint32_t other)
{
    for (unsigned i = plan->replicas_count; i-- > 0;) {
        if (!plan_holds(plan, other, plan_replicas(plan, partition)[i])) {
            return false;
        }
    }
    return true;
}

static void enter_copyset(struct copysets *sets, uint32_t partition)
{
    const uint16_t *replicas = plan_replicas(sets->plan, partition);
    uint32_t previous = partition;

    list_init(&sets->links[partition]);
    if (plan_holds(sets->plan, partition, PLAN_VACANT)) {
        return;
    }
    const struct numbers *known = &sets->of[replicas[0]];
    plan_charge(sets->plan,
                (uint64_t)(known->count + sets->plan->replicas_count) * sets->plan->replicas_count);
    for (unsigned i = known->count; i-- > 0 && previous == partition;) {
        if (have_same_replicas(sets->plan, partition, known->items[i])) {
            previous = known->items[i];
            list_insert_before(&sets->links[previous], &sets->links[partition]);
        }
    }
    for (unsigned i = 0; i < sets->plan->replicas_count; i++) {
        numbers_remove(&sets->of[replicas[i]], previous);
        numbers_add(&sets->of[replicas[i]], partition);
    }
}

static void leave_copyset(struct copysets *sets, uint32_t partition)
{
    const uint16_t *replicas = plan_replicas(sets->plan, partition);
    uint32_t previous = (uint32_t)(sets->links[partition].next - sets->links);

    list_remove(&sets->links[partition]);
    for (unsigned i = 0; i < sets->plan->replicas_count; i++) {
        if (replicas[i] != PLAN_VACANT && numbers_remove(&sets->of[replicas[i]], partition) &&
            previous != partition) {
            numbers_add(&sets->of[replicas[i]], previous);
        }
    }
}

void copysets_init(struct copysets *sets, struct plan *plan)
{
    ASSERT(plan->partitions_count <= UINT16_MAX);
    *sets = (struct copysets){
        .plan = plan,
        .shared = mem_alloc_zero(plan->members_count, plan->members_count * sizeof(uint16_t)),
        .links = mem_alloc(plan->partitions_count * sizeof(struct list)),
    };
    for (uint32_t p = 0; p < plan->partitions_count; p++) {
        const uint16_t *replicas = plan_replicas(plan, p);
        for (unsigned i = 0; i < plan->replicas_count; i++) {
            for (unsigned j = 0; j < plan->replicas_count; j++) {
                count_pair(sets, replicas[i], replicas[j], 1);
            }
        }
        enter_copyset(sets, p);
    }
}

void copysets_release(struct copysets *sets)
{
    for (unsigned m = 0; m < sets->plan->members_count; m++) {
        mem_free(sets->of[m].items);
        mem_free(sets->partners[m].items);
    }
    mem_free(sets->shared);
    mem_free(sets->links);
}

void copysets_move(struct copysets *sets, uint32_t partition, uint16_t from, uint16_t to)
{
    leave_copyset(sets, partition);
    count_replica(sets, partition, from, -1);
    plan_move(sets->plan, partition, from, to);
    count_replica(sets, partition, to, 1);
    enter_copyset(sets, partition);
}
