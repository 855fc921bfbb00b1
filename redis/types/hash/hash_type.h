/* redis/types/hash/hash_type.h - the row of hashes (redis/types/data_type.h). Pure. */
#pragma once

#include "redis/types/data_type.h"

extern const struct data_type HASH_TYPE;
