#include "node/io/format.h"

#include "node/node.h"
#include "quorum/record/blob_ref.h"

/* Is anything noted of a large value? */
static bool has_large(struct storage *storage)
{
    /* One other name begins with this letter. */
    const struct storage_range range = {.family = STORAGE_META,
                                        .from = BYTES_LITERAL("b"),
                                        .to = BYTES_LITERAL("c"),
                                        .entries_max = 2,
                                        .bytes_max = 1024 * 1024};
    struct storage_entry *entries;
    struct arena arena;
    size_t count = 0;
    bool more, has = false;

    arena_init(&arena, 4096);
    if (storage_scan(storage, &range, &arena, &entries, &count, &more) != OK) {
        count = 0;
    }
    for (size_t i = 0; i < count; i++) {
        has = has || entries[i].key.size == BLOB_NAME_SIZE;
    }
    arena_release(&arena);
    return has;
}

enum err format_check(struct storage *storage, const char *data_dir, struct buf *words)
{
    struct buf value;

    buf_init(&value, 64 * 1024);
    enum err err =
        storage_get(storage, STORAGE_META, BYTES_LITERAL("format"), STORAGE_TIER_ALL, &value);
    uint8_t format = err == OK && value.size > 0 ? value.data[0] : 0;
    buf_release(&value);
    if (err != OK || format == NODE_FORMAT_VERSION ||
        (format == NODE_FORMAT_VERSION - 1 && !has_large(storage))) {
        return OK;
    }
    buf_printf(words,
               "the data directory %s has another format than this version (%d): use the version "
               "that wrote it, or a new data-dir",
               data_dir, NODE_FORMAT_VERSION);
    return ERR_UNSUPPORTED;
}
