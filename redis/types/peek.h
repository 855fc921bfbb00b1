/* redis/types/peek.h - RF.PEEK, which reads one page of a value at a cost that no value can raise.
 *
 * HSCAN, LRANGE and the like return whole elements, and one element can have 512 MB. RF.PEEK
 * shortens long texts, and does not read the rest of them. Each type lists its elements with
 * `peek` of its row (data_type.h) and the functions below. Pure. */
#pragma once

#include "redis/types/collection.h"

enum {
    PEEK_ELEMENTS_MAX = 100,
    PEEK_BYTES = 64 * 1024, /* Of a string. In a collection, each text has PEEK_BYTES / count. */
};

/* The command while it runs. */
struct peek {
    struct data_call *call;
    uint64_t first, count; /* The requested elements, or bytes of a string. */
    size_t text_size_max;
    uint64_t length; /* Of the whole value. The type sets it. */

    struct collection *collection;
    uint64_t rank, rank_end; /* What is left for peek_next. */
    size_t replied_count;
};

/* RF.PEEK type key first count: reply with the length of the value and an array of elements, or
 * with null for a missing key. The variant is the enum value_type. Errors: a number that is out of
 * range, and WRONGTYPE. */
void apply_rf_peek(struct data_call *call);

/* Choose the requested part of the `count` elements from rank `first` on, which must exist. */
void peek_select(struct peek *peek, struct collection *collection, uint64_t first, uint64_t count);
/* Set `*element` to the next chosen element. Return false at the end. */
bool peek_next(struct peek *peek, struct element_start *element);
/* Begin an element of the reply. The caller appends `count` items. */
void peek_begin_element(struct peek *peek, size_t count);
/* Append a text that begins with `start` and has `omitted` more bytes. A text that is too long
 * becomes an array of its beginning and its size. */
void peek_put_text(struct peek *peek, struct bytes start, uint64_t omitted);
