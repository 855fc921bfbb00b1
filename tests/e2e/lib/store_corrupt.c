/* tests/e2e/lib/store_corrupt.c - corrupts a stopped node's store, as a bad disk or a bug would.
 *
 *     store_corrupt STORE ACTION ARGUMENTS
 *
 *     vanish TEXT      Delete the data records whose keys contain TEXT.
 *     flip TEXT        Invert their last byte. Only Ringfort's checksum detects this.
 *     copy TEXT FILE   Save those records in FILE.
 *     back TEXT FILE   Restore those records from FILE.
 *     own NAME         Overwrite the node's metadata record NAME with garbage.
 *     actors COUNT [PARTITIONS]
 *                      Add COUNT actors of removed members to each partition's version vector.
 *
 * The program prints the number of affected records. The exit status is 0 unless the store cannot
 * be used. */
#include "quorum/record/dotset.h"
#include "tests/e2e/lib/store_open.h"

#include <stdlib.h>
#include <string.h>

enum {
    ENTRIES_MAX = 1000000,
    BYTES_MAX = 256 * 1024 * 1024,
    PARTITIONS = 1024,
    INTERVALS_MAX = 65536,
    GONE_FIRST = 100000, /* First fake member id, above those of any test. */
};

static void harm(struct storage *storage, const char *what, const struct storage_entry *entry)
{
    if (strcmp(what, "vanish") == 0) {
        storage_delete(storage, STORAGE_DATA, entry->key);
        return;
    }
    struct buf value;
    buf_init(&value, BYTES_MAX);
    buf_put_bytes(&value, entry->value);
    value.data[value.size - 1] ^= 0xff;
    storage_put(storage, STORAGE_DATA, entry->key, buf_bytes(&value));
    buf_release(&value);
}

static void keep(FILE *file, const struct storage_entry *entry)
{
    uint32_t sizes[2] = {(uint32_t)entry->key.size, (uint32_t)entry->value.size};

    fwrite(sizes, sizeof(sizes), 1, file);
    fwrite(entry->key.data, 1, entry->key.size, file);
    fwrite(entry->value.data, 1, entry->value.size, file);
}

static unsigned put_back(struct storage *storage, FILE *file, struct arena *arena)
{
    uint32_t sizes[2];
    unsigned count = 0;

    while (fread(sizes, sizeof(sizes), 1, file) == 1) {
        uint8_t *bytes = arena_alloc(arena, sizes[0] + (size_t)sizes[1]);
        if (fread(bytes, 1, sizes[0] + (size_t)sizes[1], file) != sizes[0] + (size_t)sizes[1]) {
            break;
        }
        storage_put(storage, STORAGE_DATA, (struct bytes){bytes, sizes[0]},
                    (struct bytes){bytes + sizes[0], sizes[1]});
        count++;
    }
    return count;
}

/* Add the actors that years of power failures and node replacements would leave behind. */
static enum err age_clock(struct storage *storage, uint16_t partition, unsigned actors)
{
    uint8_t name[3] = {'c'};
    struct bytes key = {name, sizeof(name)};
    struct dotset vector;
    struct buf value;

    be16_set(name + 1, partition);
    buf_init(&value, BYTES_MAX);
    dotset_init(&vector);
    enum err err = storage_get(storage, STORAGE_META, key, STORAGE_TIER_ALL, &value);
    if (err == OK) {
        struct reader in = reader_of(buf_bytes(&value));
        err = dotset_decode(&vector, &in, INTERVALS_MAX);
    }
    for (uint64_t i = 0; i < actors; i++) {
        uint64_t drawn = (i + 1) * 0x9e3779b97f4a7c15U >> 32; /* Generation 0. */
        (void)dotset_add_interval(&vector, (struct dotset_interval){(GONE_FIRST + i) << 44 | drawn,
                                                                    1, 1 + drawn % 100000});
    }
    buf_clear(&value);
    dotset_encode(&vector, &value);
    storage_put(storage, STORAGE_META, key, buf_bytes(&value));
    buf_release(&value);
    dotset_release(&vector);
    return err == ERR_NOT_FOUND ? OK : err;
}

static enum err harm_all(struct storage *storage, char **arguments)
{
    struct arena arena;
    struct storage_entry *entries;
    size_t count;
    bool more, copies = strcmp(arguments[2], "copy") == 0;
    unsigned harmed = 0;
    FILE *file = arguments[4] != NULL ? fopen(arguments[4], copies ? "wb" : "rb") : NULL;
    struct storage_range range = {
        .family = STORAGE_DATA, .entries_max = ENTRIES_MAX, .bytes_max = BYTES_MAX};

    arena_init(&arena, 1024 * 1024);
    enum err err = storage_scan(storage, &range, &arena, &entries, &count, &more);
    if (err == OK && strcmp(arguments[2], "back") == 0 && file != NULL) {
        harmed = put_back(storage, file, &arena);
        count = 0;
    } else if (err == OK && strcmp(arguments[2], "own") == 0) {
        storage_put(storage, STORAGE_META, bytes_of(arguments[3]), BYTES_LITERAL("?"));
        harmed = 1;
        count = 0;
    }
    bool ages = strcmp(arguments[2], "actors") == 0;
    unsigned partitions = arguments[4] != NULL ? (unsigned)atoi(arguments[4]) : PARTITIONS;
    for (unsigned p = 0; err == OK && ages && p < partitions; p++) {
        err = age_clock(storage, (uint16_t)p, (unsigned)atoi(arguments[3]));
        harmed++;
        count = 0;
    }
    for (size_t i = 0; err == OK && i < count; i++) {
        if (memmem(entries[i].key.data, entries[i].key.size, arguments[3], strlen(arguments[3])) ==
            NULL) {
            continue;
        }
        harmed++;
        if (!copies) {
            harm(storage, arguments[2], &entries[i]);
        } else if (file != NULL) {
            keep(file, &entries[i]);
        }
    }
    if (err == OK) {
        err = storage_commit(storage);
    }
    if (err == OK) {
        err = storage_sync(storage);
    }
    if (file != NULL) {
        fclose(file);
    }
    arena_release(&arena);
    printf("%u\n", harmed);
    return err;
}

int main(int count, char **arguments)
{
    if (count < 4 || count > 5 || arguments[3][0] == '\0') {
        printf("usage: store_corrupt STORE vanish|flip|copy|back|own|actors|heads TEXT [FILE]\n");
        return 2;
    }
    struct storage *storage = store_open(arguments[1]);
    if (storage == NULL) {
        return 1;
    }
    enum err err = harm_all(storage, arguments);
    storage_close(storage);
    return err == OK ? 0 : 1;
}
