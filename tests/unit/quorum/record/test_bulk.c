/* tests/unit/quorum/record/test_bulk.c - the decoding of valid, invalid and damaged batches. */
#include "quorum/record/bulk.h"

#include "quorum/record/key.h"
#include "quorum/record/value_type.h"
#include "tests/lib/unit.h"

/* Return whether a copy of `batch`, in memory of exactly its size, is accepted. */
static bool accepts(struct bytes batch)
{
    uint8_t *copy = mem_alloc(MAX(batch.size, 1U));
    struct key_parts parts;
    struct arena arena;
    struct bulk bulk;

    memcpy(copy, batch.data, batch.size);
    arena_init(&arena, 1024);
    bool is_accepted = bulk_decode((struct bytes){copy, batch.size}, &arena, &bulk);
    for (uint32_t i = 0; is_accepted && i < bulk.count; i++) {
        const struct bulk_entry *entry = &bulk.entries[i];
        ck_assert_int_eq(key_decode(bulk.keys[i], &parts), OK);
        ck_assert(!key_is_internal(bulk.keys[i]) && bytes_equal(parts.user, entry->name));
        ck_assert(entry->type < VALUE_TYPES_COUNT && entry->expiry_ms >= 0);
        ck_assert(entry->value.data + entry->value.size <= copy + batch.size);
    }
    arena_release(&arena);
    mem_free(copy);
    return is_accepted;
}

/* Return a batch of one name in two databases. */
static struct buf batch_of(uint8_t first, uint8_t second, uint8_t type)
{
    struct bulk_entry entry = {first, type, INT64_MAX, BYTES_LITERAL("k"), BYTES_LITERAL("value")};
    struct buf batch;

    buf_init(&batch, SIZE_MAX);
    bulk_entry_put(&batch, &entry);
    entry.database = second;
    bulk_entry_put(&batch, &entry);
    return batch;
}

static bool accepts_pair(uint8_t first, uint8_t second, uint8_t type)
{
    struct buf batch = batch_of(first, second, type);
    bool is_accepted = accepts(buf_bytes(&batch));

    buf_release(&batch);
    return is_accepted;
}

TEST(keys_must_ascend_and_be_visible_to_clients)
{
    ck_assert(accepts_pair(0, 15, VALUE_TYPES_COUNT - 1));
    ck_assert(!accepts_pair(1, 0, VALUE_STRING));
    ck_assert(!accepts_pair(1, 1, VALUE_STRING));
    ck_assert(!accepts_pair(0, QUORUM_DATABASES, VALUE_STRING));
    ck_assert(!accepts_pair(0, 1, VALUE_TYPES_COUNT));
}

TEST(a_batch_ends_only_between_entries)
{
    struct buf batch = batch_of(0, 1, VALUE_STRING);

    for (size_t size = 0; size < batch.size; size++) {
        ck_assert(accepts((struct bytes){batch.data, size}) == (size == batch.size / 2));
    }
    buf_release(&batch);
}

TEST(any_damaged_byte_gives_valid_entries_or_none)
{
    struct buf batch = batch_of(0, 1, VALUE_STRING);

    for (size_t at = 0; at < batch.size; at++) {
        for (unsigned step = 0; step < 256; step++) {
            batch.data[at]++;
            (void)accepts(buf_bytes(&batch));
        }
    }
    buf_release(&batch);
}

UNIT_MAIN(keys_must_ascend_and_be_visible_to_clients, a_batch_ends_only_between_entries,
          any_damaged_byte_gives_valid_entries_or_none)
