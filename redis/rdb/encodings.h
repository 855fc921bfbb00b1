/* redis/rdb/encodings.h - the type bytes of the RDB objects that the decoder reads.
 *
 * The columns are the name of the byte, its number, the data type, and the layout of the body
 * (redis/rdb/object.c). A data type can therefore write only a type byte that can be read back. */
#pragma once

/* clang-format off */
#define RDB_ENCODINGS(X)                                                                           \
    X(RDB_TYPE_STRING, 0, VALUE_STRING, LAYOUT_STRING)                                             \
    X(RDB_TYPE_LIST, 1, VALUE_LIST, LAYOUT_PLAIN)                                                  \
    X(RDB_TYPE_SET, 2, VALUE_SET, LAYOUT_PLAIN)                                                    \
    X(RDB_TYPE_ZSET_TEXT, 3, VALUE_ZSET, LAYOUT_PLAIN)                                             \
    X(RDB_TYPE_HASH, 4, VALUE_HASH, LAYOUT_PLAIN)                                                  \
    X(RDB_TYPE_ZSET_BINARY, 5, VALUE_ZSET, LAYOUT_PLAIN)                                           \
    X(RDB_TYPE_HASH_ZIPMAP, 9, VALUE_HASH, LAYOUT_PACKED, .packing = RDB_ZIPMAP)                   \
    X(RDB_TYPE_LIST_ZIPLIST, 10, VALUE_LIST, LAYOUT_PACKED, .packing = RDB_ZIPLIST)                \
    X(RDB_TYPE_SET_INTSET, 11, VALUE_SET, LAYOUT_PACKED, .packing = RDB_INTSET)                    \
    X(RDB_TYPE_ZSET_ZIPLIST, 12, VALUE_ZSET, LAYOUT_PACKED, .packing = RDB_ZIPLIST)                \
    X(RDB_TYPE_HASH_ZIPLIST, 13, VALUE_HASH, LAYOUT_PACKED, .packing = RDB_ZIPLIST)                \
    X(RDB_TYPE_QUICKLIST_1, 14, VALUE_LIST, LAYOUT_QUICKLIST, .packing = RDB_ZIPLIST)              \
    X(RDB_TYPE_STREAM_1, 15, VALUE_STREAM, LAYOUT_STREAM, .stream_format = 1)                      \
    X(RDB_TYPE_HASH_LISTPACK, 16, VALUE_HASH, LAYOUT_PACKED, .packing = RDB_LISTPACK)              \
    X(RDB_TYPE_ZSET_LISTPACK, 17, VALUE_ZSET, LAYOUT_PACKED, .packing = RDB_LISTPACK)              \
    X(RDB_TYPE_QUICKLIST_2, 18, VALUE_LIST, LAYOUT_QUICKLIST, .packing = RDB_LISTPACK)             \
    X(RDB_TYPE_STREAM_2, 19, VALUE_STREAM, LAYOUT_STREAM, .stream_format = 2)                      \
    X(RDB_TYPE_SET_LISTPACK, 20, VALUE_SET, LAYOUT_PACKED, .packing = RDB_LISTPACK)                \
    X(RDB_TYPE_STREAM_3, 21, VALUE_STREAM, LAYOUT_STREAM, .stream_format = 3)                      \
    X(RDB_TYPE_VALKEY_HASH_TTLS, 22, VALUE_HASH, LAYOUT_PLAIN)                                     \
    /* The following types are those of Redis. */                                                  \
    X(RDB_TYPE_HASH_TTLS, 24, VALUE_HASH, LAYOUT_PLAIN)                                            \
    X(RDB_TYPE_HASH_LISTPACK_TTLS, 25, VALUE_HASH, LAYOUT_PACKED, .packing = RDB_LISTPACK)         \
    X(RDB_TYPE_STREAM_4, 26, VALUE_STREAM, LAYOUT_STREAM, .stream_format = 4)                      \
    X(RDB_TYPE_STREAM_5, 27, VALUE_STREAM, LAYOUT_STREAM, .stream_format = 5)                      \
    X(RDB_TYPE_TEMPLATE_LISTPACK, 29, VALUE_HASH, LAYOUT_TEMPLATE)                                 \
    X(RDB_TYPE_TEMPLATE_STRINGS, 31, VALUE_HASH, LAYOUT_TEMPLATE)
/* clang-format on */

enum rdb_type {
#define ENCODING(name, byte, ...) name = byte,
    RDB_ENCODINGS(ENCODING)
#undef ENCODING
};
