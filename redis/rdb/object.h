/* redis/rdb/object.h - the value of one key in the RDB format.
 *
 * An object is a type byte, which also selects the encoding, and a body. In a DUMP payload the body
 * follows at once, and in an RDB file the key lies between them.
 *
 * The decoder reads all encodings of the data types in Redis 2.6 to 8.10 and Valkey 7 to 9.1. It
 * passes one element at a time to a sink, and keeps at most two compact sequences (packed.h) in
 * memory. The encoder writes the plain encodings, a count and the elements, which all those
 * versions read. The exception is a hash with field TTLs, for which the two servers have different
 * encodings:
 *
 *     Valkey 9    count | (field | value | expiry time i64, or -1)...
 *     Redis 7.4   earliest time i64 | count | (1 + time since then, or 0 | field | value)...
 *                 or  earliest time i64 | listpack of (field | value | expiry time, or 0)...
 *
 * Redis 8.10 can share the names of fields between hashes, as a template. Outside a file (file.h),
 * such a hash includes its template:
 *
 *     0 | listpack of names,  or  1 | count | names...
 *     followed by  listpack of (id of the template | values...),  or  values...
 *
 * The decoder and the encoder do not know how Ringfort stores values. Pure. */
#pragma once

#include "quorum/record/value_type.h"
#include "redis/rdb/encodings.h"
#include "redis/rdb/stream.h"

/* The forms of the names of a hash with a template. */
enum { RDB_NAMES_LISTPACK, RDB_NAMES_STRINGS };

/* A string, or an element of a list, set, sorted set or hash. */
struct rdb_element {
    struct bytes name;  /* The string, list element, member or field. */
    struct bytes value; /* Only in a hash. */
    double score;       /* Only in a sorted set. It is never NaN. */
    int64_t expiry_ms;  /* Only in a hash. Unix ms; 0: never. */
};

/* The servers that can read an object or a file. */
enum rdb_dialect {
    RDB_COMMON, /* Redis 7.0 and later, and Valkey. This dialect has no field TTLs. */
    RDB_REDIS,  /* Redis 7.4 and later. */
    RDB_VALKEY, /* Valkey 9 and later. */
};

/* How the encoder writes a hash. */
struct rdb_hash_format {
    enum rdb_dialect dialect;
    int64_t first_ms; /* Unless RDB_COMMON: the earliest expiry time of a field. */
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
/* Return true if the fields of an object with this type byte can have TTLs. */
bool rdb_object_has_field_ttls(uint8_t type_byte);
/* Decode the body of an object into `sink`. Return RDB_MALFORMED (also for a duplicate or for NaN),
 * RDB_UNSUPPORTED_TYPE, RDB_TOO_LARGE, RDB_EMPTY or RDB_OK. */
MUST_CHECK enum rdb_result rdb_object_read(struct rdb_input *input, uint8_t type_byte,
                                           const struct rdb_sink *sink, void *context);

/* Append an element of a string, list, set, hash or RDB_TYPE_ZSET_BINARY. The body of a string is
 * one element. That of the others is rdb_put_length of their number, followed by the elements. */
void rdb_object_put_element(struct buf *out, enum value_type type,
                            const struct rdb_element *element);

/* Return the RDB version of a dialect. */
unsigned rdb_dialect_version(enum rdb_dialect dialect);
/* Return the type byte of a hash. The next two functions append its body. */
uint8_t rdb_hash_type_byte(enum rdb_dialect dialect);
/* Append the start of the body of a hash with `count` fields. */
void rdb_hash_put_count(struct buf *out, struct rdb_hash_format format, uint64_t count);
/* Append a field. RDB_REDIS lowers an expiry time to the year 4199, which is that server's limit.
 */
void rdb_hash_put_field(struct buf *out, struct rdb_hash_format format,
                        const struct rdb_element *field);
