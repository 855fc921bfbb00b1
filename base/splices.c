#include "base/splices.h"

void splices_add(struct splices *splices, struct splice splice)
{
    ASSERT(refbuf_contains(splice.share, splice.bytes));
    if (splices->count == splices->capacity) {
        splices->capacity = MAX(4U, 2 * splices->capacity);
        splices->items = mem_resize(splices->items, splices->capacity * sizeof(splice));
    }
    splices->items[splices->count++] = splice;
    splices->size += splice.bytes.size;
    (void)refbuf_retain(splice.share);
}

void splices_release(struct splices *splices)
{
    for (uint32_t i = 0; i < splices->count; i++) {
        refbuf_release(splices->items[i].share);
    }
    mem_free(splices->items);
    *splices = (struct splices){0};
}

struct bytes splices_join(const struct splices *splices, struct bytes bytes, struct arena *arena)
{
    size_t at = 0;

    if (splices->count == 0) {
        return bytes;
    }
    struct buf out = arena_buf(arena, bytes.size + splices->size);
    for (uint32_t i = 0; i < splices->count; at = splices->items[i++].offset) {
        buf_put(&out, bytes.data + at, splices->items[i].offset - at);
        buf_put_bytes(&out, splices->items[i].bytes);
    }
    buf_put(&out, bytes.data + at, bytes.size - at);
    return buf_bytes(&out);
}
