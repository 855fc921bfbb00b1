/* quorum/record/bulk.h - a batch: the keys and values of one bulk write.
 *
 *     batch   entry...
 *     entry   database u8 | type u8 | expiry varint | key length varint | key
 *             | value length varint | value
 *
 * Between members, the type is an enum value_type, and the value is a string or the head of a
 * collection without pages. In RF.BULKWRITE, the type is the type byte of an RDB object, and the
 * value is a string or the body of that object. Pure. */
#pragma once

#include "base/arena.h"
#include "base/bytes.h"

/* The limits of a batch, with which its message fits into the smallest frame. */
enum { BULK_ENTRIES_MAX = 1024, BULK_SIZE_MAX = 512 * 1024, BULK_REPLACED_MAX = 4096 };

struct bulk_entry {
    uint8_t database, type;
    int64_t expiry_ms; /* Unix ms; 0: never. */
    struct bytes name; /* The key as clients know it. */
    struct bytes value;
};

/* A decoded batch of a member. */
struct bulk {
    struct bulk_entry *entries;
    struct bytes *keys; /* The stored key of each entry, in ascending order. */
    uint32_t count;
};

/* Append an entry, whose expiry time must not be negative. */
void bulk_entry_put(struct buf *out, const struct bulk_entry *entry);
/* Read an entry, which then points into the input. Return false if the input has ended, or if the
 * entry is malformed or has an invalid database or too long a key; `in->failed` is then set. */
MUST_CHECK bool bulk_entry_get(struct reader *in, struct bulk_entry *entry);
/* Decode a batch of a member into arrays from `arena`, which point into `batch`. Return false if it
 * is malformed or empty, exceeds a limit, has an unknown type, or is not in ascending order. */
MUST_CHECK bool bulk_decode(struct bytes batch, struct arena *arena, struct bulk *out);
