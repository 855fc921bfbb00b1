/* quorum/scrub/verdict.c - decides which replicas are corrupt, by majority or by key count. */
#include "quorum/scrub/verdict.h"

#include <string.h>

static const uint8_t *slot_entry(const struct verdicts *verdicts, unsigned replica, uint32_t slot)
{
    ASSERT(replica < verdicts->count);
    return verdicts->checksums[replica] + CHECKSUMS_HEADER_SIZE +
           (size_t)slot * CHECKSUMS_SLOT_SIZE;
}

/* Return a mask of the replicas whose checksum of a slot differs from that of `replica`. If
 * `lasting`, only values without a TTL count. */
static uint32_t differing_from(const struct verdicts *verdicts, unsigned replica, uint32_t slot,
                               bool persistent_only)
{
    size_t at = persistent_only ? 9 : 1;
    uint64_t sum = be64_at(slot_entry(verdicts, replica, slot) + at);
    uint32_t others = 0;

    for (unsigned i = 0; i < verdicts->count; i++) {
        others |= (uint32_t)(be64_at(slot_entry(verdicts, i, slot) + at) != sum) << i;
    }
    return others;
}

/* Return true if all replicas sent the same entry for a slot, which is the common case. */
static bool is_identical(const struct verdicts *verdicts, uint32_t slot)
{
    const uint8_t *first = slot_entry(verdicts, 0, slot);

    for (unsigned i = 1; i < verdicts->count; i++) {
        if (memcmp(first, slot_entry(verdicts, i, slot), CHECKSUMS_SLOT_SIZE) != 0) {
            return false;
        }
    }
    return true;
}

void verdicts_init(struct verdicts *verdicts, uint8_t *const *checksums, unsigned count)
{
    ASSERT(count > 0);
    ASSERT(count <= 32);
    *verdicts = (struct verdicts){.checksums = checksums, .count = count};
    for (unsigned i = 1; i < count; i++) {
        if (be64_at(checksums[i]) > be64_at(checksums[verdicts->largest])) {
            verdicts->largest = i;
        }
    }
}

enum verdict verdicts_judge_slot(struct verdicts *verdicts, uint32_t slot)
{
    uint8_t least = COMPARABLE_ALL;

    if (is_identical(verdicts, slot)) {
        uint8_t what = slot_entry(verdicts, 0, slot)[0];
        return what == COMPARABLE_ALL          ? VERDICT_SAME
               : what == COMPARABLE_PERSISTENT ? VERDICT_PERSISTENT_SAME
                                               : VERDICT_UNKNOWN;
    }
    for (unsigned i = 0; i < verdicts->count; i++) {
        least = MAX(least, slot_entry(verdicts, i, slot)[0]);
    }
    if (least >= COMPARABLE_NONE) {
        return VERDICT_UNKNOWN;
    }
    bool persistent_only = least == COMPARABLE_PERSISTENT;
    uint32_t differing_mask = differing_from(verdicts, verdicts->largest, slot, persistent_only);
    for (unsigned i = 0; i < verdicts->count; i++) {
        uint32_t others = differing_from(verdicts, i, slot, persistent_only);
        if ((unsigned)__builtin_popcount(others) * 2 < verdicts->count) {
            verdicts->outvoted |= others;
        }
    }
    ASSERT((differing_mask >> verdicts->largest & 1) == 0);
    verdicts->differing_mask |= differing_mask;
    return differing_mask != 0 ? VERDICT_DIFFERS
           : persistent_only   ? VERDICT_PERSISTENT_SAME
                               : VERDICT_SAME;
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
        if ((verdicts->differing_mask >> i & 1) != 0 &&
            be64_at(verdicts->checksums[i]) <= be64_at(verdicts->checksums[first])) {
            first = i;
        }
    }
    return first;
}
