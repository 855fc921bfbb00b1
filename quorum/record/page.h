/* quorum/record/page.h - the records of a collection, as far as replication must know them.
 *
 * The key of a collection holds its head. A small collection is only its head. A large one also has
 * pages, which are ordinary records of an internal database and are written by the transaction that
 * writes the head. The pages carry the collection's id, which is never used again.
 *
 *     head         flags u8 | if flags & 1: id | if flags & 2: field TTLs | header | root
 *     header       size varint | bytes
 *     root         see redis/types/tree/tree.h
 *     field TTLs   count varint | first i64 | end i64
 *     id           slot u16 | 14 random bytes
 *     page key     slot u16 | KEY_DATABASE_PAGES | hash u32 | 16 | id | KEY_TAG_PAGE | number u64
 *     descriptor   database u8 | the name of the key that holds the head
 *
 * The descriptor is page 0. DEL, SET, expiry and FLUSHALL end a collection by replacing only its
 * head. The pages are garbage once the key that the descriptor names has no head with their id.
 * Pure. */
#pragma once

#include "base/arena.h"
#include "base/bytes.h"

/* A longer key or value of an element has pages of its own, and its node has only a prefix. */
enum { PAGE_INLINE_MAX = 96 * 1024, PAGE_OVERFLOW_PREFIX_SIZE = 64 };
enum { COLLECTION_ID_SIZE = 16, PAGE_DESCRIPTOR = 0, FIELD_TTLS_SIZE_MAX = 26 };

struct collection_id {
    uint8_t bytes[COLLECTION_ID_SIZE];
};

/* What the head of a hash says about the TTLs of its fields. Times are in Unix ms. All is 0 if no
 * field has a TTL. The fields that have expired count until they are removed. */
struct field_ttls {
    uint64_t count;   /* The fields that have a TTL. */
    int64_t first_ms; /* The earliest expiry time. */
    int64_t end_ms;   /* The latest expiry time if all fields have one, and otherwise 0. */
};

/* Return the id of a collection whose pages are in `slot`. Both numbers must be random. */
struct collection_id collection_id_make(uint16_t slot, uint64_t random_a, uint64_t random_b);
/* Return the key of a page, allocated from `arena`. */
struct bytes page_key(struct arena *arena, const struct collection_id *id, uint64_t number);
/* Return true if `key` is the key of a page, and set `*id` and `*number`. */
bool page_key_parse(struct bytes key, struct collection_id *id, uint64_t *number);
/* Append the start of a head. `id` is NULL for a collection without pages. */
void page_head_begin(struct buf *out, const struct collection_id *id);
/* Append the field TTLs, if there are any, to `out`, which has only what page_head_begin wrote. */
void page_head_put_ttls(struct buf *out, const struct field_ttls *ttls);
/* Read the start of a head. Return true and set `*id` if the collection has pages. Malformed input
 * sets `in->failed` and gives false. */
bool page_head_read(struct reader *in, struct collection_id *id);
/* Return the field TTLs of a value of any enum value_type. A malformed head has none. */
struct field_ttls page_head_ttls(uint8_t type, struct bytes value);
/* Return true if a value is a hash whose fields have all expired by `now_ms`. Clients do not see
 * such a key, although its record stays live until active expiry deletes it. */
bool page_head_has_ended(uint8_t type, struct bytes value, int64_t now_ms);
/* Return the logical size of the elements that a value of any enum value_type has in pages: their
 * bytes, and a few more for each. The result is 0 without pages, and for a malformed head. */
uint64_t page_head_paged_size(uint8_t type, struct bytes value);
/* Return the value of a descriptor, allocated from `arena`. */
struct bytes page_descriptor_encode(struct arena *arena, uint8_t database, struct bytes name);
/* Decode a descriptor, with `*name` pointing into it. Return false if it is malformed. */
MUST_CHECK bool page_descriptor_decode(struct bytes value, uint8_t *database, struct bytes *name);
