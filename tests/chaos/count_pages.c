/* tests/chaos/count_pages.c - counts the pages of collections in the store of a node.
 *
 *     count_pages DATA-DIR/store
 *
 * The program prints the number of page records, descriptors included, that hold more than
 * tombstones. It opens the store read-only, so the node may be running. The exit status is 1 if the
 * store cannot be read, which a concurrent compaction can cause. */
#include "quorum/record/key.h"
#include "quorum/record/object.h"

#include <rocksdb/c.h>
#include <stdio.h>

/* Return true if a record has a value or an intent, or cannot be decoded. */
static bool holds_data(struct bytes key, struct bytes record)
{
    struct arena arena;
    struct object object;

    arena_init(&arena, 1024);
    bool found = object_decode(record, key, &arena, &object) != OK;
    for (uint32_t i = 0; !found && i < object.versions_count; i++) {
        found = !version_deletes(&object.versions[i]);
    }
    arena_release(&arena);
    return found;
}

/* Return the number of pages. Set `*error` if the iteration fails. */
static uint64_t count_pages(rocksdb_t *db, char **error)
{
    rocksdb_readoptions_t *options = rocksdb_readoptions_create();
    rocksdb_iterator_t *iterator = rocksdb_create_iterator(db, options);
    uint64_t count = 0;

    for (rocksdb_iter_seek_to_first(iterator); rocksdb_iter_valid(iterator);
         rocksdb_iter_next(iterator)) {
        struct bytes key, record;
        key.data = (const uint8_t *)rocksdb_iter_key(iterator, &key.size);
        record.data = (const uint8_t *)rocksdb_iter_value(iterator, &record.size);
        count += key_is_page(key) && holds_data(key, record);
    }
    rocksdb_iter_get_error(iterator, error);
    rocksdb_iter_destroy(iterator);
    rocksdb_readoptions_destroy(options);
    return count;
}

int main(int argc, char **argv)
{
    char *error = NULL;

    if (argc != 2) {
        fprintf(stderr, "usage: count_pages DATA-DIR/store\n");
        return 2;
    }
    rocksdb_options_t *options = rocksdb_options_create();
    rocksdb_t *db = rocksdb_open_for_read_only(options, argv[1], 0, &error);
    if (db != NULL) {
        printf("%llu\n", (unsigned long long)count_pages(db, &error));
        rocksdb_close(db);
    }
    rocksdb_options_destroy(options);
    if (error != NULL) {
        fprintf(stderr, "count_pages: %s\n", error);
        rocksdb_free(error);
        return 1;
    }
    return 0;
}
