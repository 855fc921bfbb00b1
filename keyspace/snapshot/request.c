#include "keyspace/snapshot/request.h"

#include "base/hash.h"
#include "quorum/env/io.h"
#include "quorum/record/key.h"

enum { HAS_PAGES = 1, HAS_DIGESTS = 2 };

uint64_t snapshot_digest(struct bytes key, struct bytes record)
{
    return hash_seeded(record, hash_xxh3(key));
}

/* -- Selections. */

void snapshot_selection_encode(const struct snapshot_selection *selection, struct buf *out)
{
    buf_put_u8(out, (uint8_t)((selection->has_pages ? HAS_PAGES : 0) |
                              (selection->has_digests ? HAS_DIGESTS : 0)));
    buf_put_varint(out, selection->entries_max);
    buf_put_varint(out, selection->bytes_max);
    buf_put_sized(out, selection->wanted);
    buf_put_bytes(out, selection->prefixes);
}

static size_t count_prefixes(const struct snapshot_selection *selection)
{
    size_t count = 0;

    for (struct reader in = reader_of(selection->prefixes); reader_left(&in) > 0; count++) {
        (void)reader_sized(&in);
    }
    return count;
}

bool snapshot_selection_decode(struct bytes options, struct snapshot_selection *out)
{
    struct snapshot_selection selection = {.entries_max = SNAPSHOT_BATCH_ENTRIES,
                                           .bytes_max = SNAPSHOT_BATCH_BYTES};

    if (options.size > 0) {
        struct reader in = reader_of(options);
        uint8_t flags = reader_u8(&in);
        uint64_t entries_max = reader_varint(&in);
        uint64_t bytes_max = reader_varint(&in);
        selection = (struct snapshot_selection){.has_pages = (flags & HAS_PAGES) != 0,
                                                .has_digests = (flags & HAS_DIGESTS) != 0,
                                                .entries_max = (uint32_t)entries_max,
                                                .bytes_max = (uint32_t)bytes_max,
                                                .wanted = reader_sized(&in)};
        selection.prefixes = reader_bytes(&in, reader_left(&in));
        if (in.failed || flags > (HAS_PAGES | HAS_DIGESTS) || entries_max == 0 ||
            entries_max > SNAPSHOT_BATCH_TIMES_MAX * SNAPSHOT_BATCH_ENTRIES || bytes_max == 0 ||
            bytes_max > SNAPSHOT_BATCH_TIMES_MAX * SNAPSHOT_BATCH_BYTES ||
            options.size > SNAPSHOT_BATCH_BYTES ||
            count_prefixes(&selection) > SNAPSHOT_PREFIXES_MAX) {
            return false;
        }
    }
    *out = selection;
    return true;
}

/* -- Batches. */

void snapshot_batch_init(struct snapshot_batch *batch, const struct snapshot_selection *selection,
                         struct bytes from)
{
    *batch = (struct snapshot_batch){.selection = *selection};
    buf_init(&batch->next, SIZE_MAX);
    buf_init(&batch->body, SIZE_MAX);
    buf_put_bytes(&batch->next, from);
}

void snapshot_batch_release(struct snapshot_batch *batch)
{
    buf_release(&batch->next);
    buf_release(&batch->body);
}

static bool skips(const struct snapshot_batch *batch, struct bytes key)
{
    return !batch->selection.has_pages && key_is_page(key);
}

static void add_entry(struct snapshot_batch *batch, const struct quorum_scanned *entry)
{
    const struct bytes wanted = batch->selection.wanted;
    size_t index = batch->entries_count++;

    batch->bytes += entry->key.size + entry->value.size;
    if (wanted.size > 0 &&
        (index / 8 >= wanted.size || (wanted.data[index / 8] >> index % 8 & 1) == 0)) {
        return;
    }
    if (batch->selection.has_digests) {
        buf_put_be64(&batch->body, snapshot_digest(entry->key, entry->value));
    } else {
        buf_put_sized(&batch->body, entry->key);
        buf_put_sized(&batch->body, entry->value);
    }
}

bool snapshot_batch_add(struct snapshot_batch *batch, const struct quorum_scanned *entries,
                        size_t count, bool more)
{
    ASSERT(count > 0 || !more);
    for (size_t i = 0; i < count; i++) {
        if (!skips(batch, entries[i].key)) {
            add_entry(batch, &entries[i]);
        }
    }
    buf_clear(&batch->next);
    if (more && skips(batch, entries[count - 1].key)) {
        buf_put_be16(&batch->next, key_slot(entries[count - 1].key));
        buf_put_u8(&batch->next, KEY_DATABASE_PAGES + 1);
    } else if (more) {
        buf_put_bytes(&batch->next, entries[count - 1].key);
        buf_put_u8(&batch->next, 0);
    }
    return !more || batch->entries_count >= batch->selection.entries_max ||
           batch->bytes >= batch->selection.bytes_max;
}

void snapshot_batch_encode(const struct snapshot_batch *batch, struct buf *out)
{
    buf_put_sized(out, buf_bytes(&batch->next));
    buf_put_bytes(out, buf_bytes(&batch->body));
}
