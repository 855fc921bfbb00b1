/* redis/types/zset/zset.h - a sorted set: members with scores, stored in one collection.
 *
 * Each member is two elements of the collection (redis/types/collection.h):
 *
 *     member index    key: 0 | hash u32 | member     value: score
 *     score index     key: 1 | score | member        value: empty
 *
 * A stored score is 8 bytes whose order is the order of the numbers. The n members therefore have
 * the collection's ranks n to 2n - 1 in the order of the sorted set, and a rank or the bound of a
 * range costs one descent of the tree. Ranks in this header count members, from 0.
 *
 * Callers open and save the collection with the functions of collection.h. Memory comes from
 * data_arena, and a malformed element ends the transaction. Pure. */
#pragma once

#include "redis/types/collection.h"

struct zset_entry {
    struct bytes member;
    double score;
};

/* The `count` members from rank `first` on. */
struct zset_range {
    uint64_t first, count;
};

/* The members of a range. The sorted set must not change while an iterator is in use. */
struct zset_iterator {
    struct collection_iterator elements;
};

/* ---- Members ---- */

/* Return the number of members. */
uint64_t zset_count(const struct collection *zset);
/* Return true if `member` exists, and then set `*score`. */
bool zset_get(struct data_call *call, struct collection *zset, struct bytes member, double *score);
/* Add a member or change its score, which must not be NaN. Return true if the member is new. A
 * score of -0 is stored as 0. */
bool zset_put(struct data_call *call, struct collection *zset, struct zset_entry entry);
/* Remove a member. Return true if it existed. */
bool zset_remove(struct data_call *call, struct collection *zset, struct bytes member);
/* Return a score in its stored form. */
struct bytes zset_encode_score(struct data_call *call, double score);
/* Return the score in the value of an element of the member index. */
double zset_decode_score(struct collection *zset, struct bytes stored);
/* Return the member and the score in the key of an element of the score index. */
struct zset_entry zset_decode_score_key(struct collection *zset, struct bytes key);

/* ---- Ranks. Each rank and range must be within the sorted set. ---- */

/* Return the number of members that sort before `entry`, which need not exist. */
uint64_t zset_rank(struct data_call *call, struct collection *zset, struct zset_entry entry);
/* Return the number of members with a score below `score`, or with `or_equal` up to `score`. */
uint64_t zset_count_below(struct collection *zset, double score, bool or_equal);
/* Return the member at `rank`. */
struct zset_entry zset_at(struct collection *zset, uint64_t rank);
/* Iterate over `range`, from its last member if `backward` is set. */
struct zset_iterator zset_iterate(struct collection *zset, struct zset_range range, bool backward);
/* Set `*entry` to the next member. Return false at the end. */
bool zset_next(struct zset_iterator *iterator, struct zset_entry *entry);
/* Remove the members of `range`. */
void zset_remove_range(struct data_call *call, struct collection *zset, struct zset_range range);
