#include "redis/activity/hot_keys.h"

#include "base/hash.h"

void hot_keys_add(struct hot_keys *sketch, uint64_t seed, uint8_t database, struct bytes name)
{
    uint64_t hash = hash_seeded(name, seed + database);
    struct hot_keys_bucket *bucket = &sketch->buckets[hash % HOT_KEYS_BUCKETS];

    if (bucket->hash == hash) {
        bucket->votes++;
        bucket->key.count++;
    } else if (bucket->votes > 0) {
        bucket->votes--;
    } else {
        bucket->hash = hash;
        bucket->votes = bucket->key.count = 1;
        bucket->key.database = database;
        bucket->key.size = name.size;
        if (name.size > 0) {
            memcpy(bucket->key.name, name.data, hot_keys_name(&bucket->key).size);
        }
    }
}

void hot_keys_take(struct hot_keys *sketch, uint64_t count_min, struct hot_keys_top *top)
{
    ASSERT(count_min > 0);
    top->count = 0;
    for (unsigned i = 0; i < HOT_KEYS_BUCKETS; i++) {
        struct hot_keys_bucket *bucket = &sketch->buckets[i];
        if (bucket->key.count >= count_min) {
            hot_keys_rank(top, &bucket->key);
        }
        bucket->hash = bucket->votes = bucket->key.count = 0;
    }
}

void hot_keys_rank(struct hot_keys_top *top, const struct hot_key *key)
{
    unsigned at = top->count;

    for (; at > 0 && top->keys[at - 1].count < key->count; at--) {
        if (at < HOT_KEYS_TOP) {
            top->keys[at] = top->keys[at - 1];
        }
    }
    if (at < HOT_KEYS_TOP) {
        top->keys[at] = *key;
        top->count += top->count < HOT_KEYS_TOP;
    }
}

struct bytes hot_keys_name(const struct hot_key *key)
{
    return (struct bytes){key->name, (size_t)MIN(key->size, (uint64_t)HOT_KEY_NAME_MAX)};
}
