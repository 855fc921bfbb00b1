/* redis/types/string/string_type.h - the row of strings (redis/types/data_type.h). Pure. */
#pragma once

#include "redis/types/data_type.h"

extern const struct data_type STRING_TYPE;

/* Return the encoding that Redis would use for a string: "int", "embstr" or "raw". */
const char *string_type_encoding(struct bytes value);
