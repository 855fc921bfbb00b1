/* quorum/record/value_type.h - the data type of a stored value. */
#pragma once

/* The numbers are on disk and on the wire. The payload of every type but VALUE_STRING is the head
 * of a collection (quorum/record/page.h). */
enum value_type {
    VALUE_STRING = 0,
    VALUE_LIST = 1,
    VALUE_SET = 2,
    VALUE_ZSET = 3,
    VALUE_HASH = 4,
    VALUE_STREAM = 5,
    VALUE_TYPES_COUNT,
};

/* Return the name that TYPE gives a type, such as "zset". */
const char *value_type_name(enum value_type type);
