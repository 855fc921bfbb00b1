/* redis/acl/categories.h - the ACL categories of the commands of Redis 7.0. */
#pragma once

#include "redis/acl/selector.h"

/* A bitmap of categories for each entry of REDIS_COMMANDS. */
extern const uint32_t ACL_REDIS_CATEGORIES[];
