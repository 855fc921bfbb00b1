/* quorum/record/elements.h - a convergent collection as commands see it: a list of elements, and
 * the edits that a command makes to it.
 *
 *     elements   mark u8 = 0x80 | for each element: length varint | name | length varint | value
 *
 * No head (page.h) begins with the mark. The elements are in the order of their first insertion.
 * The value of a set's member is empty, and that of a sorted set's member is its score: the bits of
 * a double, as a big-endian u64. convergent.h has the stored form. Pure. */
#pragma once

#include "base/bytes.h"

enum { ELEMENTS_MARK = 0x80, ELEMENTS_SCORE_SIZE = 8 };

struct elements_item {
    struct bytes name, value;
};

/* Return true if a value of this enum value_type is a list of elements, and no string or head. */
bool value_is_elements(uint8_t type, struct bytes value);
/* Return a reader at the first element of such a value. */
struct reader elements_reader(struct bytes value);
/* Read the next element, which points into the input. Return false at the end, and for malformed
 * input, which also sets `in->failed`. A list from a peer may repeat a name. */
bool elements_next(struct reader *in, struct elements_item *out);
/* Return the score in the value of a sorted set's member: NaN if the value has another size. */
double elements_score(struct bytes value);
/* Write the value for a score. */
void elements_set_score(uint8_t out[ELEMENTS_SCORE_SIZE], double score);

/* -- OP_EDIT. The coordinator passes what its query has found to quorum_io.edit. */

struct edit_input {
    struct bytes key;     /* Encoded by key_encode. */
    struct bytes program; /* The operation's `value`. It may come from a peer. */
    int64_t now_ms;       /* Unix ms. */
    bool found;           /* The key exists. Otherwise the remaining fields are zero. */
    uint8_t type;         /* enum value_type. */
    struct bytes value;   /* A string or a list of elements. A faulty peer can also cause a head. */
    int64_t expiry_ms;    /* Unix ms; 0: never. */
    uint64_t stored_size; /* Of the largest version, in bytes. Unlike `value`, it has all sums. */
};

enum edit_kind {
    EDIT_PUT,       /* Add or overwrite the element, even if it has this value already. */
    EDIT_REMOVE,    /* `value` is ignored. */
    EDIT_INCREMENT, /* `value` is the result. The difference adds to concurrent increments. */
};

struct edit_change {
    enum edit_kind kind;
    struct elements_item element;
};

/* What a command does. Nothing is written unless it has changes, `replaces` or `sets_expiry`. */
struct edit {
    uint8_t type;                      /* VALUE_SET, VALUE_ZSET or VALUE_HASH. */
    const struct edit_change *changes; /* Applied in order. */
    uint32_t changes_count;
    bool replaces;       /* Delete the key first, as DEL does, whatever its type. */
    bool sets_expiry;    /* Otherwise the key keeps its TTL. */
    int64_t expiry_ms;   /* Unix ms; 0: never. */
    struct bytes output; /* Returned as the `value` of the result. */
};
