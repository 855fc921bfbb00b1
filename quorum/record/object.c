/* quorum/record/object.c - one replica's state of one key: its versions and its residual dots. */
#include "quorum/record/object.h"

#include "base/hash.h"
#include "base/mutant.h"
#include "quorum/record/convergent.h"
#include "quorum/record/page.h"
#include "quorum/record/sibling.h"
#include "quorum/record/timestamp.h"

#include <string.h>

enum { OBJECT_FORMAT = 1, TYPE_SHIFT = 4, VERSION_SIZE_MIN = 8 + 1 + 8 + 8 + 1 + 1 + 1 };
enum { HEADER_SIZE = 1 + 8 }; /* The format and the checksum. */

struct dot version_origin(const struct version *version)
{
    return version->flags & VERSION_HAS_ORIGIN ? version->origin : version->dot;
}

int version_compare_rank(const struct version *a, const struct version *b)
{
    struct dot a_origin = version_origin(a), b_origin = version_origin(b);

    if (a->timestamp != b->timestamp) {
        return a->timestamp < b->timestamp ? -1 : 1;
    }
    if (!dot_equal(a_origin, b_origin) && !MUTANT(ttl_update_own_dot)) {
        return dot_compare(a_origin, b_origin);
    }
    if (a->revision != b->revision && !MUTANT(ttl_update_own_dot)) {
        return a->revision < b->revision ? -1 : 1;
    }
    return dot_compare(a->dot, b->dot);
}

bool version_deletes(const struct version *version)
{
    return version->kind == VERSION_TOMBSTONE || version->kind == VERSION_RANGE_TOMBSTONE;
}

bool version_is_head(const struct version *version)
{
    return version->type != VALUE_STRING;
}

static uint64_t hash_payload(struct bytes payload)
{
    return hash_xxh3(payload) | 1;
}

uint64_t version_payload_hash(const struct version *version)
{
    return version->payload_hash != 0 ? version->payload_hash : hash_payload(version->payload);
}

void version_share_payload(struct version *version, const struct version *held)
{
    version->payload = held->payload;
    version->payload_size = version_payload_size(held);
    version->payload_absent = held->payload_absent;
    version->payload_hash = held->payload_hash;
}

void version_make_tombstone(struct version *version)
{
    ASSERT(version->kind <= VERSION_VALUE);
    version->kind = VERSION_TOMBSTONE;
    version->type = VALUE_STRING;
    version->payload = (struct bytes){NULL, 0};
    version->payload_size = version->payload_hash = 0;
    version->payload_absent = false;
    version->expiry_ms = 0;
}

uint8_t version_kind_byte(const struct version *version)
{
    return (uint8_t)(version->type << TYPE_SHIFT | version->kind);
}

bool version_is_sibling(const struct version *version)
{
    return version->kind == VERSION_VALUE && (version->flags & VERSION_CAUSAL) != 0;
}

bool version_is_known(const struct version *version)
{
    if ((version->flags & ~VERSION_FLAGS) != 0) {
        return false;
    }
    if ((version->flags & VERSION_HAS_BASE) != 0 && version->kind > VERSION_VALUE) {
        return false;
    }
    if ((version->flags & VERSION_SEPARATE) != 0) {
        return version->kind <= VERSION_VALUE && !version_is_head(version) &&
               (version->flags & VERSION_CAUSAL) == 0;
    }
    if (version_is_head(version)) {
        return version->type < VALUE_TYPES_COUNT && version->kind == VERSION_VALUE &&
               (version->flags & VERSION_CAUSAL) == 0;
    }
    return version->kind <= VERSION_COUNTER_TTL || version->kind == VERSION_CONVERGENT ||
           version->kind == VERSION_RANGE_TOMBSTONE || version->kind == VERSION_TTL_MARK;
}

bool version_is_gone(const struct version *version, int64_t wall_ms)
{
    return version_deletes(version) || (version->expiry_ms != 0 && version->expiry_ms <= wall_ms);
}

bool version_ends_within(const struct version *version, int64_t after_ms, int64_t until_ms)
{
    return (version->expiry_ms > after_ms && version->expiry_ms <= until_ms) ||
           (version->type == VALUE_HASH &&
            page_head_has_ended(version->type, version->payload, until_ms) &&
            !page_head_has_ended(version->type, version->payload, after_ms));
}

uint64_t counter_ttl_floor(const struct version *ttl)
{
    struct reader in = reader_of(ttl->payload);
    uint64_t floor = reader_be64(&in);

    ASSERT(ttl->kind == VERSION_COUNTER_TTL);
    return in.failed ? 0 : floor; /* A read response may omit the payload. */
}

void object_init(struct object *object)
{
    *object = (struct object){0};
}

struct object object_clone(const struct object *object, struct arena *arena)
{
    struct object copy = *object;

    copy.versions_capacity = object->versions_count + 2; /* Spare capacity for the next write. */
    copy.residual_capacity = object->residual_count + 2;
    copy.versions = ARENA_ARRAY(arena, struct version, copy.versions_capacity);
    copy.residual = ARENA_ARRAY(arena, struct dot, copy.residual_capacity);
    for (uint32_t i = 0; i < object->versions_count; i++) {
        copy.versions[i] = object->versions[i];
    }
    for (uint32_t i = 0; i < object->residual_count; i++) {
        copy.residual[i] = object->residual[i];
    }
    return copy;
}

const struct version *object_find(const struct object *object, struct dot dot)
{
    for (uint32_t i = 0; i < object->versions_count; i++) {
        if (dot_equal(object->versions[i].dot, dot)) {
            return &object->versions[i];
        }
    }
    return NULL;
}

const struct version *object_top(const struct object *object)
{
    const struct version *top = NULL;

    for (uint32_t i = 0; i < object->versions_count; i++) {
        const struct version *version = &object->versions[i];
        if (version->kind <= VERSION_VALUE &&
            (top == NULL || version_compare_rank(version, top) > 0)) {
            top = version;
        }
    }
    return top;
}

bool object_residual_has(const struct object *object, struct dot dot)
{
    for (uint32_t i = 0; i < object->residual_count; i++) {
        if (dot_equal(object->residual[i], dot)) {
            return true;
        }
    }
    return false;
}

bool object_covers(const struct object *object, const struct dotset *vector, struct dot dot)
{
    return dotset_has(vector, dot) || object_residual_has(object, dot);
}

bool object_same(const struct object *a, const struct object *b)
{
    bool same = a->versions_count == b->versions_count && a->residual_count == b->residual_count;

    for (uint32_t i = 0; same && i < a->versions_count; i++) {
        same = dot_equal(a->versions[i].dot, b->versions[i].dot) &&
               a->versions[i].kind == b->versions[i].kind &&
               (a->versions[i].kind != VERSION_CONVERGENT ||
                a->versions[i].payload.size == b->versions[i].payload.size);
    }
    for (uint32_t i = 0; same && i < a->residual_count; i++) {
        same = dot_equal(a->residual[i], b->residual[i]);
    }
    return same;
}

uint64_t value_logical_size(struct bytes key, uint8_t type, struct bytes payload)
{
    enum { KEY_OVERHEAD = 32 }; /* About the size of a stored version without its payload. */

    return KEY_OVERHEAD + key.size + payload.size +
           (type == VALUE_STRING ? 0 : page_head_paged_size(type, payload));
}

uint64_t object_logical_size(struct bytes key, const struct object *object)
{
    uint64_t size = 0;

    for (uint32_t i = 0; i < object->versions_count; i++) {
        const struct version *version = &object->versions[i];
        if (!version_deletes(version) && version->kind != VERSION_TTL_MARK) {
            size += value_logical_size(size == 0 ? key : (struct bytes){0}, version->type,
                                       version->payload);
            size += version->payload_absent ? version->payload_size : 0;
        }
    }
    return size;
}

bool object_is_deleted(const struct object *object)
{
    for (uint32_t i = 0; i < object->versions_count; i++) {
        if (!version_deletes(&object->versions[i])) {
            return false;
        }
    }
    return true;
}

bool object_has_unapplied(const struct object *object, const struct dotset *vector)
{
    bool has_unapplied = false;

    for (uint32_t i = 0; i < object->versions_count && !has_unapplied; i++) {
        has_unapplied = !dotset_has(vector, object->versions[i].dot);
    }
    for (uint32_t i = 0; i < object->residual_count && !has_unapplied; i++) {
        has_unapplied = !dotset_has(vector, object->residual[i]);
    }
    return has_unapplied && !MUTANT(missed_write_suspected);
}

bool object_is_empty(const struct object *object)
{
    return object->versions_count == 0 && object->residual_count == 0;
}

/* Return an array with capacity for one more element. The old array stays in the arena. */
static void *reserve_one(struct arena *arena, void *old, uint32_t count, uint32_t *capacity,
                         size_t size)
{
    ASSERT(count <= *capacity);
    if (count < *capacity) {
        return old;
    }
    *capacity = MAX(4U, *capacity * 2);
    void *grown = arena_alloc(arena, *capacity * size);
    if (count > 0) {
        memcpy(grown, old, count * size);
    }
    return grown;
}

static void object_add_residual(struct object *object, struct dot dot, struct arena *arena)
{
    uint32_t at = 0;

    if (MUTANT(residual_lost)) {
        return;
    }
    while (at < object->residual_count && dot_compare(object->residual[at], dot) < 0) {
        at++;
    }
    if (at < object->residual_count && dot_equal(object->residual[at], dot)) {
        return;
    }
    object->residual = reserve_one(arena, object->residual, object->residual_count,
                                   &object->residual_capacity, sizeof(struct dot));
    ASSERT(object->residual_count < object->residual_capacity);
    memmove(&object->residual[at + 1], &object->residual[at],
            (object->residual_count - at) * sizeof(struct dot));
    object->residual[at] = dot;
    object->residual_count++;
}

void object_remove(struct object *object, struct dot dot)
{
    for (uint32_t i = 0; i < object->versions_count; i++) {
        if (dot_equal(object->versions[i].dot, dot)) {
            memmove(&object->versions[i], &object->versions[i + 1],
                    (object->versions_count - i - 1) * sizeof(struct version));
            object->versions_count--;
            return;
        }
    }
}

/* An implied tombstone has the dot of its range tombstone, and only the range tombstone may bring
 * that dot into a dot set. A key therefore never records it as residual. If the implied tombstone
 * returns, it is outranked again. */
static bool is_implied(const struct version *version)
{
    return (version->flags & VERSION_IMPLIED) != 0;
}

void object_drop(struct object *object, struct dot dot, struct arena *arena)
{
    const struct version *held = object_find(object, dot);
    bool implied = held != NULL && is_implied(held);

    object_remove(object, dot);
    if (!implied) {
        object_add_residual(object, dot, arena);
    }
}

/* Return true if a later value, a later sum of the same actor or a counter TTL ends `counter`. */
static bool counter_is_superseded(const struct object *object, const struct version *counter,
                                  const struct version *top)
{
    bool superseded = top->timestamp > counter->timestamp && !MUTANT(counter_outlives_delete);

    ASSERT(counter->kind == VERSION_COUNTER);
    for (uint32_t i = 0; i < object->versions_count && !superseded; i++) {
        const struct version *other = &object->versions[i];
        if (other->kind == VERSION_COUNTER_TTL) {
            superseded = counter_ttl_floor(other) > counter->timestamp;
        } else {
            superseded = other->kind == VERSION_COUNTER && other->dot.actor == counter->dot.actor &&
                         other->dot.counter > counter->dot.counter &&
                         !MUTANT(counter_adds_old_sums);
        }
    }
    return superseded;
}

/* Return true if `top` or another counter TTL outranks `ttl`. The full rank is compared, so a
 * tombstone that took the rank of an expired counter TTL also ends all lower ones. */
static bool counter_ttl_is_superseded(const struct object *object, const struct version *ttl,
                                      const struct version *top)
{
    bool superseded = version_compare_rank(top, ttl) > 0;

    ASSERT(ttl->kind == VERSION_COUNTER_TTL);
    for (uint32_t i = 0; i < object->versions_count && !superseded; i++) {
        const struct version *other = &object->versions[i];
        superseded = other->kind == VERSION_COUNTER_TTL && version_compare_rank(other, ttl) > 0;
    }
    return superseded;
}

/* Return true if the object's other versions supersede `version`. `top` is from object_top. */
static bool version_is_superseded(const struct object *object, const struct version *version,
                                  const struct version *top)
{
    if (version->kind == VERSION_CONVERGENT) {
        return false; /* Only convergent_rank removes it. */
    }
    if (version->kind == VERSION_COUNTER) {
        return counter_is_superseded(object, version, top);
    }
    if (version->kind == VERSION_COUNTER_TTL) {
        return counter_ttl_is_superseded(object, version, top);
    }
    if (((version->flags | top->flags) & VERSION_CAUSAL) == 0) {
        return version_compare_rank(version, top) < 0;
    }
    for (uint32_t i = 0; i < object->versions_count; i++) {
        if (version_removes(&object->versions[i], version)) {
            return true;
        }
    }
    return false;
}

void object_rank(struct object *object, struct arena *arena)
{
    uint32_t kept = 0;

    if (object->versions_count < 2) {
        return;
    }
    if (object_has_convergent(object)) {
        convergent_rank(object, arena);
    }
    const struct version *top = object_top(object);
    struct version highest = top != NULL ? *top : (struct version){.timestamp = 0};
    for (uint32_t i = 0; i < object->versions_count; i++) {
        struct version version = object->versions[i];
        if (!version_is_superseded(object, &version, &highest)) {
            object->versions[kept++] = version;
        } else if (!is_implied(&version)) {
            object_add_residual(object, version.dot, arena);
        }
    }
    ASSERT(kept > 0);
    object->versions_count = kept;
    if (kept > 1) {
        siblings_rank(object);
    }
}

bool object_fill_payload(const struct object *object, const struct dotset *vector,
                         struct version *version)
{
    struct dot origin = version_origin(version);
    const struct version *top = object_top(object);
    const struct version lowest = {.timestamp = 0};
    bool droppable = object_covers(object, vector, version->dot) ||
                     MUTANT(ttl_update_without_value) ||
                     version_is_superseded(object, version, top != NULL ? top : &lowest);

    ASSERT(version->payload_absent);
    ASSERT(version->payload.size == 0);
    ASSERT((version->flags & VERSION_HAS_ORIGIN) != 0);
    for (uint32_t i = 0; i < object->versions_count; i++) {
        const struct version *held = &object->versions[i];
        if (held->kind == version->kind && (held->flags & VERSION_TRANSACTIONAL) == 0 &&
            version_is_separate(held) == version_is_separate(version) &&
            dot_equal(version_origin(held), origin)) {
            version_share_payload(version, held);
            return true;
        }
    }
    version->payload_absent = !droppable;
    if (droppable) {
        version->payload_size = 0;
    }
    return droppable;
}

/* Return true if the object holds `version` already. Of two copies of a convergent collection it
 * keeps the one that is trimmed further: its own may be from a disk that was rolled back. */
static bool merge_copy(struct object *object, const struct version *version)
{
    const struct version *held = object_find(object, version->dot);

    if (held != NULL && held->kind == VERSION_CONVERGENT && version->kind == held->kind &&
        !version->payload_absent && version->payload.size < held->payload.size) {
        object->versions[held - object->versions] = *version;
    }
    return held != NULL;
}

bool object_insert(struct object *object, const struct dotset *vector,
                   const struct version *version, struct arena *arena)
{
    uint32_t at = 0;

    if (object_covers(object, vector, version->dot)) {
        return merge_copy(object, version);
    }
    while (at < object->versions_count && dot_compare(object->versions[at].dot, version->dot) < 0) {
        at++;
    }
    if (at < object->versions_count && dot_equal(object->versions[at].dot, version->dot)) {
        return merge_copy(object, version);
    }
    ASSERT(!version->payload_absent || version->payload_hash != 0);
    object->versions = reserve_one(arena, object->versions, object->versions_count,
                                   &object->versions_capacity, sizeof(struct version));
    ASSERT(object->versions_count < object->versions_capacity);
    memmove(&object->versions[at + 1], &object->versions[at],
            (object->versions_count - at) * sizeof(struct version));
    object->versions[at] = *version;
    object->versions_count++;
    object_rank(object, arena);
    return object_find(object, version->dot) != NULL;
}

void object_prune_residual(struct object *object, const struct dotset *vector)
{
    uint32_t kept = 0;

    for (uint32_t i = 0; i < object->residual_count; i++) {
        if (!dotset_has(vector, object->residual[i])) {
            object->residual[kept++] = object->residual[i];
        }
    }
    object->residual_count = kept;
}

unsigned object_expire(struct object *object, int64_t before_ms, struct arena *arena)
{
    unsigned expired = 0;

    for (uint32_t i = 0; i < object->versions_count; i++) {
        struct version *version = &object->versions[i];
        if (version->kind == VERSION_VALUE && version->expiry_ms != 0 &&
            version->expiry_ms <= before_ms) {
            version_make_tombstone(version);
            expired++;
        }
    }
    if (expired > 0) {
        object_rank(object, arena);
    }
    ASSERT(expired == 0 || object->versions_count > 0);
    return expired;
}

void base_encode(struct rank base, struct buf *out)
{
    buf_put_varint(out, base.timestamp);
    if (base.timestamp != 0) {
        buf_put_be64(out, base.origin.actor);
        buf_put_varint(out, base.origin.counter);
        buf_put_varint(out, base.revision);
    }
}

/* Append all of a version but the bytes of its payload. */
static inline void encode_start(const struct version *version, struct buf *out)
{
    ASSERT(version->dot.counter > 0);
    buf_put_be64(out, version->dot.actor);
    buf_put_varint(out, version->dot.counter);
    buf_put_be64(out, version->timestamp);
    buf_put_be64(out, (uint64_t)version->expiry_ms);
    buf_put_u8(out, version_kind_byte(version));
    buf_put_u8(out, version->flags);
    if (version->flags & VERSION_HAS_ORIGIN) {
        buf_put_be64(out, version->origin.actor);
        buf_put_varint(out, version->origin.counter);
        buf_put_varint(out, version->revision);
    }
    if (version->flags & VERSION_HAS_BASE) {
        base_encode(version->base, out);
    }
    buf_put_varint(out, version_payload_size(version));
}

void version_encode(const struct version *version, struct buf *out)
{
    ASSERT(!version->payload_absent);
    encode_start(version, out);
    buf_put_bytes(out, version->payload);
}

/* Append a record, or its metadata if `separate` is not NULL. */
static void encode_record(const struct object *object, const struct version *separate,
                          struct bytes key, struct buf *out)
{
    ASSERT(!object_is_empty(object));
    size_t start = out->size;

    buf_put_u8(out, separate != NULL ? OBJECT_FORMAT_METADATA : OBJECT_FORMAT);
    buf_put_be64(out, 0); /* The checksum and the size are filled in below. */
    if (separate != NULL) {
        buf_put_be32(out, 0);
        buf_put_be64(out, version_payload_hash(separate));
    }
    buf_put_varint(out, object->versions_count);
    for (uint32_t i = 0; i < object->versions_count; i++) {
        (&object->versions[i] == separate ? encode_start : version_encode)(&object->versions[i],
                                                                           out);
    }
    buf_put_varint(out, object->residual_count);
    for (uint32_t i = 0; i < object->residual_count; i++) {
        buf_put_be64(out, object->residual[i].actor);
        buf_put_varint(out, object->residual[i].counter);
    }
    struct bytes rest = {out->data + start + 9, out->size - start - 9};
    if (separate != NULL) {
        be32_set(out->data + start + HEADER_SIZE, (uint32_t)(out->size - start));
    }
    be64_set(out->data + start + 1, hash_xxh3_2(key, rest));
}

void object_encode(const struct object *object, struct bytes key, struct buf *out)
{
    encode_record(object, NULL, key, out);
}

void object_encode_metadata(const struct object *object, struct bytes key, struct buf *out)
{
    ASSERT(object_separate(object) != NULL);
    encode_record(object, object_separate(object), key, out);
}

struct bytes object_split(struct bytes *record)
{
    size_t size = record->size;

    if (!object_is_metadata(*record) || size < HEADER_SIZE + sizeof(uint32_t)) {
        return (struct bytes){NULL, 0};
    }
    record->size = MIN((size_t)be32_at(record->data + HEADER_SIZE), size);
    return (struct bytes){record->data + record->size, size - record->size};
}

struct bytes object_header(struct bytes record)
{
    return (struct bytes){record.data, MIN(record.size, 1 + sizeof(uint64_t))};
}

static struct dot dot_decode(struct reader *in)
{
    struct dot dot = {reader_be64(in), 0};

    dot.counter = reader_varint(in);
    in->failed = in->failed || dot.counter == 0 || dot.counter > DOT_COUNTER_MAX;
    return dot;
}

struct rank base_decode(struct reader *in)
{
    struct rank base = {.timestamp = reader_varint(in)};

    if (base.timestamp != 0) {
        base.origin = dot_decode(in);
        base.revision = reader_varint(in);
        in->failed = in->failed || base.timestamp > TIMESTAMP_MAX;
    }
    return base;
}

/* Read a version. If `*hash` is not 0, a separate version has no payload, and takes that hash. */
static inline void decode_version(struct reader *in, uint64_t *hash, struct version *version)
{
    *version = (struct version){0};
    version->dot = dot_decode(in);
    version->timestamp = reader_be64(in);
    in->failed = in->failed || version->timestamp > TIMESTAMP_MAX;
    version->expiry_ms = (int64_t)reader_be64(in);
    uint8_t kind = reader_u8(in);
    version->flags = reader_u8(in);
    version->kind = kind & ((1U << TYPE_SHIFT) - 1);
    version->type = kind >> TYPE_SHIFT;
    in->failed = in->failed || !version_is_known(version);
    if (version->flags & VERSION_HAS_ORIGIN) {
        version->origin = dot_decode(in);
        version->revision = reader_varint(in);
    }
    if (version->flags & VERSION_HAS_BASE) {
        version->base = base_decode(in);
    }
    version->payload_size = reader_varint(in);
    if (*hash != 0 && version_is_separate(version)) {
        in->failed = in->failed || version->payload_size > OBJECT_SIZE_MAX;
        version->payload_absent = true;
        version->payload_hash = *hash;
        *hash = 0;
        return;
    }
    version->payload = reader_bytes(in, (size_t)version->payload_size);
    in->failed =
        in->failed || (version->kind == VERSION_CONVERGENT && !convergent_is_valid(version));
}

void version_decode(struct reader *in, struct version *version)
{
    decode_version(in, &(uint64_t){0}, version);
}

enum err object_decode_verified(struct bytes record, struct arena *arena, struct object *out)
{
    struct reader in = reader_of(record);
    struct object object = {0};
    uint64_t hash = 0;

    (void)reader_bytes(&in, HEADER_SIZE);
    if (object_is_metadata(record)) {
        (void)reader_be32(&in);
        hash = reader_be64(&in) | 1;
    }
    uint64_t versions = reader_varint(&in);
    if (in.failed || versions > reader_left(&in) / VERSION_SIZE_MIN) {
        return ERR_MALFORMED;
    }
    object.versions_capacity = (uint32_t)versions + 2; /* Spare capacity for a write. */
    object.versions = ARENA_ARRAY(arena, struct version, object.versions_capacity);
    for (; object.versions_count < versions; object.versions_count++) {
        decode_version(&in, &hash, &object.versions[object.versions_count]);
    }
    uint64_t residual = reader_varint(&in);
    if (in.failed || residual > reader_left(&in) / 9) {
        return ERR_MALFORMED;
    }
    object.residual_capacity = (uint32_t)residual;
    object.residual = ARENA_ARRAY(arena, struct dot, residual);
    for (; object.residual_count < residual; object.residual_count++) {
        object.residual[object.residual_count] = dot_decode(&in);
    }
    if (in.failed || hash != 0) { /* Any bytes that are left are the extension. */
        return ERR_MALFORMED;
    }
    *out = object;
    return OK;
}

enum err object_verify(struct bytes record, struct bytes key)
{
    (void)object_split(&record);
    struct reader in = reader_of(record);

    uint8_t format = reader_u8(&in);
    uint64_t checksum = reader_be64(&in);
    if (in.failed) {
        return ERR_MALFORMED;
    }
    if (format != OBJECT_FORMAT && format != OBJECT_FORMAT_METADATA) {
        return ERR_UNSUPPORTED;
    }
    if (checksum != hash_xxh3_2(key, (struct bytes){in.at, reader_left(&in)}) &&
        !MUTANT(checksum_ignored)) {
        return ERR_CORRUPT;
    }
    return OK;
}

enum err object_decode_metadata(struct bytes record, struct bytes key, struct arena *arena,
                                struct object *out)
{
    enum err err = object_verify(record, key);

    (void)object_split(&record);
    return err == OK ? object_decode_verified(record, arena, out) : err;
}

bool object_matches_payload(const struct object *object, struct bytes payload)
{
    const struct version *separate = object_separate(object);

    return payload.size == separate->payload_size &&
           (hash_payload(payload) == separate->payload_hash || MUTANT(payload_hash_ignored));
}

void object_attach_payload(struct object *object, struct bytes payload)
{
    struct version *separate = object_separate(object);

    ASSERT(payload.size == separate->payload_size);
    separate->payload = payload;
    separate->payload_absent = false;
}

enum err object_decode(struct bytes record, struct bytes key, struct arena *arena,
                       struct object *out)
{
    if (!object_is_metadata(record)) {
        return object_decode_metadata(record, key, arena, out);
    }
    struct bytes payload = object_split(&record);
    struct object object;
    enum err err = object_decode_metadata(record, key, arena, &object);
    if (err != OK || !object_matches_payload(&object, payload)) {
        return err != OK ? err : ERR_CORRUPT;
    }
    object_attach_payload(&object, payload);
    *out = object;
    return OK;
}

bool object_has_siblings(const struct object *object, const struct version *value, int64_t wall_ms)
{
    uint32_t count = version_is_head(value);
    bool is_causal = false;

    for (uint32_t i = 0; i < object->versions_count; i++) {
        const struct version *version = &object->versions[i];
        if (version->kind == VERSION_VALUE && !version_is_head(version) &&
            !version_is_gone(version, wall_ms)) {
            is_causal |= (version->flags & VERSION_CAUSAL) != 0;
            count++;
        }
    }
    return is_causal && count > 1;
}
