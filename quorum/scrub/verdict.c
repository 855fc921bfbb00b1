#include "quorum/scrub/verdict.h"

#include <string.h>

static const uint8_t *told_of(const struct damage *damage, unsigned owner, uint32_t slot)
{
    return damage->told[owner] + DAMAGE_KEYS_SIZE + (size_t)slot * DAMAGE_SLOT_SIZE;
}

/* Bit i: owner i holds something else of the slot than `owner`, or else of what lasts. */
static uint32_t others_than(const struct damage *damage, unsigned owner, uint32_t slot,
                            bool lasting)
{
    size_t at = lasting ? 9 : 1;
    uint64_t sum = be64_at(told_of(damage, owner, slot) + at);
    uint32_t others = 0;

    for (unsigned i = 0; i < damage->count; i++) {
        others |= (uint32_t)(be64_at(told_of(damage, i, slot) + at) != sum) << i;
    }
    return others;
}

/* All owners tell the same of the slot, as they nearly always do. */
static bool is_alike(const struct damage *damage, uint32_t slot)
{
    const uint8_t *first = told_of(damage, 0, slot);

    for (unsigned i = 1; i < damage->count; i++) {
        if (memcmp(first, told_of(damage, i, slot), DAMAGE_SLOT_SIZE) != 0) {
            return false;
        }
    }
    return true;
}

void damage_init(struct damage *damage, uint8_t *const *told, unsigned count)
{
    *damage = (struct damage){.told = told, .count = count};
    for (unsigned i = 1; i < count; i++) {
        if (be64_at(told[i]) > be64_at(told[damage->fullest])) {
            damage->fullest = i;
        }
    }
}

enum verdict damage_look(struct damage *damage, uint32_t slot)
{
    uint8_t least = DAMAGE_ALL;

    if (is_alike(damage, slot)) {
        uint8_t what = told_of(damage, 0, slot)[0];
        return what == DAMAGE_ALL       ? VERDICT_SAME
               : what == DAMAGE_LASTING ? VERDICT_LASTING
                                        : VERDICT_UNKNOWN;
    }
    for (unsigned i = 0; i < damage->count; i++) {
        least = MAX(least, told_of(damage, i, slot)[0]);
    }
    if (least >= DAMAGE_NONE) {
        return VERDICT_UNKNOWN;
    }
    bool lasting = least == DAMAGE_LASTING;
    uint32_t apart = others_than(damage, damage->fullest, slot, lasting);
    for (unsigned i = 0; i < damage->count; i++) {
        uint32_t others = others_than(damage, i, slot, lasting);
        if ((unsigned)__builtin_popcount(others) * 2 < damage->count) {
            damage->odd |= others;
        }
    }
    damage->apart |= apart;
    return apart != 0 ? VERDICT_DIFFERS : lasting ? VERDICT_LASTING : VERDICT_SAME;
}

bool damage_is_torn(const struct damage *damage)
{
    /* The odd ones are healed first: then more than half may agree on the rest. */
    return damage->odd == 0 && damage->apart != 0 && damage->count > 2;
}

bool damage_has(const struct damage *damage, unsigned owner)
{
    return ((damage_is_torn(damage) ? damage->apart : damage->odd) >> owner & 1) != 0;
}

unsigned damage_first(const struct damage *damage)
{
    unsigned first = damage->fullest;

    for (unsigned i = 0; i < damage->count; i++) {
        if ((damage->apart >> i & 1) != 0 &&
            be64_at(damage->told[i]) <= be64_at(damage->told[first])) {
            first = i;
        }
    }
    return first;
}
