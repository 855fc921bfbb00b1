/* quorum/record/object.h - what one replica holds of one key: its versions and its residual dots.
 *
 * model/partition_model.py is the specification: insert, drop, rank, tidy. A version is named by
 * its dot and ranked by its tag (timestamp, dot). Plain versions and tombstones yield to rank;
 * causal versions go only when replaced, so concurrent ones are siblings. Counters go when the
 * value that they were added to is outranked, or when their actor has counted on
 * (quorum/record/counter.h).
 *
 * A *touched* version is what EXPIRE, PERSIST and GETEX leave: the value and the rank of the write
 * that it has the value from (its origin), under a dot and with an expiry of its own. So rank is
 * (timestamp, dot of the origin, touches since, dot): right above what it replaced, and below every
 * later or concurrent SET. A version's expiry never changes.
 *
 * Stored record: format u8 = 1, checksum u64 (XXH3-64 over stored key and all that follows), varint
 * count of versions, then by dot: actor u64, counter varint, timestamp u64, expiry i64, kind u8,
 * flags u8, where it was touched the origin (actor u64, counter varint) and touches varint, payload
 * length varint, payload; then varint count of residual dots: actor u64, varint.
 *
 * Pure. Arrays live in the arena given; payloads are borrowed from where they were decoded. */
#pragma once

#include "base/arena.h"
#include "base/bytes.h"
#include "quorum/record/dotset.h"

enum version_kind {
    VERSION_TOMBSTONE = 0, /* No value: deleted, or expired. */
    VERSION_STRING = 1,
    VERSION_COUNTER = 2,     /* One actor's running sum; see quorum/record/counter.h. */
    VERSION_COUNTER_TTL = 3, /* The time to live of a key that is only counted; the same. */
    VERSION_INTENT = 4,      /* A write of an undecided transaction; see quorum/record/intent.h. */
    VERSION_PROMISE = 5,     /* A Paxos promise in a decision record; see quorum/record/intent.h. */
    VERSION_RANGE_TOMBSTONE = 8, /* A delete of many keys, see quorum/vnode/range_tombstone.c. */
};

/* Flags. */
enum {
    VERSION_CAUSAL = 1,     /* Written with a context. */
    VERSION_TTL_UPDATE = 2, /* Has `origin` and `touches`. */
    VERSION_LARGE = 4,      /* The payload is the reference of a large value: quorum/blob/blob.h. */
    VERSION_COMPACTED = 8,  /* A counter that has those of earlier starts in its sum:
                            coordinator/counter_compact.c. */
    VERSION_TRANSACTIONAL = 0x10, /* A transaction set the rank, so the origin has another value. */
    VERSION_IMPLIED =
        0x80, /* A tombstone that a clear stands for; see quorum/vnode/range_tombstone.c. */
    VERSION_FLAGS = VERSION_CAUSAL | VERSION_TTL_UPDATE | VERSION_LARGE | VERSION_COMPACTED |
                    VERSION_TRANSACTIONAL | VERSION_IMPLIED,
};

struct version {
    struct dot dot;
    uint64_t timestamp; /* Hybrid: unix ms << 16 | logical. */
    int64_t expiry_ms;  /* Unix ms; 0: never. */
    uint8_t kind, flags;
    bool payload_absent; /* Only its size is known here (an answer without payloads), or it is that
                            of the origin (the delta of a touch). */
    uint64_t touches;
    struct dot origin;
    uint64_t payload_size;
    struct bytes payload;
};

struct object {
    struct version *versions; /* By dot. */
    uint32_t versions_count, versions_capacity;
    struct dot *residual; /* By dot: known gone, their own delta not here yet. */
    uint32_t residual_count, residual_capacity;
};

/* Rank by (timestamp, origin, touches, dot). Return <0, 0 or >0. */
int version_compare_rank(const struct version *a, const struct version *b);
/* The write that the value is from: the version's own dot, unless it was touched. */
struct dot version_origin(const struct version *version);
/* A tombstone, or a clear. */
bool version_deletes(const struct version *version);
/* A tombstone, or expired by `wall_ms`. */
bool version_is_gone(const struct version *version, int64_t wall_ms);

/* Of a span: counters of lower timestamps ended with the span before it. */
uint64_t counter_ttl_floor(const struct version *span);

void object_init(struct object *object);
/* A copy that may be changed while the original stays readable; payloads are shared. */
struct object object_clone(const struct object *object, struct arena *arena);
const struct version *object_find(const struct object *object, struct dot dot);
/* The value or tombstone of highest tag, or NULL. */
const struct version *object_top(const struct object *object);
bool object_residual_has(const struct object *object, struct dot dot);
/* The dot's write is known here: in `clock` or among the residual dots. */
bool object_covers(const struct object *object, const struct dotset *clock, struct dot dot);
/* The same versions and residual dots, by name. */
bool object_same(const struct object *a, const struct object *b);
/* Nothing left to store. */
bool object_is_empty(const struct object *object);

/* Find the payload of a touched version that came without: any version of its origin has it. Where
 * the object would drop the version at once it needs none. Return false where it would be shown and
 * its value is not here. */
MUST_CHECK bool object_fill_payload(const struct object *object, const struct dotset *clock,
                                    struct version *version);
/* Insert unless covered or held; then drop what yields to rank. Return true when it is held now. */
bool object_insert(struct object *object, const struct dotset *clock, const struct version *version,
                   struct arena *arena);
/* Drop the version, if held, and remember its dot as residual, unless it is an implied tombstone's.
 */
void object_drop(struct object *object, struct dot dot, struct arena *arena);
/* Drop plain versions and tombstones that any version outranks, and counters that are over. */
void object_rank(struct object *object, struct arena *arena);
/* Take a version out without remembering it (collected tombstones, joins). */
void object_remove(struct object *object, struct dot dot);
/* Does what `object` holds explain that `version`, which its owner has known, is not there? A
 * causal version may have been replaced by any other. */
bool object_explains(const struct object *object, const struct version *version);
/* Forget residual dots that `clock` covers by now. */
void object_prune_residual(struct object *object, const struct dotset *clock);
/* Turn versions expired before `before_ms` into tombstones, but for counters. Return how many. */
unsigned object_expire(struct object *object, int64_t before_ms, struct arena *arena);

/* A version as records and hints have it, with its payload. */
void version_encode(const struct version *version, struct buf *out);
void version_decode(struct reader *in, struct version *version);
/* Append the stored record. The object is not empty. */
void object_encode(const struct object *object, struct bytes key, struct buf *out);
/* Return ERR_CORRUPT when the checksum does not match, ERR_UNSUPPORTED for another format,
 * ERR_MALFORMED otherwise. Arrays from `arena`, payloads point into `record`. */
MUST_CHECK enum err object_decode(struct bytes record, struct bytes key, struct arena *arena,
                                  struct object *out);
