#include "ring/membership/generation.h"

bool generation_next(struct configuration *next, const struct generation_facts *facts)
{
    ASSERT(next->closed <= next->generation);
    ASSERT(next->generation <= CONFIGURATION_GENERATION_MAX);
    if (next->generation > next->closed) {
        if (!facts->all_promised) {
            return facts->promises_stuck;
        }
        next->closed = next->generation;
        next->closed_number = next->number;
    } else if (facts->long_vectors && next->generation < CONFIGURATION_GENERATION_MAX) {
        next->generation++;
    } else {
        return false;
    }
    for (uint32_t p = 0; p < next->partitions_count; p++) {
        next->partitions[p].epoch = next->number;
    }
    return true;
}
