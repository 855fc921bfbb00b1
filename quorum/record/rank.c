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
        if (versions[i].kind != VERSION_INTENT) {
            highest = rank_max(highest, rank_of(&versions[i]));
        }
    }
    return highest;
}

int64_t rank_written_ms(struct rank rank)
{
    bool ends_gap = rank.revision > 0 && dot_equal(rank.origin, RANK_BOTTOM.origin);
    int64_t timestamp_ms = (int64_t)(rank.timestamp >> 16);

    return timestamp_ms + (ends_gap && timestamp_ms > 0 ? RANK_GAP_MS : 0);
}

void rank_assign(struct version *version, struct rank rank)
{
    ASSERT(rank.origin.counter != 0);
    version->timestamp = rank.timestamp;
    version->origin = rank.origin;
    version->revision = rank.revision;
    version->flags |= VERSION_TTL_UPDATE | VERSION_TRANSACTIONAL;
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
