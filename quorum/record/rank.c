/* quorum/record/rank.c - the position of a version in the order of its key, without its dot. */
#include "quorum/record/rank.h"

struct rank rank_of(const struct version *version)
{
    return (struct rank){version->timestamp, version_origin(version), version->revision};
}

int rank_compare(struct rank a, struct rank b)
{
    if (a.timestamp != b.timestamp) {
        return a.timestamp < b.timestamp ? -1 : 1;
    }
    if (!dot_equal(a.origin, b.origin)) {
        return dot_compare(a.origin, b.origin);
    }
    return a.revision < b.revision ? -1 : a.revision > b.revision;
}

struct rank rank_max(struct rank a, struct rank b)
{
    return rank_compare(a, b) >= 0 ? a : b;
}

struct rank rank_highest(const struct version *versions, uint32_t count)
{
    struct rank highest = RANK_BOTTOM;

    for (uint32_t i = 0; i < count; i++) {
        highest = rank_max(highest, rank_of(&versions[i]));
    }
    return highest;
}

struct rank rank_to_exceed(const struct object *object)
{
    struct rank rank = rank_highest(object->versions, object->versions_count);

    for (uint32_t i = 0; i < object->versions_count; i++) {
        const struct version *version = &object->versions[i];
        /* Only a higher timestamp ends a counter. With the lowest origin, the result is still below
         * every plain write that has this timestamp. */
        if (version->kind == VERSION_COUNTER && version->timestamp >= rank.timestamp) {
            rank = (struct rank){version->timestamp + 1, RANK_BOTTOM.origin, 0};
        }
    }
    return rank;
}

bool rank_is_plain(struct rank rank)
{
    return rank.revision == 0 && !dot_equal(rank.origin, RANK_BOTTOM.origin);
}

int64_t rank_written_ms(struct rank rank)
{
    bool is_at_horizon = rank.revision > 0 && dot_equal(rank.origin, RANK_BOTTOM.origin);
    int64_t timestamp_ms = (int64_t)(rank.timestamp >> 16);

    return timestamp_ms + (is_at_horizon && timestamp_ms > 0 ? RANK_HORIZON_MS : 0);
}

int64_t object_written_ms(const struct object *object)
{
    return rank_written_ms(rank_highest(object->versions, object->versions_count));
}

struct rank rank_for_forwarding(uint64_t actor, uint64_t timestamp)
{
    return (struct rank){timestamp, {actor, DOT_COUNTER_ISSUED_MAX - timestamp % (1ULL << 48)}, 0};
}

bool rank_is_forwarded(struct rank rank)
{
    return rank_compare(rank, rank_for_forwarding(rank.origin.actor, rank.timestamp)) == 0;
}

struct dot rank_dot_in(struct rank rank, const struct object *object)
{
    for (uint32_t i = 0; i < object->versions_count; i++) {
        if (rank_compare(rank_of(&object->versions[i]), rank) == 0) {
            return object->versions[i].dot;
        }
    }
    return rank.origin;
}

void rank_assign(struct version *version, struct rank rank)
{
    ASSERT(rank.origin.counter != 0);
    version->timestamp = rank.timestamp;
    version->origin = rank.origin;
    version->revision = rank.revision;
    version->flags |= VERSION_HAS_ORIGIN | (rank_is_plain(rank) ? 0 : VERSION_TRANSACTIONAL);
}

void rank_encode(struct rank rank, uint8_t out[RANK_SIZE])
{
    be64_set(out, rank.timestamp);
    be64_set(out + 8, rank.origin.actor);
    be64_set(out + 16, rank.origin.counter);
    be64_set(out + 24, rank.revision);
}

bool rank_decode(struct bytes bytes, struct rank *out)
{
    if (bytes.size != RANK_SIZE) {
        return false;
    }
    const uint8_t *at = bytes.data;
    struct rank rank = {be64_at(at), {be64_at(at + 8), be64_at(at + 16)}, be64_at(at + 24)};
    if (rank.origin.counter == 0 || rank.origin.counter > DOT_COUNTER_MAX) {
        return false;
    }
    *out = rank;
    return true;
}
