/* quorum/record/key_state.c - identifies the committed contents of a key, without its value. */
#include "quorum/record/key_state.h"

#include "base/hash.h"
#include "quorum/record/sibling.h"

static uint64_t digest_of(const struct object *object)
{
    uint64_t digest = 0;

    for (uint32_t i = 0; i < object->versions_count; i++) {
        const struct version *version = &object->versions[i];
        uint8_t encoded[17] = {version->kind};
        be64_set(encoded + 1, version->dot.actor);
        be64_set(encoded + 9, version->dot.counter);
        digest += hash_xxh3((struct bytes){encoded, sizeof(encoded)});
    }
    return digest;
}

struct key_state key_state_of(const struct object *object)
{
    const struct version *top = NULL;

    for (uint32_t i = 0; i < object->versions_count; i++) {
        const struct version *version = &object->versions[i];
        if (version->kind > VERSION_VALUE || version_is_sibling(version) ||
            (version_has_floor(version) && object->versions_count > 1)) {
            return (struct key_state){.kind = KEY_STATE_MERGED, .digest = digest_of(object)};
        }
        if (top == NULL || version_compare_rank(version, top) > 0) {
            top = version;
        }
    }
    if (top == NULL) {
        return (struct key_state){.kind = KEY_STATE_ABSENT};
    }
    return (struct key_state){
        .kind = top->kind == VERSION_VALUE ? KEY_STATE_VALUE : KEY_STATE_ABSENT,
        .rank = rank_of(top),
    };
}

bool key_state_equal(const struct key_state *a, const struct key_state *b)
{
    if (a->kind != b->kind || a->kind == KEY_STATE_UNKNOWN) {
        return false;
    }
    return a->kind == KEY_STATE_ABSENT ||
           (rank_compare(a->rank, b->rank) == 0 && a->digest == b->digest);
}

bool key_state_supersedes(const struct key_state *reported, const struct key_state *read)
{
    bool has_rank = (reported->kind == KEY_STATE_VALUE || reported->kind == KEY_STATE_ABSENT) &&
                    reported->rank.timestamp != 0;
    bool is_older =
        has_rank && read->kind == KEY_STATE_VALUE && rank_compare(reported->rank, read->rank) < 0;

    return !is_older && !key_state_equal(reported, read);
}
