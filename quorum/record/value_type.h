/* quorum/record/value_type.h - the data type of a stored value. */
#pragma once

/* The numbers are on disk and on the wire. The payload of every type but VALUE_STRING is the head
 * of a collection (quorum/record/page.h). Each type has a row (redis/types/data_type.h). */
enum value_type {
    VALUE_STRING = 0,
    VALUE_LIST = 1,
    VALUE_SET = 2,
    VALUE_ZSET = 3,
    VALUE_HASH = 4,
    VALUE_STREAM = 5,
    VALUE_PAGED_STRING = 6, /* See redis/types/string_value.h. */
    VALUE_TYPES_COUNT,
};

static_assert(VALUE_TYPES_COUNT <= 32, "a scan has one bit of a uint32_t for each type");

/* Return true for the two types that clients see as a string. */
static inline bool value_type_is_string(enum value_type type)
{
    return type == VALUE_STRING || type == VALUE_PAGED_STRING;
}
