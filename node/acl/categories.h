/* node/acl/categories.h - declarations of categories.c. */
#pragma once

#include "node/acl/selector.h"

/* Of REDIS_COMMANDS, in their order: a bit for each category (node/acl/categories.c). */
extern const uint32_t ACL_REDIS_CATEGORIES[];
