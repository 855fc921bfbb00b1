/* quorum/scrub/largest.h - the largest keys of each database, among those that scrubbing has read.
 *
 * A database has two short lists. `fresh` has the keys of the partitions that were read in this
 * round, and `earlier` those of earlier rounds. A partition's keys leave `earlier` when it has been
 * read again, and a round ends when a partition is read for the second time. With one list, keys
 * that have been deleted would keep out those of the partitions that are read before theirs.
 *
 *     stored record   for each key: size varint | length varint | encoded key
 *
 * The lists are hints: a key may have changed since it was read. Pure. */
#pragma once

#include "base/bytes.h"
#include "quorum/record/key.h"

enum {
    LARGEST_LIST_KEYS = 64,
    LARGEST_LIST_BYTES = KEY_USER_MAX + 2048, /* Of the keys of one list. */
    LARGEST_KEYS_MAX = 2 * LARGEST_LIST_KEYS,
};

struct large_key {
    uint64_t size;
    struct bytes key; /* Encoded by key_encode. */
};

/* The keys, which the list owns, in descending order of size. */
struct largest_list {
    struct large_key keys[LARGEST_LIST_KEYS];
    unsigned count;
    size_t keys_size;
};

struct largest {
    struct largest_list fresh[QUORUM_DATABASES], earlier[QUORUM_DATABASES];
    uint32_t partitions_count;
    bool *is_read;   /* By partition: its reading has begun in this round. */
    bool is_unsaved; /* A list has changed since largest_encode. */
};

/* Initialize empty lists. */
void largest_init(struct largest *largest, uint32_t partitions_count);
/* Free the module's memory. */
void largest_release(struct largest *largest);
/* Note that the reading of a partition begins. */
void largest_begin_partition(struct largest *largest, uint16_t partition);
/* Offer a key of that partition, which is copied. It must be in a database of clients. */
void largest_add(struct largest *largest, struct large_key key);
/* Forget what earlier rounds have found in a partition. */
void largest_forget_partition(struct largest *largest, uint16_t partition);
/* Set `out` to the keys of `database`, largest first, and return their number. A key may appear
 * twice. The keys are borrowed until the next change. */
unsigned largest_list(const struct largest *largest, uint8_t database,
                      struct large_key out[LARGEST_KEYS_MAX]);
/* If a list has changed since the last call, append the stored record to `out` and return true. */
bool largest_encode(struct largest *largest, struct buf *out);
/* Add the keys of a stored record as those of an earlier round, up to the first malformed one. */
void largest_recover(struct largest *largest, struct bytes record);
