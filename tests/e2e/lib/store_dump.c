/* tests/e2e/lib/store_dump.c - counts the entries in a stopped node's store.
 *
 *     store_dump STORE TEXT
 *
 * The program compacts the store to drop deleted and replaced entries. It then prints one line per
 * column family: the name, the number of entries, and the number that contain TEXT in the key or
 * value. The exit status is 0 unless the store cannot be read. */
#include "storage/rocks_compaction.h"
#include "tests/e2e/lib/store_open.h"

#include <string.h>

enum { PAGE_ENTRIES = 1000, PAGE_BYTES = 1024 * 1024 };

static const char *const NAMES[STORAGE_FAMILIES_COUNT] = {
    [STORAGE_DATA] = "data", [STORAGE_LOG] = "log", [STORAGE_HINT] = "hint",
    [STORAGE_META] = "meta", [STORAGE_DUE] = "due",
};

static bool holds(struct bytes bytes, const char *text)
{
    size_t size = strlen(text);

    return bytes.size >= size && memmem(bytes.data, bytes.size, text, size) != NULL;
}

static enum err dump_family(struct storage *storage, enum storage_family family, const char *text)
{
    unsigned long long entries_all = 0;
    unsigned long long holders = 0;
    bool more = true;
    struct arena arena;
    struct buf from;

    arena_init(&arena, PAGE_BYTES);
    buf_init(&from, PAGE_BYTES);
    enum err err = OK;
    while (err == OK && more) {
        struct storage_range range = {
            .family = family,
            .from = buf_bytes(&from),
            .entries_max = PAGE_ENTRIES,
            .bytes_max = PAGE_BYTES,
        };
        struct storage_entry *entries;
        size_t count;
        arena_reset(&arena);
        err = storage_scan(storage, &range, &arena, &entries, &count, &more);
        for (size_t i = 0; err == OK && i < count; i++) {
            holders += holds(entries[i].key, text) || holds(entries[i].value, text);
        }
        if (err == OK && count > 0) { /* Resume at the last key plus a zero byte. */
            entries_all += count;
            buf_clear(&from);
            buf_put_bytes(&from, entries[count - 1].key);
            buf_put_u8(&from, 0);
        }
    }
    buf_release(&from);
    arena_release(&arena);
    if (err == OK) {
        printf("%s %llu %llu\n", NAMES[family], entries_all, holders);
    }
    return err;
}

int main(int count, char **arguments)
{
    if (count != 3 || arguments[2][0] == '\0') {
        printf("usage: store_dump STORE TEXT\n");
        return 2;
    }
    struct storage *storage = store_open(arguments[1]);
    if (storage == NULL) {
        return 1;
    }
    enum err err = rocks_compact(storage);
    for (int family = 0; err == OK && family < STORAGE_FAMILIES_COUNT; family++) {
        err = dump_family(storage, (enum storage_family)family, arguments[2]);
    }
    if (err != OK) {
        printf("%s: %s\n", arguments[1], storage_failure(storage));
    }
    storage_close(storage);
    return err == OK ? 0 : 1;
}
