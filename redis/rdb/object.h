/* redis/rdb/object.h - the value of one key in the RDB format.
 *
 * An object is a type byte, which also selects the encoding, and a body. In a DUMP payload the body
 * follows at once, and in an RDB file the key lies between them.
 *
 * The decoder reads all encodings of Redis 2.6 to 7.2, and of Valkey 7 and 8. It passes one element
 * at a time to a sink, and keeps at most one compact sequence (packed.h) in memory. The encoder
 * writes the plain encodings, a count and the elements, which all those versions read. Neither
 * knows how Ringfort stores values. Pure. */
#pragma once

#include "quorum/record/value_type.h"
#include "redis/rdb/stream.h"

/* A string, or an element of a list, set, sorted set or hash. */
struct rdb_element {
    struct bytes name;  /* The string, list element, member or field. */
    struct bytes value; /* Only in a hash. */
    double score;       /* Only in a sorted set. It is never NaN. */
};

/* Receives an object. After an error, it has received a part, which the caller must discard. */
struct rdb_sink {
    /* Take an element, which is valid during the call. Return false if a set, sorted set or hash
     * already has that name. */
    bool (*element)(void *context, const struct rdb_element *element);
    struct rdb_stream_sink stream;
};

/* Set `*type` to the data type of a type byte. Return false if the decoder does not know it. */
MUST_CHECK bool rdb_object_type(uint8_t type_byte, enum value_type *type);
/* Decode the body of an object into `sink`. Return RDB_MALFORMED (also for a duplicate or for NaN),
 * RDB_UNSUPPORTED_TYPE, RDB_TOO_LARGE, RDB_EMPTY or RDB_OK. */
MUST_CHECK enum rdb_result rdb_object_read(struct rdb_input *input, uint8_t type_byte,
                                           const struct rdb_sink *sink, void *context);

/* Append the type byte of the encoding that this module writes. The body of a string is one
 * element, and stream.h has that of a stream. Any other body is rdb_put_length of the number of
 * elements, followed by the elements. */
void rdb_object_put_type(struct buf *out, enum value_type type);
/* Append an element of an object that is no stream. */
void rdb_object_put_element(struct buf *out, enum value_type type,
                            const struct rdb_element *element);
