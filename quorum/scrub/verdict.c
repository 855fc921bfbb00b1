/* quorum/scrub/verdict.c - decides which replicas are corrupt, by majority or by key count. */
#include "quorum/scrub/verdict.h"

#include "base/hash.h"
#include "quorum/record/replicas.h"
#include "quorum/record/tally.h"

static uint64_t sum_of(const struct verdicts *verdicts, unsigned replica, uint32_t slot,
                       bool persistent_only)
{
    const struct message_checksums *checksums = &verdicts->checksums[replica];

    ASSERT(replica < verdicts->count);
    ASSERT(slot < checksums->slots_count);
    return persistent_only ? checksums->slots[slot].lasting : checksums->slots[slot].all;
}

/* Return a mask of the replicas whose checksum of a slot differs from that of `replica`. If
 * `lasting`, only values without a TTL count. */
static uint32_t differing_from(const struct verdicts *verdicts, unsigned replica, uint32_t slot,
                               bool persistent_only)
{
    uint64_t sum = sum_of(verdicts, replica, slot, persistent_only);
    uint32_t others = 0;

    for (unsigned i = 0; i < verdicts->count; i++) {
        if (sum_of(verdicts, i, slot, persistent_only) != sum) {
            mask_add(&others, i);
        }
    }
    return others;
}

/* Return a hash of the differences between the replicas' checksums of a slot, or 0 if there are
 * none. A write that all replicas have applied does not change it. */
static uint64_t difference_of(const struct verdicts *verdicts, uint32_t slot)
{
    uint64_t hash = 0;

    if (differing_from(verdicts, 0, slot, false) == 0) {
        return 0;
    }
    for (unsigned i = 0; i < verdicts->count; i++) {
        uint64_t difference = sum_of(verdicts, i, slot, false) - sum_of(verdicts, 0, slot, false);
        hash = hash_seeded((struct bytes){(const uint8_t *)&difference, sizeof(difference)}, hash);
    }
    return hash | 1;
}

static enum comparable least_comparable(const struct verdicts *verdicts, uint32_t slot)
{
    enum comparable least = COMPARABLE_ALL;

    for (unsigned i = 0; i < verdicts->count; i++) {
        least = MAX(least, verdicts->checksums[i].slots[slot].comparable);
    }
    return least;
}

/* Return true if the checksums of all values differ, and expiry may be the cause. Update `last`. */
static bool may_be_expiring(const struct verdicts *verdicts, uint32_t slot,
                            struct slot_difference *last)
{
    int64_t next_expiry_ms = INT64_MAX;
    uint64_t hash = difference_of(verdicts, slot);

    if (hash == 0) {
        return false;
    }
    for (unsigned i = 0; i < verdicts->count; i++) {
        next_expiry_ms = MIN(next_expiry_ms, verdicts->checksums[i].next_expiry_ms);
    }
    if (hash != last->hash) {
        *last = (struct slot_difference){hash, verdicts->expired_ms};
    }
    return next_expiry_ms <= last->expired_ms;
}

void verdicts_init(struct verdicts *verdicts, const struct message_checksums *checksums,
                   unsigned count, int64_t expired_ms)
{
    ASSERT(count > 0);
    ASSERT(count <= 32);
    *verdicts = (struct verdicts){.checksums = checksums, .count = count, .expired_ms = expired_ms};
    for (unsigned i = 1; i < count; i++) {
        if (checksums[i].keys > checksums[verdicts->largest].keys) {
            verdicts->largest = i;
        }
    }
}

void verdicts_update_result(const struct verdicts *verdicts, uint32_t slot, bool is_proven,
                            uint64_t now_ns, struct slot_result *result)
{
    uint64_t previous = result->difference;

    if (least_comparable(verdicts, slot) >= COMPARABLE_NONE) {
        *result = (struct slot_result){0};
        return;
    }
    result->difference = difference_of(verdicts, slot);
    if (result->difference == 0) {
        result->state = SLOT_IDENTICAL;
        result->has_stayed = false;
    } else if (is_proven || result->state == SLOT_DIFFERING) {
        result->state = SLOT_DIFFERING;
    } else if (previous != 0) {
        result->has_stayed |= result->difference == previous;
        result->state = result->has_stayed ? SLOT_UNKNOWN : SLOT_BUSY;
    } else {
        return; /* The next comparison shows whether the difference stays. */
    }
    result->found_ns = now_ns;
}

enum verdict verdicts_judge_slot(struct verdicts *verdicts, uint32_t slot,
                                 struct slot_difference *last)
{
    enum comparable least = least_comparable(verdicts, slot);

    if (least >= COMPARABLE_NONE) {
        return VERDICT_UNKNOWN;
    }
    bool persistent_only = least == COMPARABLE_PERSISTENT || may_be_expiring(verdicts, slot, last);
    uint32_t differing_mask = differing_from(verdicts, verdicts->largest, slot, persistent_only);
    if (differing_mask != 0) {
        for (unsigned i = 0; i < verdicts->count; i++) {
            uint32_t others = differing_from(verdicts, i, slot, persistent_only);
            if (tally_is_majority(verdicts->count, ~others)) {
                verdicts->outvoted |= others;
            }
        }
    }
    ASSERT(!mask_has(differing_mask, verdicts->largest));
    verdicts->differing_mask |= differing_mask;
    if (differing_mask != 0) {
        return VERDICT_DIFFERS;
    }
    if (persistent_only) {
        return VERDICT_PERSISTENT_SAME;
    }
    return VERDICT_SAME;
}

bool verdicts_has_no_majority(const struct verdicts *verdicts)
{
    /* Outvoted replicas are rebuilt first, which may produce a majority for the other slots. */
    return verdicts->outvoted == 0 && verdicts->differing_mask != 0 && verdicts->count > 2;
}

bool verdicts_is_corrupt(const struct verdicts *verdicts, unsigned replica)
{
    ASSERT(replica < verdicts->count);
    return ((verdicts_has_no_majority(verdicts) ? verdicts->differing_mask : verdicts->outvoted) >>
                replica &
            1) != 0;
}

unsigned verdicts_first_to_rebuild(const struct verdicts *verdicts)
{
    unsigned first = verdicts->largest;

    ASSERT(verdicts_has_no_majority(verdicts));
    for (unsigned i = 0; i < verdicts->count; i++) {
        if (mask_has(verdicts->differing_mask, i) &&
            verdicts->checksums[i].keys <= verdicts->checksums[first].keys) {
            first = i;
        }
    }
    return first;
}
