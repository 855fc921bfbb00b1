/* redis/types/stream/stream_type.h - the row of streams (redis/types/data_type.h). Pure. */
#pragma once

#include "redis/types/data_type.h"

extern const struct data_type STREAM_TYPE;
