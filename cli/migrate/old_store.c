/* cli/migrate/old_store.c - the data directory of one stopped node of format 2 or 5, for reading.
 */
#include "cli/migrate/old_store.h"

#include "base/hash.h"
#include "client/flags.h"
#include "node/io/datadir.h"
#include "quorum/record/key.h"
#include "storage/rocks_wal.h"

#include <errno.h>
#include <fcntl.h>
#include <rocksdb/c.h>
#include <unistd.h>

enum {
    CACHE_SIZE = 32 << 20,
    FILES_OPEN_MAX = 64,
    CLUSTER_HAS_TOKEN_KEY = 0x80,
    TOKEN_KEY_SIZE = 16,
    /* Positions in a slot of the commit marker. */
    MARKER_SERIAL_AT = 11,
    MARKER_COMMIT_AT = 67,
    MARKER_CHECKSUM_AT = COMMIT_MARKER_SLOT_SIZE - 8,
};

bool old_store_refuse_damage(const struct old_store *store, const char *what)
{
    return flags_refuse("migrate",
                        "%s in %s is damaged. If the other directories have a quorum of each "
                        "partition, leave this one out",
                        what, store->directory);
}

bool old_store_get(const struct old_store *store, enum old_family family, struct bytes key,
                   struct arena *arena, struct bytes *value)
{
    char *status = NULL;
    size_t size = 0;
    char *found = rocksdb_get_cf(store->db, store->read_options, store->families[family],
                                 (const char *)key.data, key.size, &size, &status);
    bool is_read = status == NULL;

    *value = (struct bytes){0};
    if (found != NULL) {
        *value = arena_copy_bytes(arena, (struct bytes){(const uint8_t *)found, size});
    }
    rocksdb_free(found);
    rocksdb_free(status);
    return is_read;
}

/* -- Opening. */

/* A running node holds an exclusive lock on this file. */
static bool lock(struct old_store *store, const char *path)
{
    const struct flock shared = {.l_type = F_RDLCK, .l_whence = SEEK_SET};

    if (access(arena_printf(&store->arena, "%s/CURRENT", path), R_OK) != 0) {
        return flags_refuse("migrate", "cannot read %s/CURRENT: %s; %s", path, strerror(errno),
                            errno == EACCES ? "run this as a user that may read the old files"
                                            : "give the data-dir of each old node");
    }
    store->lock = open(arena_printf(&store->arena, "%s/LOCK", path), O_RDONLY | O_CLOEXEC);
    if (store->lock < 0) { /* A copy may lack the file. */
        return errno == ENOENT ||
               flags_refuse("migrate", "cannot read %s/LOCK: %s", path, strerror(errno));
    }
    /* Any other error means that the file system has no locks, so no node can use it. */
    if (fcntl(store->lock, F_SETLK, &shared) != 0 && (errno == EAGAIN || errno == EACCES)) {
        return flags_refuse("migrate", "a running node uses %s; stop all old nodes first",
                            store->directory);
    }
    return true;
}

static bool open_database(struct old_store *store, const char *path)
{
    const char *names[OLD_FAMILIES_COUNT] = {"default", "log", "meta"};
    rocksdb_options_t *options = rocksdb_options_create();
    const rocksdb_options_t *by_family[OLD_FAMILIES_COUNT] = {options, options, options};
    rocksdb_block_based_table_options_t *table = rocksdb_block_based_options_create();
    rocksdb_cache_t *cache = rocksdb_cache_create_lru(CACHE_SIZE);
    char *status = NULL;

    /* With the indexes in the cache, the memory does not grow with the store. */
    rocksdb_block_based_options_set_block_cache(table, cache);
    rocksdb_block_based_options_set_cache_index_and_filter_blocks(table, 1);
    rocksdb_options_set_block_based_table_factory(options, table);
    rocksdb_options_set_max_open_files(options, FILES_OPEN_MAX);
    rocksdb_options_set_skip_stats_update_on_db_open(options, 1);
    store->db = rocksdb_open_for_read_only_column_families(options, path, OLD_FAMILIES_COUNT, names,
                                                           by_family, store->families,
                                                           0 /* error_if_wal_exists */, &status);
    if (store->db == NULL) {
        (void)flags_refuse("migrate",
                           "cannot open %s: %s. If the other directories have a quorum of each "
                           "partition, leave this one out",
                           path, status);
    }
    rocksdb_free(status);
    rocksdb_cache_destroy(cache);
    rocksdb_block_based_options_destroy(table);
    rocksdb_options_destroy(options);
    return store->db != NULL;
}

static bool get_meta(struct old_store *store, const char *name, struct bytes *value)
{
    return old_store_get(store, OLD_FAMILY_META, bytes_of(name), &store->arena, value) ||
           old_store_refuse_damage(store, "the metadata");
}

static bool read_identity(struct old_store *store)
{
    struct bytes format, node, cluster;

    if (!get_meta(store, "format", &format) || !get_meta(store, "node", &node) ||
        !get_meta(store, "cluster", &cluster)) {
        return false;
    }
    if (format.size > 0 && format.data[0] >= NODE_FORMAT_FIRST) {
        return flags_refuse("migrate",
                            "%s is from version 2.0 or later, and needs no migration: start a "
                            "node on it",
                            store->directory);
    }
    if (format.size > 0 && !datadir_needs_migration(format.data[0])) {
        return flags_refuse("migrate", "%s has format %u, which no release has written",
                            store->directory, format.data[0]);
    }
    if (format.size == 0 || cluster.size == 0) {
        return flags_refuse("migrate", "the node of %s has not joined a cluster; leave it out",
                            store->directory);
    }
    struct reader in = reader_of(cluster);
    (void)reader_bytes(&in, OLD_ID_SIZE + OLD_ID_SIZE); /* The id and the bootstrap hash. */
    if ((reader_u8(&in) & CLUSTER_HAS_TOKEN_KEY) != 0) {
        (void)reader_bytes(&in, TOKEN_KEY_SIZE);
    }
    store->initial_ids = reader_bytes(&in, reader_left(&in));
    if (in.failed || node.size != OLD_ID_SIZE || store->initial_ids.size % OLD_ID_SIZE != 0) {
        return old_store_refuse_damage(store, "the identity of the node");
    }
    store->format = format.data[0];
    memcpy(store->node_id, node.data, OLD_ID_SIZE);
    memcpy(store->cluster_id, cluster.data, OLD_ID_SIZE);
    return true;
}

/* Set `*commit` to the number of the last commit that the commit marker knows to be synced, or to
 * 0. Return false after printing an error if there is a marker, and it cannot be opened. */
static bool read_marked_commit(struct old_store *store, uint64_t *commit)
{
    const char *name = store->format == DATADIR_FORMAT_OF_1_0 ? "commit-marker" : "anchor";
    const char *path = arena_printf(&store->arena, "%s/%s", store->directory, name);
    int file = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    uint8_t slot[COMMIT_MARKER_SLOT_SIZE];
    uint64_t serial = 0;

    *commit = 0;
    if (file < 0) {
        return errno == ENOENT ||
               flags_refuse("migrate", "cannot read %s: %s", path, strerror(errno));
    }
    for (unsigned i = 0; i < COMMIT_MARKER_SLOTS; i++) {
        if (read(file, slot, sizeof(slot)) == sizeof(slot) &&
            be64_at(slot + MARKER_CHECKSUM_AT) ==
                hash_xxh3((struct bytes){slot, MARKER_CHECKSUM_AT}) &&
            be64_at(slot + MARKER_SERIAL_AT) >= serial) {
            serial = be64_at(slot + MARKER_SERIAL_AT);
            *commit = be64_at(slot + MARKER_COMMIT_AT);
        }
    }
    close(file);
    return true;
}

/* RocksDB silently ends the replay at a damaged part of the write-ahead log. */
static bool find_loss(struct old_store *store, const char *path)
{
    enum rocks_wal_state wal = rocks_wal_find_gap(path).state;
    struct bytes record;
    uint64_t marked;

    if (!get_meta(store, "commit", &record) || !read_marked_commit(store, &marked)) {
        return false;
    }
    struct reader in = reader_of(record);
    store->commit = reader_be64(&in);
    if (wal == ROCKS_WAL_SYNCED_GAP || store->commit < marked) {
        store->loss = OLD_LOSS_SYNCED;
    } else if (wal == ROCKS_WAL_UNSYNCED_GAP) {
        store->loss = OLD_LOSS_UNSYNCED;
    }
    return true;
}

struct old_store *old_store_new(const char *directory)
{
    struct old_store *store = mem_alloc_zero(1, sizeof(*store));

    store->directory = directory;
    store->lock = -1;
    store->read_options = rocksdb_readoptions_create();
    arena_init(&store->arena, 4096);
    const char *path = arena_printf(&store->arena, "%s/store", directory);
    if (!lock(store, path) || !open_database(store, path) || !read_identity(store) ||
        !find_loss(store, path)) {
        old_store_free(store);
        return NULL;
    }
    return store;
}

void old_store_free(struct old_store *store)
{
    if (store == NULL) {
        return;
    }
    if (store->db != NULL) {
        for (unsigned i = 0; i < OLD_FAMILIES_COUNT; i++) {
            rocksdb_column_family_handle_destroy(store->families[i]);
        }
        rocksdb_close(store->db);
    }
    if (store->lock >= 0) {
        close(store->lock);
    }
    rocksdb_readoptions_destroy(store->read_options);
    arena_release(&store->arena);
    mem_free(store);
}

/* -- Cursors. */

void old_cursor_init(struct old_cursor *cursor, const struct old_store *store,
                     enum old_family family)
{
    *cursor = (struct old_cursor){.iterator = rocksdb_create_iterator_cf(
                                      store->db, store->read_options, store->families[family])};
}

void old_cursor_release(struct old_cursor *cursor)
{
    rocksdb_iter_destroy(cursor->iterator);
}

static void load_position(struct old_cursor *cursor)
{
    char *status = NULL;

    cursor->key = cursor->value = (struct bytes){0};
    if (rocksdb_iter_valid(cursor->iterator)) {
        cursor->key.data = (const uint8_t *)rocksdb_iter_key(cursor->iterator, &cursor->key.size);
        cursor->value.data =
            (const uint8_t *)rocksdb_iter_value(cursor->iterator, &cursor->value.size);
    } else {
        rocksdb_iter_get_error(cursor->iterator, &status);
    }
    cursor->has_failed = status != NULL;
    rocksdb_free(status);
}

void old_cursor_seek(struct old_cursor *cursor, struct bytes key)
{
    rocksdb_iter_seek(cursor->iterator, (const char *)key.data, key.size);
    load_position(cursor);
}

bool old_cursor_seek_slots(struct old_cursor *cursor, uint16_t slot, uint16_t end_slot)
{
    uint8_t start[2];

    be16_set(start, slot);
    old_cursor_seek(cursor, (struct bytes){start, sizeof(start)});
    return key_has_slot(cursor->key) && key_slot(cursor->key) < end_slot;
}

void old_cursor_next(struct old_cursor *cursor)
{
    rocksdb_iter_next(cursor->iterator);
    load_position(cursor);
}
