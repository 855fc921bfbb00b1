/* quorum/record/page.c - the keys of pages, the start of a head, and descriptors. */
#include "quorum/record/page.h"

#include "base/hash.h"
#include "quorum/record/key.h"
#include "ring/slot.h"

enum {
    ID_OFFSET = KEY_PREFIX_SIZE + 1,
    TAG_OFFSET = ID_OFFSET + COLLECTION_ID_SIZE,
};

_Static_assert(TAG_OFFSET + 1 + sizeof(uint64_t) == KEY_PAGE_SIZE, "the layout in page.h");

struct collection_id collection_id_make(uint16_t slot, uint64_t random_a, uint64_t random_b)
{
    struct collection_id id;

    ASSERT(slot < SLOTS_COUNT);
    be64_set(id.bytes, random_a);
    be64_set(id.bytes + 8, random_b);
    be16_set(id.bytes, slot);
    return id;
}

struct bytes page_key(struct arena *arena, const struct collection_id *id, uint64_t number)
{
    const struct bytes name = {id->bytes, COLLECTION_ID_SIZE};
    struct buf key = arena_buf(arena, KEY_PAGE_SIZE);

    ASSERT(be16_at(id->bytes) < SLOTS_COUNT);
    buf_put_be16(&key, be16_at(id->bytes));
    buf_put_u8(&key, KEY_DATABASE_PAGES);
    buf_put_be32(&key, (uint32_t)hash_xxh3(name));
    buf_put_varint(&key, name.size);
    buf_put_bytes(&key, name);
    buf_put_u8(&key, KEY_TAG_PAGE);
    buf_put_be64(&key, number);
    ASSERT(key.size == KEY_PAGE_SIZE);
    return buf_bytes(&key);
}

bool page_key_parse(struct bytes key, struct collection_id *id, uint64_t *number)
{
    if (!key_is_page(key)) {
        return false;
    }
    memcpy(id->bytes, key.data + ID_OFFSET, COLLECTION_ID_SIZE);
    *number = be64_at(key.data + TAG_OFFSET + 1);
    return true;
}

void page_head_begin(struct buf *out, const struct collection_id *id)
{
    buf_put_u8(out, id != NULL);
    if (id != NULL) {
        buf_put(out, id->bytes, COLLECTION_ID_SIZE);
    }
}

bool page_head_read(struct reader *in, struct collection_id *id)
{
    uint8_t has_pages = reader_u8(in);

    if (has_pages == 0) {
        return false;
    }
    struct bytes bytes = reader_bytes(in, COLLECTION_ID_SIZE);
    if (in->failed || has_pages != 1 || be16_at(bytes.data) >= SLOTS_COUNT) {
        in->failed = true;
        return false;
    }
    memcpy(id->bytes, bytes.data, COLLECTION_ID_SIZE);
    return true;
}

struct bytes page_descriptor_encode(struct arena *arena, uint8_t database, struct bytes name)
{
    struct buf out = arena_buf(arena, 1 + name.size);

    ASSERT(database < QUORUM_DATABASES);
    buf_put_u8(&out, database);
    buf_put_bytes(&out, name);
    return buf_bytes(&out);
}

bool page_descriptor_decode(struct bytes value, uint8_t *database, struct bytes *name)
{
    struct reader in = reader_of(value);

    *database = reader_u8(&in);
    *name = reader_bytes(&in, reader_left(&in));
    return !in.failed && *database < QUORUM_DATABASES && name->size <= KEY_USER_MAX;
}
