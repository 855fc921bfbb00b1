/* quorum/record/page.c - the keys of pages, the start of a head, and descriptors. */
#include "quorum/record/page.h"

#include "base/hash.h"
#include "quorum/record/key.h"
#include "quorum/record/value_type.h"
#include "ring/slot.h"

enum {
    ID_OFFSET = KEY_PREFIX_SIZE + 1,
    TAG_OFFSET = ID_OFFSET + COLLECTION_ID_SIZE,
};

enum { HEAD_HAS_PAGES = 1, HEAD_HAS_TTLS = 2 };

static_assert(TAG_OFFSET + 1 + sizeof(uint64_t) == KEY_PAGE_SIZE, "the layout in page.h");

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
    buf_put_sized(&key, name);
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
    buf_put_u8(out, id != NULL ? HEAD_HAS_PAGES : 0);
    if (id != NULL) {
        buf_put(out, id->bytes, COLLECTION_ID_SIZE);
    }
}

void page_head_put_ttls(struct buf *out, const struct field_ttls *ttls)
{
    if (ttls->count > 0) {
        out->data[0] |= HEAD_HAS_TTLS;
        buf_put_varint(out, ttls->count);
        buf_put_be64(out, (uint64_t)ttls->first_ms);
        buf_put_be64(out, (uint64_t)ttls->end_ms);
    }
}

/* Read the start of a head like page_head_read, and set `*ttls` if it has field TTLs. */
static bool read_start(struct reader *in, struct collection_id *id, struct field_ttls *ttls)
{
    uint8_t flags = reader_u8(in);

    if (flags == 0) {
        return false;
    }
    struct bytes bytes = reader_bytes(in, (flags & HEAD_HAS_PAGES) != 0 ? COLLECTION_ID_SIZE : 0);
    if ((flags & HEAD_HAS_TTLS) != 0) {
        ttls->count = reader_varint(in);
        ttls->first_ms = (int64_t)reader_be64(in);
        ttls->end_ms = (int64_t)reader_be64(in);
        in->failed |= ttls->count == 0 || ttls->first_ms <= 0 ||
                      (ttls->end_ms != 0 && ttls->end_ms < ttls->first_ms);
    }
    in->failed |= flags > (HEAD_HAS_PAGES | HEAD_HAS_TTLS) ||
                  (bytes.size > 0 && be16_at(bytes.data) >= SLOTS_COUNT);
    if (in->failed || bytes.size == 0) {
        return false;
    }
    memcpy(id->bytes, bytes.data, COLLECTION_ID_SIZE);
    return true;
}

bool page_head_read(struct reader *in, struct collection_id *id)
{
    struct field_ttls ignored;

    return read_start(in, id, &ignored);
}

static bool has_ttls(uint8_t type, struct bytes value)
{
    return type == VALUE_HASH && value.size > 0 && (value.data[0] & HEAD_HAS_TTLS) != 0;
}

struct field_ttls page_head_ttls(uint8_t type, struct bytes value)
{
    struct field_ttls ttls = {0};

    if (!has_ttls(type, value)) {
        return ttls;
    }
    struct reader in = reader_of(value);
    struct collection_id ignored;
    (void)read_start(&in, &ignored, &ttls);
    return in.failed ? (struct field_ttls){0} : ttls;
}

bool page_head_has_ended(uint8_t type, struct bytes value, int64_t now_ms)
{
    int64_t end_ms = has_ttls(type, value) ? page_head_ttls(type, value).end_ms : 0;

    return end_ms != 0 && end_ms <= now_ms;
}

static void skip_varints(struct reader *in, unsigned count)
{
    for (; count > 0 && in->at < in->end; in->at++) {
        count -= *in->at < 0x80;
    }
}

/* The root is an inner node, whose entries have the totals of their children
 * (redis/types/tree/node.h). The patches after them are subtracted, because callers add the size of
 * the head, and the sum must not depend on where an element is stored. */
uint64_t page_head_paged_size(uint8_t type, struct bytes value)
{
    enum { ELEMENT_OVERHEAD = 8 };
    struct reader in = reader_of(value);
    struct collection_id id;
    uint64_t size = 0;

    if (type == VALUE_STRING || !page_head_read(&in, &id)) {
        return 0;
    }
    (void)reader_sized(&in); /* The header. */
    skip_varints(&in, 2);    /* The version, and the next page. */
    bool is_inner = reader_u8(&in) > 0;
    for (uint64_t left = reader_varint(&in); left > 0 && is_inner && !in.failed; left--) {
        uint64_t key_size = reader_varint(&in);
        bool is_inline = key_size <= PAGE_INLINE_MAX;
        (void)reader_bytes(&in, is_inline ? (size_t)key_size : PAGE_OVERFLOW_PREFIX_SIZE);
        skip_varints(&in, is_inline ? 2 : 4); /* Page numbers and versions. */
        size += reader_varint(&in) * ELEMENT_OVERHEAD;
        size += reader_varint(&in);
    }
    if (in.failed || size == 0 || size > DATABASE_SIZE_MAX) {
        return 0;
    }
    return size - MIN((uint64_t)reader_left(&in), size - 1);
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
