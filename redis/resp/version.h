/* redis/resp/version.h - the version of Redis that a node reports.
 *
 * Clients enable features by this version, and any node may coordinate their commands. The version
 * therefore follows the feature level of the cluster, and not the program of one node. Pure. */
#pragma once

#include "config/options.h"

struct redis_version {
    uint32_t number; /* One byte for each part, such as 0x080400. */
    char text[sizeof("255.255.255")];
};

/* Return the option redis-version, or if that is "auto", the version that belongs to the adopted
 * `feature_level`. */
uint32_t redis_version_number(const struct options *options, uint8_t feature_level);
/* Return redis_version_number together with its text. */
struct redis_version redis_version_reported(const struct options *options, uint8_t feature_level);
