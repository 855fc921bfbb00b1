/* redis/types/generic/type_table.h - finds the row of a data type. Pure. */
#pragma once

#include "redis/types/data_type.h"

/* Return the row of `type`, which must be below VALUE_TYPES_COUNT. */
const struct data_type *data_type_of(enum value_type type);
