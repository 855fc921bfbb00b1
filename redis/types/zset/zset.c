#include "redis/types/zset/zset.h"

#include "redis/types/member.h"

#include <math.h>
#include <string.h>

enum { SCORE_TAG = MEMBER_TAG + 1, SCORE_SIZE = 8, SCORE_PREFIX_SIZE = 1 + SCORE_SIZE };

#define SIGN_BIT (UINT64_C(1) << 63)

/* ---- Encoding ---- */

/* Map a score to an integer of the same order. IEEE 754 numbers of one sign are ordered like their
 * bits, in reverse if they are negative. */
static uint64_t ordered_bits(double score)
{
    uint64_t bits = 0;

    ASSERT(!isnan(score));
    if (score != 0) {
        memcpy(&bits, &score, sizeof(bits));
    }
    return (bits & SIGN_BIT) != 0 ? ~bits : bits | SIGN_BIT;
}

struct bytes zset_encode_score(struct data_call *call, double score)
{
    uint8_t *stored = arena_alloc(data_arena(call), SCORE_SIZE);

    be64_set(stored, ordered_bits(score));
    return (struct bytes){stored, SCORE_SIZE};
}

double zset_decode_score(struct collection *zset, struct bytes stored)
{
    if (stored.size != SCORE_SIZE) {
        collection_fail_corrupt(zset);
    }
    uint64_t ordered = be64_at(stored.data);
    uint64_t bits = (ordered & SIGN_BIT) != 0 ? ordered & ~SIGN_BIT : ~ordered;
    double score;
    memcpy(&score, &bits, sizeof(score));
    if (isnan(score)) {
        collection_fail_corrupt(zset);
    }
    return score;
}

static struct bytes score_key(struct data_call *call, struct zset_entry entry)
{
    struct buf key = arena_buf(data_arena(call), SCORE_PREFIX_SIZE + entry.member.size);

    buf_put_u8(&key, SCORE_TAG);
    buf_put_be64(&key, ordered_bits(entry.score));
    data_append(call, &key, entry.member);
    return buf_bytes(&key);
}

struct zset_entry zset_decode_score_key(struct collection *zset, struct bytes key)
{
    if (key.size < SCORE_PREFIX_SIZE || key.data[0] != SCORE_TAG) {
        collection_fail_corrupt(zset);
    }
    return (struct zset_entry){
        .member = {key.data + SCORE_PREFIX_SIZE, key.size - SCORE_PREFIX_SIZE},
        .score = zset_decode_score(zset, (struct bytes){key.data + 1, SCORE_SIZE}),
    };
}

/* Remove an element that the other index refers to. */
static void remove_indexed(struct collection *zset, struct bytes key)
{
    if (!collection_remove(zset, key)) {
        collection_fail_corrupt(zset);
    }
}

/* ---- Members ---- */

uint64_t zset_count(const struct collection *zset)
{
    return collection_count(zset) / 2;
}

static bool get_by_key(struct collection *zset, struct bytes key, double *score)
{
    struct bytes stored;

    if (!collection_get(zset, key, &stored)) {
        return false;
    }
    *score = zset_decode_score(zset, stored);
    return true;
}

bool zset_get(struct data_call *call, struct collection *zset, struct bytes member, double *score)
{
    return get_by_key(zset, member_key(call, member), score);
}

bool zset_put(struct data_call *call, struct collection *zset, struct zset_entry entry)
{
    struct bytes by_member = member_key(call, entry.member);
    struct bytes by_score = score_key(call, entry);
    struct zset_entry old = {.member = entry.member};
    bool exists = get_by_key(zset, by_member, &old.score);

    if (exists) {
        remove_indexed(zset, score_key(call, old));
    }
    (void)collection_put(zset, by_member, (struct bytes){by_score.data + 1, SCORE_SIZE});
    (void)collection_put(zset, by_score, BYTES_LITERAL(""));
    return !exists;
}

bool zset_remove(struct data_call *call, struct collection *zset, struct bytes member)
{
    struct bytes by_member = member_key(call, member);
    struct zset_entry entry = {.member = member};

    if (!get_by_key(zset, by_member, &entry.score)) {
        return false;
    }
    remove_indexed(zset, by_member);
    remove_indexed(zset, score_key(call, entry));
    return true;
}

/* ---- Ranks ---- */

static uint64_t rank_of_score_key(struct collection *zset, struct bytes key)
{
    uint64_t count = zset_count(zset);
    uint64_t rank = collection_rank(zset, key);

    if (rank < count || rank > 2 * count) {
        collection_fail_corrupt(zset);
    }
    return rank - count;
}

uint64_t zset_rank(struct data_call *call, struct collection *zset, struct zset_entry entry)
{
    return rank_of_score_key(zset, score_key(call, entry));
}

uint64_t zset_count_below(struct collection *zset, double score, bool or_equal)
{
    uint8_t key[SCORE_PREFIX_SIZE] = {SCORE_TAG};

    be64_set(key + 1, ordered_bits(score) + or_equal);
    return rank_of_score_key(zset, (struct bytes){key, sizeof(key)});
}

struct zset_entry zset_at(struct collection *zset, uint64_t rank)
{
    return zset_decode_score_key(zset, collection_at(zset, zset_count(zset) + rank).key);
}

struct zset_iterator zset_iterate(struct collection *zset, struct zset_range range, bool backward)
{
    return (struct zset_iterator){
        collection_iterate(zset, zset_count(zset) + range.first, range.count, backward)};
}

bool zset_next(struct zset_iterator *iterator, struct zset_entry *entry)
{
    struct element element;

    if (!collection_next(&iterator->elements, &element)) {
        return false;
    }
    *entry = zset_decode_score_key(iterator->elements.collection, element.key);
    return true;
}

void zset_remove_range(struct data_call *call, struct collection *zset, struct zset_range range)
{
    uint64_t count = zset_count(zset);

    if (range.count == 0) {
        return;
    }
    if (range.count == count) {
        collection_remove_range(zset, 0, collection_count(zset));
        return;
    }
    struct bytes *members = data_alloc_array(call, range.count, sizeof(struct bytes));
    struct zset_iterator iterator = zset_iterate(zset, range, false);
    struct zset_entry entry;
    for (uint64_t i = 0; zset_next(&iterator, &entry); i++) {
        members[i] = entry.member;
    }
    collection_remove_range(zset, count + range.first, range.count);
    for (uint64_t i = 0; i < range.count; i++) {
        remove_indexed(zset, member_key(call, members[i]));
    }
}
