#include "base/budget.h"

enum { SMALL_MAX = 1024 * 1024, INPUT_FREE_MAX = 64 * 1024 };

static bool is_small(uint64_t limit, uint64_t size)
{
    return size <= MIN((uint64_t)SMALL_MAX, limit / 8);
}

/* Decide whether `claim` may grow to `size`. `largest` is then the size of the largest claim. */
static enum budget_answer decide(struct budget *budget, const struct budget_claim *claim,
                                 uint64_t size, uint64_t largest)
{
    uint64_t limit = *budget->limit, part = limit / 16;
    uint64_t claimed = budget->claimed - claim->size + size;

    if (limit == 0) {
        return BUDGET_GRANTED;
    }
    if (size > budget_claim_max(budget)) {
        return BUDGET_TOO_LARGE;
    }
    if (is_small(limit, size)) {
        return claimed - largest <= 4 * part ? BUDGET_GRANTED : BUDGET_BUSY;
    }
    if (claim != budget->largest && claimed - largest > 3 * part) {
        return BUDGET_BUSY;
    }
    if (claimed + budget->buffers + budget->abandoned + budget->sending > 15 * part) {
        budget->lacks_buffers = budget->lacks_buffers || budget->buffers > 3 * part;
        return BUDGET_BUSY;
    }
    return BUDGET_GRANTED;
}

enum budget_answer budget_resize(struct budget_claim *claim, uint64_t size)
{
    struct budget *budget = claim->budget;

    if (size <= claim->size) {
        budget_shrink(claim, size);
        return BUDGET_GRANTED;
    }
    if (budget != NULL) {
        uint64_t largest = MAX(size, budget->largest != NULL ? budget->largest->size : 0);
        enum budget_answer answer = decide(budget, claim, size, largest);
        if (answer != BUDGET_GRANTED) {
            budget->refusals++;
            return answer;
        }
        if (size == largest) {
            budget->largest = claim;
        }
        budget->claimed += size - claim->size;
        budget->peak = MAX(budget->peak, budget_used(budget));
    }
    claim->size = size;
    return BUDGET_GRANTED;
}

void budget_force(struct budget_claim *claim, uint64_t size)
{
    struct budget *budget = claim->budget;

    ASSERT(size >= claim->size);
    if (budget != NULL) {
        budget->claimed += size - claim->size;
        budget->peak = MAX(budget->peak, budget_used(budget));
    }
    claim->size = size;
}

uint64_t budget_claim_max(const struct budget *budget)
{
    return *budget->limit != 0 ? *budget->limit / 16 * 12 : UINT64_MAX;
}

bool budget_is_large(uint64_t size)
{
    return size > SMALL_MAX;
}

void budget_shrink(struct budget_claim *claim, uint64_t size)
{
    struct budget *budget = claim->budget;

    if (size >= claim->size) {
        return;
    }
    if (budget != NULL) {
        ASSERT(budget->claimed >= claim->size);
        budget->claimed -= claim->size - size;
        if (size == 0 && budget->largest == claim) {
            budget->largest = NULL;
        }
    }
    claim->size = size;
}

void budget_count_buffers(struct budget *budget, uint64_t before, uint64_t after)
{
    ASSERT(budget->buffers >= before);
    budget->buffers += after - before;
    budget->peak = MAX(budget->peak, budget_used(budget));
}

bool budget_admits_input(struct budget *budget, uint64_t own)
{
    uint64_t limit = *budget->limit;

    ASSERT(budget->buffers >= own);
    if (own <= INPUT_FREE_MAX || own > limit) { /* The latter includes a limit of 0. */
        return true;
    }
    uint64_t eighth = limit / 8, used = budget_used(budget);
    bool is_large = own > SMALL_MAX;
    bool is_crowded = budget->buffers - own > (is_large ? 2 : 4) * eighth;
    bool is_full = (used > 7 * eighth && used - own > 4 * eighth) || used > limit ||
                   (is_large && used - own > 6 * eighth);
    if (!is_crowded && !is_full) {
        return true;
    }
    budget->refusals++;
    budget->lacks_buffers = budget->lacks_buffers || is_crowded;
    return false;
}

uint64_t budget_used(const struct budget *budget)
{
    return budget->claimed + budget->buffers + budget->abandoned;
}

bool budget_is_exceeded(const struct budget *budget)
{
    uint64_t limit = *budget->limit;

    return budget_used(budget) > limit && limit != 0 && budget->buffers > limit / 8;
}
