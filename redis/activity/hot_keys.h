/* redis/activity/hot_keys.h - finds the most frequent keys of a stream, in constant time and space.
 *
 * Keys are hashed to buckets, and each bucket runs the majority vote of Boyer and Moore ("MJRTY",
 * 1991). A key with more than about 1/256 of the stream wins its bucket, unless a hotter key has
 * the same bucket. A count starts when its key takes the bucket, so it is never too high. Pure; a
 * zeroed struct is empty. */
#pragma once

#include "base/bytes.h"

enum { HOT_KEYS_BUCKETS = 256, HOT_KEYS_TOP = 10, HOT_KEY_NAME_MAX = 128 };

struct hot_key {
    uint64_t count;
    uint64_t size; /* Of the whole name. Only its first HOT_KEY_NAME_MAX bytes are kept. */
    uint8_t database;
    uint8_t name[HOT_KEY_NAME_MAX];
};

struct hot_keys {
    struct hot_keys_bucket {
        uint64_t hash, votes;
        struct hot_key key;
    } buckets[HOT_KEYS_BUCKETS];
};

/* The hottest keys, in descending order of their counts. */
struct hot_keys_top {
    struct hot_key keys[HOT_KEYS_TOP];
    unsigned count;
};

/* Count one occurrence of a key. `seed` must be the same until the next hot_keys_take. */
void hot_keys_add(struct hot_keys *sketch, uint64_t seed, uint8_t database, struct bytes name);
/* Set `top` to the hottest keys with a count of at least `count_min`, and empty the sketch. */
void hot_keys_take(struct hot_keys *sketch, uint64_t count_min, struct hot_keys_top *top);
/* Insert a copy of `key` into `top` if it is among the hottest. */
void hot_keys_rank(struct hot_keys_top *top, const struct hot_key *key);
/* Return the part of the name that is kept. The result borrows from `key`. */
struct bytes hot_keys_name(const struct hot_key *key);
