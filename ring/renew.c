#include "ring/renew.h"

#include "base/mutant.h"

bool renew_next(struct configuration *next, const struct renew_facts *facts)
{
    ASSERT(next->closed <= next->generation);
    ASSERT(next->generation <= CONFIGURATION_GENERATION_MAX);
    if (next->generation > next->closed) {
        if (!facts->all_promised) {
            return facts->too_late;
        }
        next->closed = next->generation;
        next->closed_number = next->number;
    } else if (facts->long_clocks && next->generation < CONFIGURATION_GENERATION_MAX) {
        next->generation++;
    } else {
        return false;
    }
    for (uint32_t p = 0; p < next->partitions_count; p++) {
        next->partitions[p].epoch = next->number;
    }
    return true;
}
