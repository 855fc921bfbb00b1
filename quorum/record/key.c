/* quorum/record/key.c - the encoding under which a key is stored and replicated. */
#include "quorum/record/key.h"

#include "base/hash.h"
#include "ring/slot.h"

#include <string.h>

static uint32_t key_hash(struct bytes user)
{
    return (uint32_t)hash_xxh3(user);
}

static struct bytes encode(struct arena *arena, uint16_t slot, uint8_t database, struct bytes user)
{
    ASSERT(user.size <= KEY_USER_MAX);
    uint8_t *data = arena_alloc(arena, KEY_PREFIX_SIZE + 10 + user.size + 1);
    size_t size = KEY_PREFIX_SIZE;

    be16_set(data, slot);
    data[2] = database;
    be32_set(data + 3, key_hash(user));
    uint64_t left = user.size;
    while (left >= 0x80) {
        data[size++] = (uint8_t)(left | 0x80);
        left >>= 7;
    }
    data[size++] = (uint8_t)left;
    if (user.size > 0) {
        memcpy(data + size, user.data, user.size);
    }
    size += user.size;
    data[size++] = KEY_TAG_STRING;
    ASSERT(size <= KEY_PREFIX_SIZE + 10 + user.size + 1);
    return (struct bytes){data, size};
}

struct bytes key_encode(struct arena *arena, uint8_t database, struct bytes user)
{
    return encode(arena, slot_of(user), database, user);
}

struct bytes key_of_cursor(struct arena *arena, uint16_t slot, struct bytes name)
{
    ASSERT(slot < SLOTS_COUNT);
    return encode(arena, slot, KEY_DATABASE_CURSORS, name);
}

bool key_is_cursor(struct bytes key)
{
    return key.size > KEY_PREFIX_SIZE && key.data[2] == KEY_DATABASE_CURSORS;
}

struct bytes key_encode_range_tombstone(struct arena *arena, uint8_t database, uint16_t slot)
{
    ASSERT(slot < SLOTS_COUNT);
    ASSERT(database <= KEY_DATABASE_ALL);
    uint8_t *data = arena_alloc_zero(arena, KEY_PREFIX_SIZE + 2);

    be16_set(data, slot);
    data[2] = database;
    data[KEY_PREFIX_SIZE + 1] = KEY_TAG_RANGE_TOMBSTONE;
    return (struct bytes){data, KEY_PREFIX_SIZE + 2};
}

bool key_is_range_tombstone(struct bytes key)
{
    return key.size == KEY_PREFIX_SIZE + 2 && key.data[KEY_PREFIX_SIZE] == 0 &&
           key.data[KEY_PREFIX_SIZE + 1] == KEY_TAG_RANGE_TOMBSTONE;
}

struct bytes key_of_job(struct arena *arena, uint16_t slot, uint16_t origin, uint64_t stamp)
{
    uint8_t *data = arena_alloc_zero(arena, KEY_JOB_SIZE);

    ASSERT(slot < SLOTS_COUNT);
    be16_set(data, slot);
    data[2] = KEY_DATABASE_JOBS;
    data[KEY_PREFIX_SIZE + 1] = KEY_TAG_JOB;
    be16_set(data + KEY_PREFIX_SIZE + 2, origin);
    be64_set(data + KEY_PREFIX_SIZE + 4, stamp);
    return (struct bytes){data, KEY_JOB_SIZE};
}

bool key_is_job(struct bytes key)
{
    return key.size == KEY_JOB_SIZE && key.data[2] == KEY_DATABASE_JOBS &&
           be32_at(key.data + 3) == 0 && key.data[KEY_PREFIX_SIZE] == 0 &&
           key.data[KEY_PREFIX_SIZE + 1] == KEY_TAG_JOB;
}

uint16_t key_job_origin(struct bytes key)
{
    ASSERT(key_is_job(key));
    return be16_at(key.data + KEY_PREFIX_SIZE + 2);
}

uint64_t key_job_stamp(struct bytes key)
{
    ASSERT(key_is_job(key));
    return be64_at(key.data + KEY_PREFIX_SIZE + 4);
}

bool key_is_page(struct bytes key)
{
    return key.size == KEY_PAGE_SIZE && key.data[2] == KEY_DATABASE_PAGES &&
           key.data[KEY_PREFIX_SIZE] == 16 && key.data[KEY_PREFIX_SIZE + 17] == KEY_TAG_PAGE &&
           key_has_slot(key) && be16_at(key.data + KEY_PREFIX_SIZE + 1) == key_slot(key);
}

bool key_is_token(struct bytes key)
{
    return key.size > KEY_PREFIX_SIZE &&
           (key.data[2] == KEY_DATABASE_TOKENS || key.data[2] == KEY_DATABASE_TOKEN_LABELS ||
            key.data[2] == KEY_DATABASE_FURTHER_TOKENS);
}

struct bytes key_of_payload(struct arena *arena, struct bytes key)
{
    static_assert(KEY_PAYLOAD_BIT << 8 == SLOTS_COUNT, "the first bit that no slot has");
    uint8_t *copy = arena_copy(arena, key.data, key.size);

    copy[0] |= KEY_PAYLOAD_BIT;
    return (struct bytes){copy, key.size};
}

bool key_is_internal(struct bytes key)
{
    return key.size > KEY_PREFIX_SIZE && key.data[2] > KEY_DATABASE_ALL;
}

enum err key_decode(struct bytes key, struct key_parts *out)
{
    struct reader in = reader_of(key);
    struct key_parts parts = {
        .slot = reader_be16(&in), .database = reader_u8(&in), .hash = reader_be32(&in)};
    uint64_t size = reader_varint(&in);

    if (in.failed || size > KEY_USER_MAX) {
        return ERR_MALFORMED;
    }
    parts.user = reader_bytes(&in, (size_t)size);
    parts.tag = reader_u8(&in);
    parts.subkey = reader_bytes(&in, reader_left(&in));
    bool string_with_subkey = parts.tag == KEY_TAG_STRING && parts.subkey.size > 0;
    bool range_tombstone = key_is_range_tombstone(key) && parts.slot < SLOTS_COUNT &&
                           parts.hash == 0 && parts.database <= KEY_DATABASE_ALL;
    bool in_its_slot;
    if (parts.database == KEY_DATABASE_PAGES) {
        in_its_slot = key_is_page(key);
    } else if (parts.database == KEY_DATABASE_CURSORS) {
        in_its_slot = parts.slot < SLOTS_COUNT;
    } else {
        in_its_slot = parts.slot == slot_of(parts.user);
    }
    bool placed =
        in_its_slot && parts.hash == key_hash(parts.user) && parts.tag != KEY_TAG_RANGE_TOMBSTONE;
    bool job = key_is_job(key) && parts.slot < SLOTS_COUNT;
    if (in.failed || string_with_subkey || !(job || range_tombstone || placed)) {
        return ERR_MALFORMED;
    }
    *out = parts;
    return OK;
}

bool key_has_slot(struct bytes key)
{
    return key.size > KEY_PREFIX_SIZE && be16_at(key.data) < SLOTS_COUNT;
}

uint16_t key_slot(struct bytes key)
{
    ASSERT(key.size > KEY_PREFIX_SIZE);
    return be16_at(key.data);
}

uint8_t key_database(struct bytes key)
{
    ASSERT(key.size > KEY_PREFIX_SIZE);
    return key.data[2];
}

uint64_t key_position(struct bytes key)
{
    ASSERT(key.size > KEY_PREFIX_SIZE);
    return (uint64_t)be16_at(key.data) << 32 | be32_at(key.data + 3);
}

struct bytes key_at_slot(struct arena *arena, uint32_t slot)
{
    ASSERT(slot <= SLOTS_COUNT);
    uint8_t *data = arena_alloc(arena, 2);

    be16_set(data, (uint16_t)slot);
    return (struct bytes){data, 2};
}

struct bytes key_at_database(struct arena *arena, uint16_t slot, uint8_t database)
{
    ASSERT(slot < SLOTS_COUNT);
    uint8_t *data = arena_alloc(arena, 3);

    be16_set(data, slot);
    data[2] = database;
    return (struct bytes){data, 3};
}
