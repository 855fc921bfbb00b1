/* quorum/record/value_type.c - the data type of a stored value. */
#include "quorum/record/value_type.h"

#include "base/base.h"

const char *value_type_name(enum value_type type)
{
    static const char *const NAMES[VALUE_TYPES_COUNT] = {
        [VALUE_STRING] = "string",       [VALUE_LIST] = "list", [VALUE_SET] = "set",
        [VALUE_ZSET] = "zset",           [VALUE_HASH] = "hash", [VALUE_STREAM] = "stream",
        [VALUE_PAGED_STRING] = "string",
    };

    ASSERT(type < VALUE_TYPES_COUNT);
    return NAMES[type];
}
