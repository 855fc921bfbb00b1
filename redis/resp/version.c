#include "redis/resp/version.h"

#include "ring/feature_level.h"

#include <stdio.h>

uint32_t redis_version_number(const struct options *options, uint8_t feature_level)
{
    if (options->redis_version != 0) {
        return options->redis_version;
    }
    return feature_level >= FEATURE_LEVEL_2_2 ? 0x080400 : 0x070400;
}

struct redis_version redis_version_reported(const struct options *options, uint8_t feature_level)
{
    struct redis_version version = {.number = redis_version_number(options, feature_level)};

    snprintf(version.text, sizeof(version.text), "%u.%u.%u", version.number >> 16 & 0xff,
             version.number >> 8 & 0xff, version.number & 0xff);
    return version;
}
