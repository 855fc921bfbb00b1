/* redis/rdb/packed.h - Redis's compact sequences, each stored in one RDB string.
 *
 *     listpack   size u32 | count u16 | (encoding and data | own length, backward)... | 0xff
 *     ziplist    size u32 | offset of the last item u32 | count u16
 *                | (length of the previous item | encoding and data)... | 0xff
 *     intset     width u32 | count u32 | ascending integers of that width
 *     zipmap     count u8 | (length | field | length | padding u8 | value | padding)... | 0xff
 *
 * The headers are little-endian. The listpack is from Sanfilippo, "Listpack specification" (2017),
 * and scalar.h names the sources of the others. The decoder verifies every redundant field.
 * Pure; nothing is allocated. */
#pragma once

#include "redis/rdb/scalar.h"

enum rdb_packing { RDB_LISTPACK, RDB_ZIPLIST, RDB_INTSET, RDB_ZIPMAP };

/* An item: a string that points into the sequence, or an integer. */
struct rdb_item {
    bool is_integer;
    int64_t integer;
    struct bytes string;
    char digits[RDB_INTEGER_TEXT_SIZE]; /* The memory for rdb_item_text. */
};

/* An iterator over a sequence. `reader.failed` is set if the sequence is malformed. */
struct rdb_packed {
    enum rdb_packing packing;
    struct reader reader;    /* The items that are left, without the terminator. */
    uint64_t count;          /* The number of items in the header; UINT64_MAX if it is unknown. */
    uint64_t index;          /* The number of items that were read. */
    size_t previous_size;    /* Ziplist: the bytes of the previous item. */
    size_t last_size;        /* Ziplist: the bytes of the last item, according to the header. */
    unsigned width;          /* Intset: the bytes of one integer. */
    int64_t previous_number; /* Intset: the previous integer. */
};

/* Return an iterator over `bytes`, which are borrowed. */
struct rdb_packed rdb_packed_open(enum rdb_packing packing, struct bytes bytes);
/* Read the next item. Return false at the end, or if the sequence is malformed. */
MUST_CHECK bool rdb_packed_next(struct rdb_packed *packed, struct rdb_item *item);
/* Read an item that must exist. If it does not, the sequence is malformed and the item is empty. */
void rdb_packed_take(struct rdb_packed *packed, struct rdb_item *item);
/* Read an item that must exist and be an integer. Otherwise the sequence is malformed. */
int64_t rdb_packed_take_integer(struct rdb_packed *packed);
/* Return an item as a string. The digits of an integer are kept in the item. */
struct bytes rdb_item_text(struct rdb_item *item);

/* A listpack that is being appended to a buffer. */
struct rdb_listpack {
    struct buf *out;
    size_t start;
    uint64_t count;
};

/* Begin a listpack at the end of `out`. */
struct rdb_listpack rdb_listpack_begin(struct buf *out);
/* Append an integer. */
void rdb_listpack_put_integer(struct rdb_listpack *listpack, int64_t number);
/* Append a string, as an integer if it is the decimal form of one. */
void rdb_listpack_put(struct rdb_listpack *listpack, struct bytes value);
/* Finish the listpack, and make it an RDB string. It must have less than 4 GB. */
void rdb_listpack_end(struct rdb_listpack *listpack);
