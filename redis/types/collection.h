/* redis/types/collection.h - the ordered elements under one key, on which all data types are built.
 *
 * A collection is a sequence of elements, each a key and a value of bytes. Elements are addressed
 * by rank, from 0, and by key, in the order of bytes_compare. A list uses empty keys and only
 * ranks. Each operation on one element reads and writes O(log n) bytes (redis/types/tree/tree.h).
 *
 * The functions wait for the pages that they need, and do not return if the transaction fails
 * (data.h). They therefore report no errors. A collection, and all bytes that it returns, stay
 * valid until the command ends, even if the element is changed or removed. Arguments are copied.
 * Changes take effect with collection_save, so a command that fails halfway just does not save.
 *
 * A command that may read much more than it returns or changes calls collection_release_pages as it
 * goes, and then works on a collection of any size. For example, LREM does so before each element.
 * Pure. */
#pragma once

#include "quorum/record/page.h"
#include "redis/types/data.h"
#include "redis/types/tree/tree.h"

struct collection;

/* The elements of a range of ranks. The collection must not change while an iterator is in use. */
struct collection_iterator {
    struct collection *collection;
    uint64_t rank;       /* Of the next element. */
    uint64_t done, left; /* The numbers of elements before and after that position. */
    bool backward;
};

/* ---- Keys ---- */

/* Open key `name` of the current database. A missing key gives an empty collection. If the key has
 * another type, reply with WRONGTYPE and return NULL. `access` is 0 or DATA_LOOKUP. A command that
 * opens one key twice in a row gets the same collection, as LMOVE needs. */
struct collection *collection_open(struct data_call *call, struct bytes name, enum value_type type,
                                   unsigned access);
/* Open a key that data_get has found and that is no VALUE_STRING. */
struct collection *collection_open_found(struct data_call *call, const struct data_key *key);
/* Return a new, empty collection without a TTL that will replace whatever `name` holds. Until
 * collection_save, the command can still read the old collection of that key. A save with an event
 * also calls data_notify_replaced. */
struct collection *collection_create(struct data_call *call, struct bytes name,
                                     enum value_type type);
/* Do the same as collection_create for a key from data_get or data_get_for_overwrite. */
struct collection *collection_create_for(struct data_call *call, const struct data_key *key,
                                         enum value_type type);
/* Write the collection, and publish `event` unless it is NULL. A collection without elements and
 * without a header deletes its key; "del" is then published if the key existed, and `event` is
 * omitted for a collection from collection_create. The collection stays open. */
void collection_save(struct collection *collection, enum notify_class class, const char *event);
/* Return the key, as of the opening or the last collection_save. `found` tells if it exists. */
const struct data_key *collection_key(const struct collection *collection);
/* Set the expiry time that collection_save stores, in Unix ms; 0: never. */
void collection_set_expiry(struct collection *collection, int64_t expiry_ms);

/* ---- The collection as a whole ---- */

/* Return the number of elements. */
uint64_t collection_count(const struct collection *collection);
/* Return the bytes of the keys and values of all elements. */
uint64_t collection_size(const struct collection *collection);
/* Return the header: a few bytes that the data type keeps in the head. It is empty by default. */
struct bytes collection_header(const struct collection *collection);
/* Replace the header. */
void collection_set_header(struct collection *collection, struct bytes header);
/* Return the field TTLs that collection_save stores in the head of a hash. member.h changes them.
 */
struct field_ttls *collection_ttls(struct collection *collection);
/* End the transaction with an error, because an element or the header cannot be decoded. */
NORETURN void collection_fail_corrupt(struct collection *collection);

/* ---- Elements by key ---- */

/* Return true if an element has `key`, and then set `*value` unless `value` is NULL. */
bool collection_get(struct collection *collection, struct bytes key, struct bytes *value);
/* Call tree_lend. */
void collection_lend(struct collection *collection, struct bytes bytes);
/* Insert or replace an element. Return true if it is new. */
bool collection_put(struct collection *collection, struct bytes key, struct bytes value);
/* Remove an element. Return true if it existed. */
bool collection_remove(struct collection *collection, struct bytes key);
/* Return the number of elements whose key is less than `key`. */
uint64_t collection_rank(struct collection *collection, struct bytes key);

/* ---- Elements by rank. Each rank and range must be within the collection. ---- */

/* Return an element. */
struct element collection_at(struct collection *collection, uint64_t rank);
/* Return an element, of which a large key or value has only its first 64 KB. The caller will ask
 * for the next `ahead` elements too. */
struct element_start collection_start_at(struct collection *collection, uint64_t rank,
                                         uint32_t ahead);
/* Insert an element with an empty key before `rank`, which may equal the number of elements. */
void collection_insert_at(struct collection *collection, uint64_t rank, struct bytes value);
/* Replace the value of an element. */
void collection_set_at(struct collection *collection, uint64_t rank, struct bytes value);
/* Remove `count` elements from rank `first` on. Small leaves inside the range are not read. */
void collection_remove_range(struct collection *collection, uint64_t first, uint64_t count);
/* Iterate over the `count` elements from rank `first` on, from the last one if `backward` is set.
 * Pages are read ahead as the iteration proceeds, so it is cheap to stop early. */
struct collection_iterator collection_iterate(struct collection *collection, uint64_t first,
                                              uint64_t count, bool backward);
/* Set `*element` to the next element. Return false at the end. */
bool collection_next(struct collection_iterator *iterator, struct element *element);

/* ---- Long searches ---- */

/* Let the transaction free the pages that the command has read and has not changed. All bytes that
 * its collections have returned become invalid, and so does data_temporary_arena. Collections,
 * their headers and iterators stay valid. This costs next to nothing unless the view is large. */
void collection_release_pages(struct data_call *call);
/* Return `bytes`, or a copy of them, so that they stay valid after collection_release_pages. */
struct bytes collection_keep(struct data_call *call, struct bytes bytes);

/* ---- For RENAME, MOVE and COPY. `from` may be a string, and `to` has the same value. ---- */

/* Write `to` in constant time. The caller deletes `from`. */
void collection_put_moved(struct data_call *call, const struct data_key *to);
/* Write `to` with its own copy of all pages. */
void collection_put_copied(struct data_call *call, const struct data_key *from,
                           const struct data_key *to);
