/* redis/types/set/set_type.h - the row of sets (redis/types/data_type.h). Pure. */
#pragma once

#include "redis/types/data_type.h"

extern const struct data_type SET_TYPE;
