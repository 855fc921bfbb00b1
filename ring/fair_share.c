#include "ring/fair_share.h"

struct filling {
    const struct fair_share_input *input;
    bool *member_full; /* Per member: capped at one replica of every partition. */
    bool *rack_full;   /* Per rack: capped at rack_limit replicas of every partition. */
    uint32_t *rack_members_full;
    uint64_t *rack_weight; /* Per rack: the total weight of its uncapped members. */
    uint64_t left, weight; /* An uncapped member's share is left * weights[m] / weight. */
};

unsigned fair_share_rack_limit(const struct fair_share_input *input)
{
    uint32_t *sizes = mem_alloc_zero(input->racks_count, sizeof(uint32_t));
    unsigned limit = 0, found = 0;

    ASSERT(input->replicas_count <= input->members_count);
    for (unsigned m = 0; m < input->members_count; m++) {
        ASSERT(input->racks[m] < input->racks_count);
        sizes[input->racks[m]]++;
    }
    while (found < input->replicas_count) {
        limit++;
        found = 0;
        for (unsigned r = 0; r < input->racks_count; r++) {
            found += MIN(sizes[r], limit);
        }
    }
    mem_free(sizes);
    return limit;
}

/* Compute the vnodes and the total weight that remain for the uncapped members. */
static void filling_level(struct filling *filling)
{
    const struct fair_share_input *in = filling->input;
    uint64_t q = in->partitions_count;

    filling->left = q * in->replicas_count;
    filling->weight = 0;
    for (unsigned r = 0; r < in->racks_count; r++) {
        filling->rack_weight[r] = 0;
        filling->rack_members_full[r] = 0;
        filling->left -= filling->rack_full[r] ? q * in->rack_limit : 0;
    }
    for (unsigned m = 0; m < in->members_count; m++) {
        unsigned r = in->racks[m];
        if (filling->rack_full[r]) {
            continue;
        }
        if (filling->member_full[m]) {
            filling->rack_members_full[r]++;
            filling->left -= q;
        } else {
            filling->rack_weight[r] += in->weights[m];
            filling->weight += in->weights[m];
        }
    }
    ASSERT(filling->left <= q * in->replicas_count);
}

/* Cap the members or racks whose share exceeds their limit, and return whether there were any.
 * Capping only raises the other shares, so a cap never has to be undone. */
static bool filling_mark(struct filling *filling)
{
    const struct fair_share_input *in = filling->input;
    uint64_t q = in->partitions_count;
    bool marked = false;

    for (unsigned m = 0; m < in->members_count; m++) {
        if (!filling->rack_full[in->racks[m]] && !filling->member_full[m] &&
            filling->left * in->weights[m] > q * filling->weight) {
            filling->member_full[m] = true;
            marked = true;
        }
    }
    if (marked) {
        return true; /* Capping members may already bring their rack within its limit. */
    }
    for (unsigned r = 0; r < in->racks_count; r++) {
        /* If all members are capped, both weight and left are 0. */
        uint64_t weight = MAX(filling->weight, 1u);
        uint64_t asked =
            filling->left * filling->rack_weight[r] + filling->rack_members_full[r] * q * weight;
        if (!filling->rack_full[r] && asked > in->rack_limit * q * weight) {
            filling->rack_full[r] = true;
            marked = true;
        }
    }
    return marked;
}

static void filling_write(const struct filling *filling, unsigned member, uint32_t *low,
                          uint32_t *high)
{
    const struct fair_share_input *in = filling->input;

    if (filling->member_full[member]) {
        low[member] = high[member] = in->partitions_count;
        return;
    }
    uint64_t wanted = filling->left * in->weights[member];
    ASSERT(filling->weight > 0);
    low[member] = (uint32_t)(wanted / filling->weight);
    high[member] = low[member] + (wanted % filling->weight != 0);
    ASSERT(high[member] <= in->partitions_count);
}

/* Divide the rack_limit replicas per partition of a capped rack among its members. */
static void filling_full_rack(const struct filling *filling, unsigned rack, uint32_t *low,
                              uint32_t *high)
{
    const struct fair_share_input *in = filling->input;
    uint64_t q = in->partitions_count;
    struct filling inner = {.input = in, .member_full = filling->member_full};
    bool marked = true;

    ASSERT(filling->rack_full[rack]);
    for (unsigned m = 0; m < in->members_count; m++) {
        inner.member_full[m] = in->racks[m] == rack ? false : inner.member_full[m];
    }
    while (marked) {
        marked = false;
        inner.left = q * in->rack_limit;
        inner.weight = 0;
        for (unsigned m = 0; m < in->members_count; m++) {
            if (in->racks[m] == rack) {
                inner.left -= inner.member_full[m] ? q : 0;
                inner.weight += inner.member_full[m] ? 0 : in->weights[m];
            }
        }
        for (unsigned m = 0; m < in->members_count; m++) {
            if (in->racks[m] == rack && !inner.member_full[m] &&
                inner.left * in->weights[m] > q * inner.weight) {
                inner.member_full[m] = true;
                marked = true;
            }
        }
    }
    for (unsigned m = 0; m < in->members_count; m++) {
        if (in->racks[m] == rack) {
            filling_write(&inner, m, low, high);
        }
    }
}

void fair_share_bounds(const struct fair_share_input *input, uint32_t *low, uint32_t *high)
{
    struct filling filling = {
        .input = input,
        .member_full = mem_alloc_zero(input->members_count, sizeof(bool)),
        .rack_full = mem_alloc_zero(input->racks_count, sizeof(bool)),
        .rack_members_full = mem_alloc_zero(input->racks_count, sizeof(uint32_t)),
        .rack_weight = mem_alloc_zero(input->racks_count, sizeof(uint64_t)),
    };

    ASSERT(input->rack_limit > 0);
    ASSERT(input->replicas_count <= input->members_count);
    do {
        filling_level(&filling);
    } while (filling_mark(&filling));
    for (unsigned m = 0; m < input->members_count; m++) {
        if (!filling.rack_full[input->racks[m]]) {
            filling_write(&filling, m, low, high);
        }
    }
    for (unsigned r = 0; r < input->racks_count; r++) {
        if (filling.rack_full[r]) {
            filling_full_rack(&filling, r, low, high);
        }
    }
    mem_free(filling.member_full);
    mem_free(filling.rack_full);
    mem_free(filling.rack_members_full);
    mem_free(filling.rack_weight);
}
