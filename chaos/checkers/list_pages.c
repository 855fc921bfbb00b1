/* chaos/checkers/list_pages.c - lists the pages of collections in the store of a node.
 *
 *     list_pages DATA-DIR/store
 *
 * The program prints one line for each page record, descriptors included, that holds more than
 * tombstones. It opens the store read-only, so the node may be running. The exit status is 1 if the
 * store cannot be read, which a concurrent compaction can cause. */
#include "quorum/record/key.h"
#include "quorum/record/object.h"
#include "quorum/record/page.h"

#include <inttypes.h>
#include <rocksdb/c.h>
#include <stdio.h>

static void print_key(struct bytes key)
{
    struct collection_id id;
    uint64_t number;

    if (!page_key_parse(key, &id, &number)) {
        printf("a malformed page key in slot %u:", key_slot(key));
        return;
    }
    printf("collection ");
    for (size_t i = 0; i < sizeof(id.bytes); i++) {
        printf("%02x", id.bytes[i]);
    }
    if (number == PAGE_DESCRIPTOR) {
        printf(", descriptor:");
    } else {
        printf(", page %" PRIu64 ":", number);
    }
}

/* Print the kind of a version and, for the value of a descriptor, the key that it names. */
static void print_version(struct bytes key, const struct version *version)
{
    struct collection_id id;
    uint64_t number;
    uint8_t database;
    struct bytes name;

    if (version->kind != VERSION_VALUE) {
        printf(" tombstone");
    } else if (page_key_parse(key, &id, &number) && number == PAGE_DESCRIPTOR &&
               page_descriptor_decode(version->payload, &database, &name)) {
        printf(" value (key %.*s)", (int)name.size, (const char *)name.data);
    } else {
        printf(" value");
    }
}

/* Print a record if it has a value, or cannot be decoded. */
static void print_record(struct bytes key, struct bytes record)
{
    struct arena arena;
    struct object object;

    arena_init(&arena, 1024);
    bool is_valid = object_decode(record, key, &arena, &object) == OK, holds_data = !is_valid;
    for (uint32_t i = 0; !holds_data && i < object.versions_count; i++) {
        holds_data = !version_deletes(&object.versions[i]);
    }
    if (holds_data) {
        print_key(key);
        for (uint32_t i = 0; is_valid && i < object.versions_count; i++) {
            print_version(key, &object.versions[i]);
        }
        puts(is_valid ? "" : " corrupt");
    }
    arena_release(&arena);
}

/* Print all pages. Set `*error` if the iteration fails. */
static void print_pages(rocksdb_t *db, char **error)
{
    rocksdb_readoptions_t *options = rocksdb_readoptions_create();
    rocksdb_iterator_t *iterator = rocksdb_create_iterator(db, options);

    for (rocksdb_iter_seek_to_first(iterator); rocksdb_iter_valid(iterator);
         rocksdb_iter_next(iterator)) {
        struct bytes key, record;
        key.data = (const uint8_t *)rocksdb_iter_key(iterator, &key.size);
        record.data = (const uint8_t *)rocksdb_iter_value(iterator, &record.size);
        if (key_is_page(key)) {
            print_record(key, record);
        }
    }
    rocksdb_iter_get_error(iterator, error);
    rocksdb_iter_destroy(iterator);
    rocksdb_readoptions_destroy(options);
}

int main(int argc, char **argv)
{
    char *error = NULL;

    if (argc != 2) {
        fprintf(stderr, "usage: list_pages DATA-DIR/store\n");
        return 2;
    }
    rocksdb_options_t *options = rocksdb_options_create();
    rocksdb_t *db = rocksdb_open_for_read_only(options, argv[1], 0, &error);
    if (db != NULL) {
        print_pages(db, &error);
        rocksdb_close(db);
    }
    rocksdb_options_destroy(options);
    if (error != NULL) {
        fprintf(stderr, "list_pages: %s\n", error);
        rocksdb_free(error);
        return 1;
    }
    return 0;
}
