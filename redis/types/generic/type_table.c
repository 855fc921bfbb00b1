/* redis/types/generic/type_table.c - finds the row of a data type. */
#include "redis/types/generic/type_table.h"

#include "redis/types/hash/hash_type.h"
#include "redis/types/list/list_type.h"
#include "redis/types/set/set_type.h"
#include "redis/types/stream/stream_type.h"
#include "redis/types/string/string_type.h"
#include "redis/types/zset/zset_type.h"

const struct data_type *data_type_of(enum value_type type)
{
    const struct data_type *row = NULL;

    switch (type) { /* It has no default, so that a type without a row does not compile. */
    case VALUE_STRING:
    case VALUE_PAGED_STRING:
        row = &STRING_TYPE;
        break;
    case VALUE_LIST:
        row = &LIST_TYPE;
        break;
    case VALUE_SET:
        row = &SET_TYPE;
        break;
    case VALUE_ZSET:
        row = &ZSET_TYPE;
        break;
    case VALUE_HASH:
        row = &HASH_TYPE;
        break;
    case VALUE_STREAM:
        row = &STREAM_TYPE;
        break;
    case VALUE_TYPES_COUNT:
        break;
    }
    ASSERT(row != NULL);
    return row;
}
