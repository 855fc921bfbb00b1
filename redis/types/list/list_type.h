/* redis/types/list/list_type.h - the row of lists (redis/types/data_type.h). Pure. */
#pragma once

#include "redis/types/data_type.h"

extern const struct data_type LIST_TYPE;
