#include "quorum/snapshot/request.h"

#include "quorum/env/io.h"
#include "quorum/record/key.h"

static void put_field(struct buf *out, struct bytes field)
{
    buf_put_varint(out, field.size);
    buf_put_bytes(out, field);
}

/* Append the least key after `last`, or after all pages of the slot if `last` is a page. */
static void put_next_key(struct buf *out, struct bytes last)
{
    if (key_is_page(last)) {
        buf_put_varint(out, 3);
        buf_put_be16(out, key_slot(last));
        buf_put_u8(out, KEY_DATABASE_PAGES + 1);
    } else {
        buf_put_varint(out, last.size + 1);
        buf_put_bytes(out, last);
        buf_put_u8(out, 0);
    }
}

void snapshot_batch_encode(const struct quorum_scanned *entries, size_t count, bool more,
                           struct buf *out)
{
    ASSERT(count > 0 || !more);
    if (more) {
        put_next_key(out, entries[count - 1].key);
    } else {
        buf_put_varint(out, 0);
    }
    for (size_t i = 0; i < count; i++) {
        if (!key_is_page(entries[i].key)) {
            put_field(out, entries[i].key);
            put_field(out, entries[i].value);
        }
    }
}

struct bytes snapshot_batch_field(struct reader *in)
{
    return reader_bytes(in, (size_t)reader_varint(in));
}
