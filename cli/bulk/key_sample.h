/* cli/bulk/key_sample.h - a sample of bounded size of the keys that a loader has written.
 *
 * The sample has all keys until it is full, and then keeps the half with the lowest hashes, again
 * and again. The first keys of each database always stay, because every flush deletes them. Pure.
 */
#pragma once

#include "base/bytes.h"
#include "base/map.h"
#include "config/options.h"

enum { KEY_SAMPLE_COUNT_MAX = 16384, KEY_SAMPLE_FIRST_COUNT = 16 };

struct sampled_key {
    unsigned database;
    struct bytes name;
    int64_t expiry_ms; /* Unix ms; 0: never. */
    bool is_first;     /* It is among the first keys of its database. The sample sets this. */
};

struct key_sample {
    struct buf keys;    /* Encoded, in the order in which they were added. */
    struct map hashes;  /* The set of their hashes. */
    struct map deleted; /* The hashes of those that the loader has deleted since. */
    uint64_t hash_max;
    uint8_t first_counts[OPTIONS_DATABASES_COUNT];
};

/* Initialize an empty sample. */
void key_sample_init(struct key_sample *sample);
/* Free the memory. */
void key_sample_release(struct key_sample *sample);
/* Offer a key, which is copied if it is taken. A key that the sample has is ignored. */
void key_sample_add(struct key_sample *sample, struct sampled_key key);
/* Mark a key as deleted until it is offered again. A key that the sample lacks is ignored. */
void key_sample_delete(struct key_sample *sample, unsigned database, struct bytes name);
/* Return true if a key of the sample is marked as deleted. */
bool key_sample_is_deleted(const struct key_sample *sample, const struct sampled_key *key);
/* Return true if the sample has every key that was offered. */
bool key_sample_has_all(const struct key_sample *sample);
/* Read the next key of a reader of `keys`, whose bytes it borrows. Return false at the end. */
bool key_sample_next(struct reader *keys, struct sampled_key *key);
