/* txn/commit/record.c - a key's state as a transaction sees it. */
#include "txn/commit/record.h"

#include "base/hash.h"
#include "quorum/env/hlc.h"
#include "quorum/record/counter.h"
#include "quorum/record/key.h"
#include "quorum/record/rank.h"
#include "quorum/record/sibling.h"

static const uint64_t ABSENT = 1ULL << 63; /* In `others` of a stamp. */

/* Return true if `version` is part of the key's value although it is not the winner. */
static bool contributes(const struct object *object, const struct version *version,
                        const struct version *winner, int64_t wall_ms)
{
    if (version->kind == VERSION_COUNTER) {
        return !counter_is_hidden(object, version, wall_ms);
    }
    return (version->kind == VERSION_VALUE || version->kind == VERSION_COUNTER_TTL) &&
           !version_is_gone(version, wall_ms) && !dot_equal(version->dot, winner->dot);
}

static struct bytes sibling_dots(const struct object *object, struct arena *arena)
{
    uint8_t *dots = NULL;
    size_t size = 0;

    for (uint32_t i = 0; i < object->versions_count; i++) {
        const struct version *version = &object->versions[i];
        if (version_is_sibling(version)) {
            if (dots == NULL) {
                dots = arena_alloc(arena, object->versions_count * sizeof(struct dot));
            }
            be64_set(dots + size, version->dot.actor);
            be64_set(dots + size + 8, version->dot.counter);
            size += sizeof(struct dot);
        }
    }
    return (struct bytes){dots, size};
}

struct txn_record txn_record_of(struct bytes key, const struct object *object, int64_t wall_ms,
                                struct arena *arena)
{
    struct txn_record record = {
        .key = key, .rank = rank_to_exceed(object), .siblings = sibling_dots(object, arena)};
    struct version shown;

    if (!object_visible_value(object, wall_ms, arena, &shown)) {
        for (uint32_t i = 0; i < object->versions_count; i++) {
            if (object->versions[i].kind == VERSION_VALUE) {
                record.expiry_ms = MAX(record.expiry_ms, object->versions[i].expiry_ms);
            }
        }
        record.dot = rank_dot_in(record.rank, object);
        return record;
    }
    record.live = true;
    record.type = shown.type;
    record.value = shown.payload;
    record.expiry_ms = shown.expiry_ms;
    record.stamp = (struct txn_stamp){shown.timestamp, version_origin(&shown), shown.revision, 0};
    record.is_causal = version_is_sibling(&shown);
    if (record.is_causal) {
        record.dot = shown.dot;
        record.stamp.revision = sibling_marked_rank(object, &shown).revision;
    } else if ((shown.flags & VERSION_HAS_BASE) != 0) {
        record.first_rank = shown.base;
    }
    for (uint32_t i = 0; i < object->versions_count; i++) {
        const struct version *version = &object->versions[i];
        if (contributes(object, version, &shown, wall_ms)) {
            uint8_t dot[16];
            be64_set(dot, version->dot.actor);
            be64_set(dot + 8, version->dot.counter);
            record.stamp.others += hash_xxh3((struct bytes){dot, sizeof(dot)});
            record.has_siblings |= version->kind == VERSION_VALUE && !version_is_head(&shown) &&
                                   !dot_equal(version_origin(version), record.stamp.origin);
        }
    }
    record.stamp.others &= ~ABSENT;
    return record;
}

/* The wall clock may have jumped forward, and a token that expired early would let its request be
 * applied twice. */
struct txn_record txn_record_at(struct env *env, struct bytes key, const struct object *object,
                                int64_t wall_ms, struct arena *arena)
{
    if (!key_is_token(key)) {
        return txn_record_of(key, object, wall_ms, arena);
    }
    struct txn_record record = txn_record_of(key, object, MIN(wall_ms, wall_clock_ms(env)), arena);
    if (record.live) {
        /* The expiry time is hidden, or a coordinator whose clock has jumped ahead would take the
         * token for expired. */
        record.expiry_ms = 0;
    }
    return record;
}

bool txn_stamp_equal(const struct txn_stamp *a, const struct txn_stamp *b)
{
    return a->timestamp == b->timestamp && dot_equal(a->origin, b->origin) &&
           a->revision == b->revision && a->others == b->others;
}

bool txn_record_same(const struct txn_record *a, const struct txn_record *b)
{
    return a->live == b->live && (!a->live || txn_stamp_equal(&a->stamp, &b->stamp));
}

/* Return true unless the tombstone of `record` was certainly collected before the absent key was
 * read with `stamp`. Such a stamp has the time of that read in `others`. */
static bool is_collected_since(const struct txn_record *record, const struct txn_stamp *stamp)
{
    ASSERT((stamp->others & ABSENT) != 0);
    return record->collected_ms >= (int64_t)(stamp->others & ~ABSENT);
}

static struct rank rank_in(const struct txn_stamp *stamp)
{
    return (struct rank){stamp->timestamp, stamp->origin, stamp->revision};
}

bool txn_record_has_later_delete(const struct txn_record *record, const struct txn_stamp *stamp)
{
    ASSERT(!record->live);
    /* The record may hold a value that has expired only by the caller's clock. That value is still
     * stored, so it has no time of collection. */
    bool is_stored = (record->stamp.others & ABSENT) == 0;

    return (stamp->others & ABSENT) != 0 && (is_stored || is_collected_since(record, stamp)) &&
           rank_compare(rank_in(&record->stamp), rank_in(stamp)) > 0;
}

bool txn_record_is_unchanged(const struct txn_record *record, const struct txn_stamp *stamp)
{
    if (record->live || (stamp->others & ABSENT) == 0) {
        return record->live && txn_stamp_equal(&record->stamp, stamp);
    }
    bool is_unknown = record->stamp.timestamp == 0 && record->collected_ms != 0 &&
                      is_collected_since(record, stamp);
    return !is_unknown && !txn_record_has_later_delete(record, stamp);
}

struct txn_stamp txn_stamp_absent(const struct txn_stamp *stamp, int64_t wall_ms)
{
    return (struct txn_stamp){stamp->timestamp, stamp->origin, stamp->revision,
                              ABSENT | (uint64_t)MAX(wall_ms, 0)};
}

void txn_stamp_encode(const struct txn_stamp *stamp, struct buf *out)
{
    buf_put_be64(out, stamp->timestamp);
    buf_put_be64(out, stamp->origin.actor);
    buf_put_be64(out, stamp->origin.counter);
    buf_put_be64(out, stamp->revision);
    buf_put_be64(out, stamp->others);
}

struct txn_stamp txn_stamp_decode(struct reader *in)
{
    struct txn_stamp stamp;

    stamp.timestamp = reader_be64(in);
    stamp.origin.actor = reader_be64(in);
    stamp.origin.counter = reader_be64(in);
    stamp.revision = reader_be64(in);
    stamp.others = reader_be64(in);
    return stamp;
}
