/* quorum/record/key.h - the name under which a key is stored and replicated.
 *
 *     slot u16 | database u8 | hash u32 | key length varint | key | tag u8 | subkey
 *
 * All big-endian, so that the order of stored keys is the order of slots: a partition is one range.
 * The first 7 bytes are the engine's prefix; slot and hash are the SCAN cursor. tag is 0 for a
 * string; elements of collections will be entries of their own under other tags with a subkey. Tag
 * 1 is the clear of a database (or of all: database 16) in the partition that begins with the slot;
 * its hash is 0 and its key empty. */
#pragma once

#include "base/arena.h"
#include "base/bytes.h"

enum {
    QUORUM_DATABASES = 16,
    KEY_PREFIX_SIZE = 7,
    KEY_TAG_STRING = 0,
    KEY_TAG_RANGE_TOMBSTONE = 1,
    KEY_TAG_DECISION =
        2, /* The subkey is the coordinator u16 and an id u64; hash and key are empty. */
    KEY_DECISION_SIZE = KEY_PREFIX_SIZE + 12,
    KEY_DATABASE_DECISIONS = 255,
    KEY_DATABASE_ALL = 16, /* Of a clear only. */
    KEY_USER_MAX = 60 * 1024
};

struct key_parts {
    uint16_t slot;
    uint8_t database;
    uint32_t hash;
    struct bytes user; /* What the client calls the key. */
    uint8_t tag;
    struct bytes subkey;
};

/* The stored name of a string key of `database`. Memory from `arena`. */
struct bytes key_encode(struct arena *arena, uint8_t database, struct bytes user);
/* The stored name of what FLUSHDB or FLUSHALL (KEY_DATABASE_ALL) writes; see
 * quorum/vnode/range_tombstone.c. */
struct bytes key_encode_range_tombstone(struct arena *arena, uint8_t database, uint16_t slot);
bool key_is_range_tombstone(struct bytes key);
/* Return true for the key of a transaction's decision (quorum/record/intent.h). */
bool key_is_decision(struct bytes key);
/* Return true for a key of a database above KEY_DATABASE_ALL. Clients cannot see such keys: they
 * are not scanned, counted or flushed, and they cause no keyspace events. */
bool key_is_internal(struct bytes key);
/* Return ERR_MALFORMED for anything they would not have written: wrong slot or hash included,
 * so that a peer cannot place a key in a partition it does not belong to. */
MUST_CHECK enum err key_decode(struct bytes key, struct key_parts *out);
/* Whether the key stands in a slot; if not, damage has left no more of it, and nobody asks for it.
 * What follows may be asked only about keys that do. */
bool key_has_slot(struct bytes key);
uint16_t key_slot(struct bytes key);
uint8_t key_database(struct bytes key);
/* slot << 32 | hash: where the key stands in its database; never more than 46 bits. */
uint64_t key_position(struct bytes key);
/* The smallest stored name at or after a position: slot and hash, any database. */
struct bytes key_at_slot(struct arena *arena, uint32_t slot);
