/* redis/types/generic/serialize.h - converts between collections and RDB objects.
 *
 * This module connects the codec (redis/rdb/object.h) to the data types. All memory comes from
 * data_arena. Pure. */
#pragma once

#include "redis/rdb/object.h"
#include "redis/types/collection.h"

/* Append the type byte and the body of a collection to `out`, and return the dialect of the result.
 * The elements of a small collection keep the order in which clients see them. A hash with field
 * TTLs has Valkey's encoding. */
enum rdb_dialect serialize_collection(struct data_call *call, struct collection *collection,
                                      struct buf *out);
/* Append about `size_max` bytes of the body, from element `*rank` on, and advance `*rank`. Return
 * true if another part follows. The caller may open the collection again for each part, which
 * bounds the memory. The consumer groups of a stream are all in its last part. Only a hash with
 * field TTLs is written in `dialect`; if it takes several parts, the time of the call must be 0. */
bool serialize_part(struct data_call *call, struct collection *collection, enum rdb_dialect dialect,
                    uint64_t *rank, size_t size_max, struct buf *out);
/* Decode the body of an object into `collection`, which must be empty and have the type of
 * `type_byte`. The results are those of rdb_object_read. After RDB_OK the collection has been
 * saved, without a keyspace event other than "new"; otherwise nothing has been written. */
MUST_CHECK enum rdb_result serialize_restore(struct data_call *call, struct collection *collection,
                                             uint8_t type_byte, struct rdb_input *input);
