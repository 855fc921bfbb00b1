/* quorum/record/bulk.c - a batch: the keys and values of one bulk write. */
#include "quorum/record/bulk.h"

#include "quorum/record/key.h"
#include "quorum/record/value_type.h"

void bulk_entry_put(struct buf *out, const struct bulk_entry *entry)
{
    ASSERT(entry->expiry_ms >= 0);
    buf_put_u8(out, entry->database);
    buf_put_u8(out, entry->type);
    buf_put_varint(out, (uint64_t)entry->expiry_ms);
    buf_put_sized(out, entry->name);
    buf_put_sized(out, entry->value);
}

bool bulk_entry_get(struct reader *in, struct bulk_entry *entry)
{
    if (in->failed || reader_left(in) == 0) {
        return false;
    }
    entry->database = reader_u8(in);
    entry->type = reader_u8(in);
    uint64_t expiry_ms = reader_varint(in);
    entry->expiry_ms = (int64_t)MIN(expiry_ms, (uint64_t)INT64_MAX);
    entry->name = reader_sized(in);
    entry->value = reader_sized(in);
    in->failed = in->failed || entry->database >= QUORUM_DATABASES || expiry_ms > INT64_MAX ||
                 entry->name.size > KEY_USER_MAX;
    return !in->failed;
}

bool bulk_decode(struct bytes batch, struct arena *arena, struct bulk *out)
{
    struct reader in = reader_of(batch);
    struct bulk bulk = {0};

    for (struct bulk_entry entry; bulk_entry_get(&in, &entry);) {
        bulk.count++;
    }
    if (in.failed || bulk.count == 0 || bulk.count > BULK_ENTRIES_MAX ||
        batch.size > BULK_SIZE_MAX) {
        return false;
    }
    bulk.entries = ARENA_ARRAY(arena, struct bulk_entry, bulk.count);
    bulk.keys = ARENA_ARRAY(arena, struct bytes, bulk.count);
    in = reader_of(batch);
    for (uint32_t i = 0; i < bulk.count && bulk_entry_get(&in, &bulk.entries[i]); i++) {
        bulk.keys[i] = key_encode(arena, bulk.entries[i].database, bulk.entries[i].name);
        if (bulk.entries[i].type >= VALUE_TYPES_COUNT ||
            (i > 0 && bytes_compare(bulk.keys[i - 1], bulk.keys[i]) >= 0)) {
            return false;
        }
    }
    *out = bulk;
    return true;
}
