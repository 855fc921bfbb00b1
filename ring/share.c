#include "ring/share.h"

struct share {
    const struct share_input *input;
    bool *member_full; /* Per member: capped at one replica of every partition. */
    bool *rack_full;   /* Per rack: capped at rack_limit replicas of every partition. */
    uint32_t *rack_members_full;
    uint64_t *rack_weight; /* Per rack: the total weight of its uncapped members. */
    uint64_t left, weight; /* An uncapped member's share is left * weights[m] / weight. */
};

unsigned share_rack_limit(const struct share_input *input)
{
    uint32_t *sizes = mem_alloc_zero(input->racks_count, sizeof(uint32_t));
    unsigned limit = 0, found = 0;

    ASSERT(input->owners_count <= input->members_count);
    for (unsigned m = 0; m < input->members_count; m++) {
        ASSERT(input->racks[m] < input->racks_count);
        sizes[input->racks[m]]++;
    }
    while (found < input->owners_count) {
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
static void share_level(struct share *share)
{
    const struct share_input *in = share->input;
    uint64_t q = in->partitions_count;

    share->left = q * in->owners_count;
    share->weight = 0;
    for (unsigned r = 0; r < in->racks_count; r++) {
        share->rack_weight[r] = 0;
        share->rack_members_full[r] = 0;
        share->left -= share->rack_full[r] ? q * in->rack_limit : 0;
    }
    for (unsigned m = 0; m < in->members_count; m++) {
        unsigned r = in->racks[m];
        if (share->rack_full[r]) {
            continue;
        }
        if (share->member_full[m]) {
            share->rack_members_full[r]++;
            share->left -= q;
        } else {
            share->rack_weight[r] += in->weights[m];
            share->weight += in->weights[m];
        }
    }
    ASSERT(share->left <= q * in->owners_count);
}

/* Cap the members or racks whose share exceeds their limit, and return whether there were any.
 * Capping only raises the other shares, so a cap never has to be undone. */
static bool share_mark(struct share *share)
{
    const struct share_input *in = share->input;
    uint64_t q = in->partitions_count;
    bool marked = false;

    for (unsigned m = 0; m < in->members_count; m++) {
        if (!share->rack_full[in->racks[m]] && !share->member_full[m] &&
            share->left * in->weights[m] > q * share->weight) {
            share->member_full[m] = true;
            marked = true;
        }
    }
    if (marked) {
        return true; /* Capping members may already bring their rack within its limit. */
    }
    for (unsigned r = 0; r < in->racks_count; r++) {
        /* If all members are capped, both weight and left are 0. */
        uint64_t weight = MAX(share->weight, 1u);
        uint64_t asked =
            share->left * share->rack_weight[r] + share->rack_members_full[r] * q * weight;
        if (!share->rack_full[r] && asked > in->rack_limit * q * weight) {
            share->rack_full[r] = true;
            marked = true;
        }
    }
    return marked;
}

static void share_write(const struct share *share, unsigned member, uint32_t *low, uint32_t *high)
{
    const struct share_input *in = share->input;

    if (share->member_full[member]) {
        low[member] = high[member] = in->partitions_count;
        return;
    }
    uint64_t wanted = share->left * in->weights[member];
    ASSERT(share->weight > 0);
    low[member] = (uint32_t)(wanted / share->weight);
    high[member] = low[member] + (wanted % share->weight != 0);
    ASSERT(high[member] <= in->partitions_count);
}

/* Divide the rack_limit replicas per partition of a capped rack among its members. */
static void share_full_rack(const struct share *share, unsigned rack, uint32_t *low, uint32_t *high)
{
    const struct share_input *in = share->input;
    uint64_t q = in->partitions_count;
    struct share inner = {.input = in, .member_full = share->member_full};
    bool marked = true;

    ASSERT(share->rack_full[rack]);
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
            share_write(&inner, m, low, high);
        }
    }
}

void share_bounds(const struct share_input *input, uint32_t *low, uint32_t *high)
{
    struct share share = {
        .input = input,
        .member_full = mem_alloc_zero(input->members_count, sizeof(bool)),
        .rack_full = mem_alloc_zero(input->racks_count, sizeof(bool)),
        .rack_members_full = mem_alloc_zero(input->racks_count, sizeof(uint32_t)),
        .rack_weight = mem_alloc_zero(input->racks_count, sizeof(uint64_t)),
    };

    ASSERT(input->rack_limit > 0);
    ASSERT(input->owners_count <= input->members_count);
    do {
        share_level(&share);
    } while (share_mark(&share));
    for (unsigned m = 0; m < input->members_count; m++) {
        if (!share.rack_full[input->racks[m]]) {
            share_write(&share, m, low, high);
        }
    }
    for (unsigned r = 0; r < input->racks_count; r++) {
        if (share.rack_full[r]) {
            share_full_rack(&share, r, low, high);
        }
    }
    mem_free(share.member_full);
    mem_free(share.rack_full);
    mem_free(share.rack_members_full);
    mem_free(share.rack_weight);
}
