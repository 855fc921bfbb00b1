/* cli/bulk/key_sample.c - a sample of bounded size of the keys that a loader has written. */
#include "cli/bulk/key_sample.h"

#include "base/hash.h"

/* The first keys of all databases fit, even if they are as long as a key can be. */
enum { SIZE_MAX_BYTES = 16 << 20 };

void key_sample_init(struct key_sample *sample)
{
    *sample = (struct key_sample){.hash_max = UINT64_MAX};
    buf_init(&sample->keys, SIZE_MAX);
    map_init(&sample->hashes);
    map_init(&sample->deleted);
}

void key_sample_release(struct key_sample *sample)
{
    buf_release(&sample->keys);
    map_release(&sample->hashes);
    map_release(&sample->deleted);
}

bool key_sample_has_all(const struct key_sample *sample)
{
    return sample->hash_max == UINT64_MAX;
}

bool key_sample_next(struct reader *keys, struct sampled_key *key)
{
    if (reader_left(keys) == 0) {
        return false;
    }
    key->database = reader_u8(keys);
    key->is_first = reader_u8(keys) != 0;
    key->expiry_ms = (int64_t)reader_be64(keys);
    key->name = reader_sized(keys);
    return true;
}

/* Store a key if the sample wants it, and return true then. */
static bool put(struct key_sample *sample, const struct sampled_key *key)
{
    uint64_t hash = hash_seeded(key->name, key->database);

    if ((!key->is_first && hash > sample->hash_max) || map_get(&sample->hashes, hash) != NULL) {
        return false;
    }
    (void)map_set(&sample->hashes, hash, sample);
    buf_put_u8(&sample->keys, (uint8_t)key->database);
    buf_put_u8(&sample->keys, key->is_first);
    buf_put_be64(&sample->keys, (uint64_t)key->expiry_ms);
    buf_put_sized(&sample->keys, key->name);
    return true;
}

static void halve(struct key_sample *sample)
{
    struct buf old = sample->keys;
    struct sampled_key key;

    sample->hash_max /= 2;
    buf_init(&sample->keys, SIZE_MAX);
    map_release(&sample->hashes);
    map_init(&sample->hashes);
    for (struct reader in = reader_of(buf_bytes(&old)); key_sample_next(&in, &key);) {
        (void)put(sample, &key);
    }
    buf_release(&old);
}

void key_sample_add(struct key_sample *sample, struct sampled_key key)
{
    ASSERT(key.database < OPTIONS_DATABASES_COUNT);
    (void)map_remove(&sample->deleted, hash_seeded(key.name, key.database));
    key.is_first = sample->first_counts[key.database] < KEY_SAMPLE_FIRST_COUNT;
    if (!put(sample, &key)) {
        return;
    }
    sample->first_counts[key.database] += key.is_first;
    if (sample->hashes.count > KEY_SAMPLE_COUNT_MAX || sample->keys.size > SIZE_MAX_BYTES) {
        halve(sample);
    }
}

void key_sample_delete(struct key_sample *sample, unsigned database, struct bytes name)
{
    uint64_t hash = hash_seeded(name, database);

    if (map_get(&sample->hashes, hash) != NULL) {
        (void)map_set(&sample->deleted, hash, sample);
    }
}

bool key_sample_is_deleted(const struct key_sample *sample, const struct sampled_key *key)
{
    return map_get(&sample->deleted, hash_seeded(key->name, key->database)) != NULL;
}
