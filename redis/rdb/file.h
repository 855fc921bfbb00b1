/* redis/rdb/file.h - RDB files: the snapshots of Redis and Valkey.
 *
 *     file     "REDIS" and 4 digits, or "VALKEY" and 3 digits | items | 0xff | CRC-64 u64
 *     item     0xfe database,  0xfc expiry in ms,  0xfd expiry in s,  0xfa name and value,
 *              0xf5 library of functions,  0xf2 template,  hints for the loading server,  or a key
 *     template id | count | names of hash fields...
 *     key      type byte | name | body (object.h)
 *
 * RDB has one value per key. The older siblings of a key are in a field of metadata before it,
 * which Redis ignores. Release 2.3 takes that field to mean that they were left out, whatever its
 * value is. The value "yes" still means that.
 *
 *     note     0x01 | siblings
 *     siblings (expiry in ms varint | size varint | bytes)..., from the oldest to the newest
 *
 * The reader is an iterator over the file's bytes, which are usually mapped from disk. It validates
 * each value, and keeps at most one string or compact sequence of it in memory. It can step over
 * module values and arrays, and returns them as unsupported. Pure. */
#pragma once

#include "base/map.h"
#include "redis/rdb/object.h"

enum {
    RDB_FILE_HEADER_SIZE = 9,
    RDB_FILE_STRING_MAX = 1 << 30,     /* The limit for one string, after decompression. */
    RDB_FILE_DECODED_MAX = 8 << 20,    /* A larger string value is not decoded. */
    RDB_FILE_PROGRESS_BYTES = 4 << 20, /* The distance between two calls of `on_progress`. */
};

#define RDB_NOTE_RESTORING "ringfort-restoring"

enum rdb_record_kind {
    RDB_RECORD_KEY,
    RDB_RECORD_LIBRARY,
    RDB_RECORD_UNSUPPORTED_KEY,
    RDB_RECORD_MODULE_DATA, /* State of a module that belongs to no key. */
};

/* The form of the body of a string. */
enum rdb_string_form {
    RDB_STRING_DECODED,
    RDB_STRING_ENCODED, /* For rdb_read_parts. */
    /* (offset varint | size varint | bytes)..., with zeros between them. No file has this form. */
    RDB_STRING_EXTENTS,
};

/* One record of a file. It is valid until the next call of rdb_file_next. */
struct rdb_record {
    enum rdb_record_kind kind;
    uint64_t database;
    struct bytes key;
    int64_t expiry_ms; /* Unix ms; 0: never. */
    uint8_t type_byte;
    enum value_type type;
    struct bytes body; /* For rdb_object_read. Of a string or library: see `form`. */
    enum rdb_string_form form;
    uint64_t elements_count; /* Of a collection. */
    uint64_t decoded_size;   /* The bytes in those elements, or in the string. */
    bool is_causal;          /* A decoded string that RF.SET must write, after its `siblings`. */
    struct bytes siblings;   /* The older ones, for rdb_sibling_next. */
    bool lacks_siblings;     /* The key had further values in its source, which are not here. */
    const char *reason;      /* Why the record is unsupported. */
};

/* One of the concurrent values of a key. */
struct rdb_sibling {
    int64_t expiry_ms; /* Unix ms; 0: never. */
    struct bytes value;
};

struct rdb_file {
    struct bytes bytes;
    struct rdb_input input;
    struct arena arena;   /* The memory of the current record. */
    bool is_valkey;       /* Valkey and Redis give different meanings to the type bytes above 21. */
    struct map templates; /* By id: the address of the count, in `bytes`. */
    unsigned version;
    uint64_t database;
    uint64_t stream_database; /* The database in which the replication stream continues. */
    bool was_restoring;       /* A note has said that a restore into the source was unfinished. */
    const char *error;        /* Why reading has failed, or NULL. */
    /* If not NULL, this function is called as the reader advances, also within a large value. */
    void (*on_progress)(void *context, size_t offset);
    void *context;
    size_t reported_offset;
};

/* Start reading `bytes`, which are borrowed. `file` must not be moved afterwards. If the header is
 * wrong, `file->error` is set. */
void rdb_file_init(struct rdb_file *file, struct bytes bytes);
/* Free the memory of the reader, including the last record and the error. */
void rdb_file_release(struct rdb_file *file);
/* Read the next record. Return false at the end, or with `file->error` set if the file is truncated
 * or malformed, or has a type that cannot be stepped over. Empty collections are skipped, as in
 * Redis. The checksum is not verified. */
MUST_CHECK bool rdb_file_next(struct rdb_file *file, struct rdb_record *record);
/* Verify the checksum, after rdb_file_next has reached the end. A file without one passes. Return
 * false with `file->error` set. */
MUST_CHECK bool rdb_file_check_crc(struct rdb_file *file);
/* Return the number of bytes that have been read. */
size_t rdb_file_offset(const struct rdb_file *file);

/* Read the next of a list of siblings. Return false at its end, and if it is malformed, which sets
 * `in->failed`. The value points into the list. */
bool rdb_sibling_next(struct reader *in, struct rdb_sibling *sibling);
/* Return the time in Unix ms at which the last value of a key expires, or 0 for never. */
int64_t rdb_record_last_expiry_ms(const struct rdb_record *record);

/* Append a sibling to a list, in which it is the newest. */
void rdb_sibling_put(struct buf *list, struct rdb_sibling sibling);
/* Append the list of the older siblings of the next key. An empty list says that they are missing.
 */
void rdb_file_put_siblings(struct buf *out, struct bytes list);
/* Append the header of a file, which has RDB_FILE_HEADER_SIZE bytes. */
void rdb_file_put_header(struct buf *out, enum rdb_dialect dialect);
/* Append the item that selects the database of the following keys. */
void rdb_file_put_database(struct buf *out, uint64_t database);
/* Append a field of metadata, which Redis ignores. `name` is one of RDB_NOTE_*. */
void rdb_file_put_note(struct buf *out, const char *name);
/* Append a key up to its body. `expiry_ms` is in Unix ms, or 0 for none. */
void rdb_file_put_key(struct buf *out, struct bytes key, int64_t expiry_ms, uint8_t type_byte);
/* Append the end of the file. `crc` is the checksum of all earlier bytes of the file. */
void rdb_file_put_end(struct buf *out, uint64_t crc);
