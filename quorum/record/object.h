/* quorum/record/object.h - one replica's state of one key: its versions and its residual dots.
 *
 * model/partition_model.py is the specification (insert, drop, rank, tidy). A dot identifies a
 * version, and its rank orders it. A plain value or a tombstone is dropped when another version
 * that is plain outranks it (last write wins). sibling.h, counter.h and convergent.h have the rules
 * for causal writes, for counters and for convergent collections.
 *
 * EXPIRE, PERSIST and GETEX write a TTL update: a version with a new dot and expiry time, and with
 * the value and timestamp of the original write, its origin. The rank is (timestamp, origin, number
 * of TTL updates, dot). A TTL update therefore ranks just above the version that it replaces, and
 * below every later or concurrent SET. Only a mark (sibling.h) changes the expiry time of a
 * version. The versions of transactions and of forwarded writes have an explicit origin too
 * (rank.h).
 *
 *     record   format u8 = 1 | checksum u64 | count varint | versions | count varint | dots
 *              | extension
 *     version  dot | timestamp u64 | expiry i64 | type and kind u8 | flags u8
 *              | if it has one: origin dot, revision varint | if it has one: base
 *              | payload length varint | payload
 *     base     timestamp varint | unless that is 0: origin dot, revision varint
 *     dot      actor u64 | counter varint
 *
 * The checksum is XXH3-64 over the encoded key and the rest of the record. The extension is for the
 * optional fields of later releases. This release writes none, and ignores any that it reads.
 *
 * A store keeps the payload of a large string under a key of its own (key_of_payload), so that the
 * rest of the record, its metadata, can be read and changed alone. A scan returns the metadata
 * followed by the payload.
 *
 *     metadata format u8 = 2 | checksum u64 | size of the metadata u32 | hash of the payload u64
 *              | the rest of a record, without the bytes of that payload
 *
 * Pure. Arrays are allocated from the given arena; payloads are borrowed. */
#pragma once

#include "base/arena.h"
#include "base/bytes.h"
#include "quorum/record/dotset.h"
#include "quorum/record/value_type.h"

enum version_kind {
    VERSION_TOMBSTONE = 0,   /* The key was deleted or has expired. */
    VERSION_VALUE = 1,       /* A string, or the head of a collection. */
    VERSION_COUNTER = 2,     /* One actor's running sum: counter.h. */
    VERSION_COUNTER_TTL = 3, /* The TTL of a key that has only counters: counter.h. */
    /* Release 1.0 used 4 and 5 for the state of open transactions. */
    VERSION_CONVERGENT = 6,      /* A whole set, sorted set or hash: convergent.h. */
    VERSION_RANGE_TOMBSTONE = 8, /* FLUSHDB or FLUSHALL: vnode/range_tombstone.h. */
    VERSION_TTL_MARK = 9,        /* A new TTL for a causal value: sibling.h. Feature level 4. */
};

/* The flags of a version. */
enum {
    VERSION_CAUSAL = 1,           /* Written with a context. */
    VERSION_HAS_ORIGIN = 2,       /* `origin` and `revision` are valid. */
    VERSION_COMPACTED = 8,        /* The sum includes those of the node's earlier actors. */
    VERSION_TRANSACTIONAL = 0x10, /* A transaction set the rank, so the origin has another value. */
    VERSION_SEPARATE = 0x20,      /* A plain string whose payload is stored separately. */
    VERSION_HAS_BASE = 0x40,      /* `base` is valid. Feature level 4. */
    VERSION_IMPLIED = 0x80,       /* A tombstone derived from a range tombstone. */
    VERSION_FLAGS = VERSION_CAUSAL | VERSION_HAS_ORIGIN | VERSION_COMPACTED |
                    VERSION_TRANSACTIONAL | VERSION_SEPARATE | VERSION_HAS_BASE | VERSION_IMPLIED,
};

enum { OBJECT_FORMAT_METADATA = 2 };

/* The limits of a record, in bytes. A record travels in one message, which delays all others on its
 * connection. Larger values need pages, and so transactions. */
enum {
    VALUE_RECORD_MAX = 8 * 1024 * 1024,        /* One value. */
    SIBLINGS_SIZE_MAX = 2 * VALUE_RECORD_MAX,  /* The values that a causal write may leave. */
    RESTORED_SIZE_MAX = 4 * SIBLINGS_SIZE_MAX, /* The values that a restore may leave. */
    /* Every replica applies those limits to its own copy. Frames and disk
     * reads must hold the merge of all copies. */
    OBJECT_SIZE_MAX = 64 * VALUE_RECORD_MAX,
};

/* The position of a version in the order of its key: rank.h. */
struct rank {
    uint64_t timestamp;
    struct dot origin;
    uint64_t revision;
};

struct version {
    struct dot dot;
    uint64_t timestamp; /* Hybrid: unix ms << 16 | logical. */
    int64_t expiry_ms;  /* Unix ms; 0: never. */
    uint8_t kind, flags;
    uint8_t type; /* enum value_type. Only a VERSION_VALUE has another than VALUE_STRING. */
    /* The payload was omitted, in a read response, in a write whose value replicas hold, or because
     * only the metadata was loaded. */
    bool payload_absent;
    uint64_t revision;     /* The number of TTL updates since the origin. */
    struct dot origin;     /* The write that set the value. */
    uint64_t payload_size; /* Valid even if the payload is absent. */
    struct bytes payload;
    /* Not 0 if this node has stored the payload separately. It is not on the wire. */
    uint64_t payload_hash;
    /* For a causal version, its floor. For a plain value of which a transaction has changed only
     * the TTL, the rank that it had at first. See sibling.h. */
    struct rank base;
};

struct object {
    struct version *versions; /* Sorted by dot. */
    uint32_t versions_count, versions_capacity;
    struct dot *residual; /* Sorted. Replaced dots whose own write has not arrived yet. */
    uint32_t residual_count, residual_capacity;
    /* Valid only in the description of a record, whose single version has no payload
     * (replica/digest_write.h): the record's part of the digest of its slot. */
    uint64_t checksum;
};

/* Compare two versions by (timestamp, origin, revision, dot). Return <0, 0 or >0. */
int version_compare_rank(const struct version *a, const struct version *b);
/* Return the dot of the write that set the value: the version's own, unless it has an origin. */
struct dot version_origin(const struct version *version);
/* Return true for a tombstone or a range tombstone. */
bool version_deletes(const struct version *version);
/* Return true for a causal value. */
bool version_is_sibling(const struct version *version);
/* Return true if the version is the head of a collection. */
bool version_is_head(const struct version *version);
/* Return true for a value with the flag VERSION_SEPARATE. */
static inline bool version_is_separate(const struct version *version)
{
    return (version->flags & VERSION_SEPARATE) != 0 && version->kind == VERSION_VALUE;
}
/* Return the size of the payload, even if it is absent. */
static inline uint64_t version_payload_size(const struct version *version)
{
    return version->payload_absent ? version->payload_size : version->payload.size;
}
/* Return the hash of a payload that is present or stored separately. It is never 0. */
uint64_t version_payload_hash(const struct version *version);
/* Give `version` the payload of `held`, which is borrowed, or stays absent if it is not loaded. */
void version_share_payload(struct version *version, const struct version *held);
/* Turn a value into a tombstone with the same dot and rank. */
void version_make_tombstone(struct version *version);
/* Return the byte that stands for the kind (bits 0 to 3) and the type (bits 4 to 7) of a version
 * on disk. */
uint8_t version_kind_byte(const struct version *version);
/* Return false for an unknown kind, type or flag, for a head that is causal or of another kind
 * than a value, and for VERSION_SEPARATE on anything but a plain string or its tombstone. */
bool version_is_known(const struct version *version);
/* Return true if the version is a delete or has expired at `wall_ms` (Unix ms). */
bool version_is_gone(const struct version *version, int64_t wall_ms);
/* Return true if a value expires, or a hash loses its last field, after `after_ms` and by
 * `until_ms`. Both are in Unix ms. */
bool version_ends_within(const struct version *version, int64_t after_ms, int64_t until_ms);

/* Return the timestamp below which an earlier counter TTL has ended all counters. Return 0 if there
 * was none or the payload is absent. */
uint64_t counter_ttl_floor(const struct version *ttl);

/* Initialize an empty object. There is nothing to release. */
void object_init(struct object *object);
/* Return a copy that can be changed independently. The payloads are shared. */
struct object object_clone(const struct object *object, struct arena *arena);
/* Return the version with this dot, or NULL. */
const struct version *object_find(const struct object *object, struct dot dot);
/* Return the value or tombstone of highest rank, or NULL. */
const struct version *object_top(const struct object *object);
/* Return the version whose payload a store keeps separately, or NULL. Such a version is a plain
 * value, of which an object keeps only one. */
static inline struct version *object_separate(const struct object *object)
{
    for (uint32_t i = 0; i < object->versions_count; i++) {
        if (version_is_separate(&object->versions[i])) {
            return &object->versions[i];
        }
    }
    return NULL;
}
/* Return true if the object was decoded from metadata, and has not been given its payload. */
static inline bool object_lacks_payload(const struct object *object)
{
    const struct version *separate = object_separate(object);

    return separate != NULL && separate->payload_absent;
}
/* Return true if `dot` is a residual dot of the object. */
bool object_residual_has(const struct object *object, struct dot dot);
/* Return true if `dot` is in `vector`, the vnode's dot set, or is a residual dot. */
bool object_covers(const struct object *object, const struct dotset *vector, struct dot dot);
/* Return true if the object names a write that is not in `vector`, the vnode's dot set. The vnode
 * does not know what that write has replaced, and may still hold such a sibling. Otherwise no
 * applied write has replaced a held sibling, even through other writes. */
bool object_has_unapplied(const struct object *object, const struct dotset *vector);
/* Return true if both objects have the same version dots and residual dots, and their convergent
 * collections are trimmed alike. */
bool object_same(const struct object *a, const struct object *b);
/* Return true if the object has no versions and no residual dots, and so needs no record. */
bool object_is_empty(const struct object *object);
/* Return true if the object has no version other than tombstones. */
bool object_is_deleted(const struct object *object);

/* Return the logical size of one value of the encoded key `key`, in bytes: that of the key, the
 * payload and its pages, and a fixed overhead. It does not depend on replicas or compression. */
uint64_t value_logical_size(struct bytes key, uint8_t type, struct bytes payload);
/* Return the logical size of a key that exists. Concurrent values add up. */
uint64_t object_logical_size(struct bytes key, const struct object *object);

/* Give a TTL update without payload the payload of a held version with the same origin. An update
 * that the object would drop at once gets an empty payload. Return false if the value is needed and
 * is not here. */
MUST_CHECK bool object_fill_payload(const struct object *object, const struct dotset *vector,
                                    struct version *version);
/* Insert a version unless its dot is covered or held, then apply object_rank. Return true if the
 * object holds the version afterwards. */
bool object_insert(struct object *object, const struct dotset *vector,
                   const struct version *version, struct arena *arena);
/* Remove the version with this dot, if any, and record the dot as residual. The dot of an implied
 * tombstone is not recorded. */
void object_drop(struct object *object, struct dot dot, struct arena *arena);
/* Drop the versions that other versions supersede, trim the convergent collections, and apply
 * siblings_rank. */
void object_rank(struct object *object, struct arena *arena);
/* Remove the version with this dot, if any, without recording a residual dot. */
void object_remove(struct object *object, struct dot dot);
/* Remove the residual dots that `vector` contains. */
void object_prune_residual(struct object *object, const struct dotset *vector);
/* Turn values that expired at or before `before_ms` (Unix ms) into tombstones of the same rank.
 * Return their number. Counters are not affected. */
unsigned object_expire(struct object *object, int64_t before_ms, struct arena *arena);

/* Append or read a base in the format above. Malformed input sets `in->failed`. */
void base_encode(struct rank base, struct buf *out);
struct rank base_decode(struct reader *in);
/* Append a version in the format above. Its payload must be present. */
void version_encode(const struct version *version, struct buf *out);
/* Read a version whose payload points into the input. Malformed input sets `in->failed`. */
void version_decode(struct reader *in, struct version *version);
/* Append the record of a non-empty object. `key` enters the checksum. */
void object_encode(const struct object *object, struct bytes key, struct buf *out);
/* Append the metadata of an object that has a separate version, whose payload may be absent. */
void object_encode_metadata(const struct object *object, struct bytes key, struct buf *out);
/* Return true if `record` is metadata, or begins with metadata. */
static inline bool object_is_metadata(struct bytes record)
{
    return record.size > 0 && record.data[0] == OBJECT_FORMAT_METADATA;
}
/* Remove the payload that follows the metadata from `*record`, and return it. Any other record
 * stays as it is, and the result is empty. */
struct bytes object_split(struct bytes *record);
/* Return the start of a record, borrowed from it: its format, and the checksum of all the rest. */
struct bytes object_header(struct bytes record);
/* Decode a record. Arrays are allocated from `arena`; payloads point into `record`. Return
 * ERR_CORRUPT for a wrong checksum, ERR_UNSUPPORTED for an unknown format, or ERR_MALFORMED. */
MUST_CHECK enum err object_decode(struct bytes record, struct bytes key, struct arena *arena,
                                  struct object *out);
/* Like object_decode, but a separate payload need not follow its metadata, and is left absent. */
MUST_CHECK enum err object_decode_metadata(struct bytes record, struct bytes key,
                                           struct arena *arena, struct object *out);
/* Check the format and the checksum of a record without decoding it. A separate payload is not
 * checked. The errors are those of object_decode. */
MUST_CHECK enum err object_verify(struct bytes record, struct bytes key);
/* Return true if `payload` is the one that an object from metadata describes. */
bool object_matches_payload(const struct object *object, struct bytes payload);
/* Give such an object its payload, which is borrowed. */
void object_attach_payload(struct object *object, struct bytes payload);
/* Like object_decode_metadata, for a record in memory whose format and checksum are known to be
 * right. */
MUST_CHECK enum err object_decode_verified(struct bytes record, struct arena *arena,
                                           struct object *out);
/* Return true if a key has live siblings at `wall_ms` besides the `value` that GET returns. */
bool object_has_siblings(const struct object *object, const struct version *value, int64_t wall_ms);
