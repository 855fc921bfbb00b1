/* quorum/record/key.h - the encoding under which a key is stored and replicated.
 *
 *     slot u16 | database u8 | hash u32 | key length varint | key | tag u8 | subkey
 *
 * Integers are big-endian, so keys sort by slot and a partition is one range. The first 7 bytes are
 * the storage engine's prefix. Slot and hash form the SCAN cursor.
 *
 * Tag 0 is a client's key. Tag 1 is the range tombstone of a database in the partition that begins
 * at the slot; its hash is 0 and its key is empty. Tag 3 is a page of a collection (page.h). Tag 2
 * names a forwarded job (txn/commit/receipts.h), and is locked but never stored. Pure. */
#pragma once

#include "base/arena.h"
#include "base/bytes.h"

enum {
    QUORUM_DATABASES = 16,
    KEY_PREFIX_SIZE = 7,
    KEY_TAG_STRING = 0,
    KEY_TAG_RANGE_TOMBSTONE = 1,
    KEY_TAG_JOB = 2, /* The subkey is the origin u16 and a stamp u64; hash and key are empty. */
    KEY_JOB_SIZE = KEY_PREFIX_SIZE + 12,
    KEY_TAG_PAGE = 3,
    KEY_PAGE_SIZE = KEY_PREFIX_SIZE + 26,
    KEY_DATABASE_PAGES = 254,
    KEY_DATABASE_JOBS = 255,
    KEY_DATABASE_ALL = 16, /* The database of FLUSHALL's range tombstone. */
    /* Three databases hold the idempotency tokens of transactions (txn/scheduler/token.h). */
    KEY_DATABASE_TOKENS = 17,
    KEY_DATABASE_TOKEN_LABELS = 20,
    KEY_DATABASE_FURTHER_TOKENS = 21,
    KEY_DATABASE_CURSORS = 22, /* See cursor.h. */
    KEY_PAYLOAD_BIT = 0x40,    /* In the first byte: see key_of_payload. */
    KEY_USER_MAX = 60 * 1024,
    KEY_PATTERN_MAX = 1024 /* The longest pattern that a scan sends to the replicas. */
};

/* No count or size of one database in one partition is higher. */
#define DATABASE_SIZE_MAX (1ULL << 44)

struct key_parts {
    uint16_t slot;
    uint8_t database;
    uint32_t hash;
    struct bytes user; /* The key as the client sent it. */
    uint8_t tag;
    struct bytes subkey;
};

/* Encode a string key of at most KEY_USER_MAX bytes. The result is allocated from `arena`. */
struct bytes key_encode(struct arena *arena, uint8_t database, struct bytes user);
/* Encode the key that FLUSHDB or FLUSHALL (KEY_DATABASE_ALL) writes in the partition that begins at
 * `slot`. The result is allocated from `arena`. */
struct bytes key_encode_range_tombstone(struct arena *arena, uint8_t database, uint16_t slot);
/* Return true if `key` is the key of a range tombstone. */
bool key_is_range_tombstone(struct bytes key);
/* Encode the key of the job that the member `origin` has begun at the hybrid time `stamp`, and
 * whose home partition has `slot`. The result is allocated from `arena`. */
struct bytes key_of_job(struct arena *arena, uint16_t slot, uint16_t origin, uint64_t stamp);
/* Return true for the key of a job. */
bool key_is_job(struct bytes key);
/* Return the parts of such a key. */
uint16_t key_job_origin(struct bytes key);
uint64_t key_job_stamp(struct bytes key);
/* Return true for the key of a page of a collection (quorum/record/page.h). */
bool key_is_page(struct bytes key);
/* Return true for the key of a record of an idempotency token. */
bool key_is_token(struct bytes key);
/* Encode the key of the cursor `name` in the partition that begins at `slot`. The result is
 * allocated from `arena`. */
struct bytes key_of_cursor(struct arena *arena, uint16_t slot, struct bytes name);
/* Return true for the key of a cursor. */
bool key_is_cursor(struct bytes key);
/* Return the key under which a store keeps the separate payload of `key` (object.h), allocated from
 * `arena`. It is `key` with KEY_PAYLOAD_BIT, so it follows all slots, and no scan passes it. */
struct bytes key_of_payload(struct arena *arena, struct bytes key);
/* Return true for a key of a database above KEY_DATABASE_ALL. Clients cannot see such keys: they
 * are not scanned, counted or flushed, and they cause no keyspace events. */
bool key_is_internal(struct bytes key);
/* Split a key into parts that point into it. Return ERR_MALFORMED if the key is invalid. Slot and
 * hash are verified, so a peer cannot place a key in the wrong partition. */
MUST_CHECK enum err key_decode(struct bytes key, struct key_parts *out);
/* Return false if a corrupt key is too short or names no slot. The next three functions require a
 * key that passes this check. */
bool key_has_slot(struct bytes key);
/* Return the slot of an encoded key. */
uint16_t key_slot(struct bytes key);
/* Return the database of an encoded key. */
uint8_t key_database(struct bytes key);
/* Return slot << 32 | hash, the key's position in SCAN order. The result has at most 46 bits. */
uint64_t key_position(struct bytes key);
/* Return a lower bound for the keys of `slot`, allocated from `arena`. SLOTS_COUNT gives an upper
 * bound for all keys. */
struct bytes key_at_slot(struct arena *arena, uint32_t slot);
/* Return a lower bound for the keys of `database` in `slot`, allocated from `arena`. */
struct bytes key_at_database(struct arena *arena, uint16_t slot, uint8_t database);
