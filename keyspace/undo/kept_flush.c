#include "keyspace/undo/kept_flush.h"

#include "quorum/env/io.h"
#include "quorum/record/key.h"
#include "quorum/vnode/range_tombstone.h"
#include "ring/slot.h"

enum { FORMAT = 1, RANGE_TOMBSTONE_SIZE_MIN = 50 };
enum { FLAG_FOREIGN_PAGES = 1, FLAG_OVERTAKEN = 2 };

void kept_flush_encode(const struct kept_flush *flush, struct buf *out)
{
    buf_put_u8(out, FORMAT);
    buf_put_be64(out, flush->number);
    buf_put_be16(out, flush->partition);
    buf_put_u8(out, (uint8_t)flush->state);
    buf_put_be64(out, (uint64_t)flush->wall_ms);
    buf_put_u8(out, (uint8_t)((flush->has_foreign_pages ? FLAG_FOREIGN_PAGES : 0) |
                              (flush->is_overtaken ? FLAG_OVERTAKEN : 0)));
    buf_put_varint(out, flush->keys_count);
    buf_put_varint(out, flush->flushed_size);
    buf_put_varint(out, flush->stored_size);
    buf_put_varint(out, flush->epoch);
    buf_put_u8(out, flush->replicas.w);
    buf_put_u8(out, flush->replicas.count);
    for (unsigned i = 0; i < flush->replicas.count; i++) {
        buf_put_be16(out, flush->replicas.members[i]);
    }
    dotset_encode(&flush->vector, out);
    range_tombstone_put(&flush->range, out);
    buf_put_varint(out, flush->earlier_count);
    for (uint32_t i = 0; i < flush->earlier_count; i++) {
        range_tombstone_put(&flush->earlier[i], out);
    }
}

static bool decode_replicas(struct reader *in, struct replica_set *set)
{
    set->w = reader_u8(in);
    set->count = reader_u8(in);
    if (set->count > REPLICA_SET_MAX || set->w == 0 || set->w > set->count) {
        return false;
    }
    for (unsigned i = 0; i < set->count; i++) {
        set->members[i] = reader_be16(in);
    }
    return true;
}

static bool decode_earlier(struct reader *in, struct kept_flush *flush)
{
    uint64_t count = reader_varint(in);

    if (count > reader_left(in) / RANGE_TOMBSTONE_SIZE_MIN) {
        return false;
    }
    flush->earlier = mem_alloc_zero((size_t)count + 1, sizeof(*flush->earlier));
    while (flush->earlier_count < count &&
           range_tombstone_get(in, &flush->earlier[flush->earlier_count])) {
        flush->earlier_count++;
    }
    return flush->earlier_count == count;
}

bool kept_flush_decode(struct reader *in, struct kept_flush *out)
{
    struct kept_flush flush = {0};
    uint8_t format = reader_u8(in);

    flush.number = reader_be64(in);
    flush.partition = reader_be16(in);
    uint8_t state = reader_u8(in);
    flush.wall_ms = (int64_t)reader_be64(in);
    uint8_t flags = reader_u8(in);
    flush.has_foreign_pages = (flags & FLAG_FOREIGN_PAGES) != 0;
    flush.is_overtaken = (flags & FLAG_OVERTAKEN) != 0;
    flush.keys_count = reader_varint(in);
    flush.flushed_size = reader_varint(in);
    flush.stored_size = reader_varint(in);
    flush.epoch = reader_varint(in);
    if (format != FORMAT || flush.number == 0 || flush.number > INT64_MAX ||
        flush.partition >= SLOTS_COUNT || state > KEPT_GIVEN_UP ||
        (uint64_t)flush.wall_ms >> 48 != 0 || !decode_replicas(in, &flush.replicas) ||
        dotset_decode(&flush.vector, in, UINT32_MAX) != OK ||
        !range_tombstone_get(in, &flush.range) || !decode_earlier(in, &flush) || in->failed) {
        kept_flush_release(&flush);
        return false;
    }
    flush.state = (enum kept_state)state;
    *out = flush;
    return true;
}

void kept_flush_release(struct kept_flush *flush)
{
    for (uint32_t i = 0; i < flush->earlier_count; i++) {
        dotset_release(&flush->earlier[i].gone);
    }
    mem_free(flush->earlier);
    dotset_release(&flush->range.gone);
    dotset_release(&flush->vector);
}

bool kept_flush_covers(const struct kept_flush *flush, uint8_t database)
{
    return flush->range.database == database ||
           (flush->range.database == KEY_DATABASE_ALL && database < KEY_DATABASE_ALL);
}

void kept_flush_apply_earlier(const struct kept_flush *flush, struct bytes key,
                              struct object *object, struct arena *arena)
{
    for (uint32_t i = 0; i < flush->earlier_count; i++) {
        range_tombstone_apply_one(&flush->earlier[i], &flush->vector, key, object, arena);
    }
}

struct bytes kept_entry_key(struct arena *arena, uint64_t number, struct bytes rest)
{
    struct buf key = arena_buf(arena, KEPT_PREFIX_SIZE + rest.size);

    buf_put_bytes(&key, kept_entries_begin());
    buf_put_be64(&key, number);
    buf_put_bytes(&key, rest);
    return buf_bytes(&key);
}

struct bytes kept_entries_begin(void)
{
    static_assert(QUORUM_MEMBER_NONE == 0xffff, "the key of a hint begins with a member");

    return BYTES_LITERAL("\xff\xff");
}

void kept_batch_encode(uint64_t number, const struct quorum_scanned *entries, size_t count,
                       bool more, struct buf *out)
{
    buf_put_u8(out, more);
    for (size_t i = 0; i < count; i++) {
        size_t skipped = number != 0 ? MIN(entries[i].key.size, (size_t)KEPT_PREFIX_SIZE) : 0;
        buf_put_varint(out, entries[i].key.size - skipped);
        buf_put(out, entries[i].key.data + skipped, entries[i].key.size - skipped);
        buf_put_sized(out, entries[i].value);
    }
}
