/* redis/types/zset/zset_type.h - the row of sorted sets (redis/types/data_type.h). Pure. */
#pragma once

#include "redis/types/data_type.h"

extern const struct data_type ZSET_TYPE;
