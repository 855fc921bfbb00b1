/* quorum/record/sibling.c - the rule for keys on which causal and plain writes meet. */
#include "quorum/record/sibling.h"

#include "base/mutant.h"
#include "quorum/record/convergent.h"
#include "quorum/record/rank.h"

/* -- Floors. */

static bool is_plain(const struct version *version)
{
    return version->kind <= VERSION_VALUE && (version->flags & VERSION_CAUSAL) == 0;
}

bool object_has_floor(const struct object *object)
{
    for (uint32_t i = 0; i < object->versions_count; i++) {
        if (version_has_floor(&object->versions[i]) ||
            object->versions[i].kind == VERSION_TTL_MARK) {
            return true;
        }
    }
    return false;
}

void version_set_floor(struct version *version, struct rank floor)
{
    version->flags |= VERSION_CAUSAL | VERSION_HAS_BASE;
    version->base = floor;
}

struct rank version_floor(const struct version *version)
{
    if (is_plain(version)) {
        return rank_of(version);
    }
    if (version->kind == VERSION_CONVERGENT && convergent_floor(version) != 0) {
        return (struct rank){convergent_floor(version), {UINT64_MAX, 1}, 0};
    }
    return version_has_floor(version) && !MUTANT(floor_not_inherited) ? version->base
                                                                      : (struct rank){0};
}

struct rank version_first_rank(const struct version *version)
{
    struct rank rank = rank_of(version);

    if ((version->flags & VERSION_HAS_BASE) != 0) {
        return version->base;
    }
    if ((version->flags & VERSION_TRANSACTIONAL) == 0) {
        rank.revision = 0;
    }
    return rank;
}

/* -- What a version does to another. */

bool version_removes(const struct version *held, const struct version *version)
{
    if (version_compare_rank(held, version) <= 0) {
        return false;
    }
    if (held->kind > VERSION_VALUE || version->kind > VERSION_VALUE) {
        return held->kind == VERSION_TTL_MARK && version->kind == VERSION_TTL_MARK &&
               dot_equal(held->origin, version->origin);
    }
    if ((version->flags & VERSION_CAUSAL) != 0 && !version_has_floor(version)) {
        return version->kind == VERSION_TOMBSTONE || MUTANT(sibling_merge);
    }
    if (!version_has_floor(held)) {
        return is_plain(version) || (is_plain(held) && !MUTANT(plain_write_spares_siblings));
    }
    if (version->kind == VERSION_TOMBSTONE &&
        version_has_floor(version)) { /* Only its floor acts. */
        return rank_compare(version->base, held->base) <= 0;
    }
    return rank_compare(rank_of(version), held->base) <= 0 || MUTANT(sibling_merge) ||
           (is_plain(version) && MUTANT(causal_write_removes_plain));
}

/* A collection cannot be a sibling, because its pages are collected once it is not the newest. */
bool version_ends(const struct version *held, const struct version *version)
{
    return version->kind == VERSION_VALUE && is_plain(version) && version_has_floor(held) &&
           version_compare_rank(held, version) > 0 &&
           (version_is_head(version) ||
            (rank_compare(version_first_rank(version), held->base) <= 0 &&
             !MUTANT(ttl_update_escapes_floor)));
}

bool object_outranks(const struct object *object, const struct version *version)
{
    struct version lowest = *version; /* Of all copies of its write. */

    ASSERT((version->flags & VERSION_HAS_ORIGIN) != 0);
    lowest.dot = (struct dot){0};
    for (uint32_t i = 0; i < object->versions_count; i++) {
        if (version_removes(&object->versions[i], &lowest)) {
            return true;
        }
    }
    return false;
}

void siblings_rank(struct object *object)
{
    for (uint32_t i = 0; i < object->versions_count; i++) {
        const struct version *acting = &object->versions[i];
        bool acts = acting->kind == VERSION_TTL_MARK || is_plain(acting);
        for (uint32_t j = 0; j < object->versions_count && acts; j++) {
            if (mark_belongs_to(acting, &object->versions[j])) {
                object->versions[j].expiry_ms = acting->expiry_ms;
            } else if (version_ends(&object->versions[j], acting)) {
                version_make_tombstone(&object->versions[i]);
            }
        }
    }
}

/* -- Marks. */

struct version mark_make(struct rank rank, int64_t expiry_ms)
{
    return (struct version){.kind = VERSION_TTL_MARK,
                            .flags = VERSION_CAUSAL | VERSION_HAS_ORIGIN,
                            .timestamp = rank.timestamp,
                            .origin = rank.origin,
                            .revision = rank.revision + 1,
                            .expiry_ms = expiry_ms};
}

bool mark_belongs_to(const struct version *mark, const struct version *value)
{
    return mark->kind == VERSION_TTL_MARK && version_is_sibling(value) &&
           dot_equal(mark->origin, value->dot);
}

struct rank sibling_marked_rank(const struct object *object, const struct version *value)
{
    struct rank rank = {value->timestamp, value->dot, value->revision};

    for (uint32_t i = 0; i < object->versions_count; i++) {
        if (mark_belongs_to(&object->versions[i], value)) {
            rank = rank_max(rank, rank_of(&object->versions[i]));
        }
    }
    return rank;
}

void object_prune_marks(struct object *object, const struct dotset *vector)
{
    for (uint32_t i = object->versions_count; i > 0; i--) {
        const struct version *mark = &object->versions[i - 1];
        if (mark->kind == VERSION_TTL_MARK && object_find(object, mark->origin) == NULL &&
            object_covers(object, vector, mark->origin) && !MUTANT(mark_outlives_value)) {
            object_remove(object, mark->dot);
        }
    }
}

bool sibling_is_dead(const struct object *object, const struct version *version, int64_t wall_ms)
{
    if (version->kind != VERSION_TTL_MARK) {
        return version_is_sibling(version) && version_is_gone(version, wall_ms);
    }
    for (uint32_t i = 0; i < object->versions_count; i++) {
        if (mark_belongs_to(version, &object->versions[i]) &&
            !version_is_gone(&object->versions[i], wall_ms)) {
            return false;
        }
    }
    return true;
}

bool object_has_dead_sibling(const struct object *object, int64_t wall_ms)
{
    for (uint32_t i = 0; i < object->versions_count; i++) {
        const struct version *version = &object->versions[i];
        if ((version->flags & VERSION_CAUSAL) != 0 && sibling_is_dead(object, version, wall_ms)) {
            return true;
        }
    }
    return false;
}

int64_t sibling_unannounced_ms(const struct object *object, int64_t wall_ms)
{
    int64_t expired_ms = 0;
    uint64_t announced_ms = 0; /* The revision of any other tombstone is far lower. */
    bool has_value = false;

    for (uint32_t i = 0; i < object->versions_count; i++) {
        const struct version *version = &object->versions[i];
        if (version->kind == VERSION_TOMBSTONE) {
            announced_ms = MAX(announced_ms, version->revision);
        } else if (version->kind == VERSION_VALUE && !version_is_gone(version, wall_ms)) {
            has_value = true;
        } else if (version_is_sibling(version)) {
            expired_ms = MAX(expired_ms, version->expiry_ms);
        }
    }
    return has_value && (uint64_t)expired_ms > announced_ms ? expired_ms : 0;
}
