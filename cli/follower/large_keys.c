#include "cli/follower/large_keys.h"

#include "base/list.h"
#include "cli/bulk/loader.h"
#include "cli/follower/key_file.h"
#include "client/clock.h"
#include "client/retry.h"
#include "quorum/record/key.h"
#include "redis/rdb/file.h"
#include "redis/types/generic/export.h"

#include <hiredis/hiredis.h>
#include <inttypes.h>
#include <search.h>

struct large_key {
    struct list link;
    unsigned database;
    struct bytes name;
    uint64_t round; /* The first round whose snapshot has the latest change. */
    uint8_t name_bytes[];
};

struct large_keys {
    struct large_keys_options options;
    struct list queue; /* A key moves to the end when it is tried, so none waits forever. */
    void *tree;        /* Of tsearch(3), with the same keys. */
    size_t count;
    uint64_t round;     /* The number of the last round that has begun. */
    struct retry retry; /* Of the rounds that have failed in a row; zeroed if there are none. */
    struct key_file file;
    struct arena arena; /* The memory of one key. */
};

/* ---- The queue ---- */

static int compare(const void *a, const void *b)
{
    const struct large_key *first = a, *second = b;

    return first->database != second->database ? (int)first->database - (int)second->database
                                               : bytes_compare(first->name, second->name);
}

static struct large_key *find(const struct large_keys *large, unsigned database, struct bytes name)
{
    struct large_key *const *found =
        tfind(&(struct large_key){.database = database, .name = name}, &large->tree, compare);

    return found == NULL ? NULL : *found;
}

static void drop(struct large_keys *large, struct large_key *key)
{
    (void)tdelete(key, &large->tree, compare);
    list_remove(&key->link);
    large->count--;
    mem_free(key);
}

struct large_keys *large_keys_new(const struct large_keys_options *options)
{
    struct large_keys *large = mem_alloc_zero(1, sizeof(*large));

    large->options = *options;
    list_init(&large->queue);
    key_file_init(&large->file, options->loader, options->temporary_directory);
    arena_init(&large->arena, 4096);
    return large;
}

void large_keys_free(struct large_keys *large)
{
    if (large == NULL) {
        return;
    }
    LIST_FOR_SAFE (item, after, &large->queue) {
        drop(large, CONTAINER_OF(item, struct large_key, link));
    }
    key_file_release(&large->file);
    arena_release(&large->arena);
    mem_free(large);
}

static struct work_list_entry entry_of(const struct large_key *key)
{
    return (struct work_list_entry){key->database, WORK_LIST_LARGE_KEY, key->name};
}

void large_keys_add(struct large_keys *large, unsigned database, struct bytes name)
{
    struct large_key *key = find(large, database, name);

    if (key == NULL) {
        key = mem_alloc_zero(1, sizeof(*key) + name.size);
        key->database = database;
        key->name = (struct bytes){memcpy(key->name_bytes, name.data, name.size), name.size};
        const void *node = tsearch(key, &large->tree, compare);
        ASSERT(node != NULL);
        list_push_back(&large->queue, &key->link);
        large->count++;
        work_list_add(large->options.work_list, entry_of(key));
    }
    key->round = large->round + 1;
}

void large_keys_invalidate(struct large_keys *large, unsigned database)
{
    LIST_FOR (item, &large->queue) {
        struct large_key *key = CONTAINER_OF(item, struct large_key, link);
        if (key->database == database) {
            key->round = large->round + 1;
        }
    }
}

bool large_keys_has(const struct large_keys *large, unsigned database, struct bytes key)
{
    return find(large, database, key) != NULL;
}

size_t large_keys_count(const struct large_keys *large)
{
    return large->count;
}

/* ---- A round ---- */

static void delete(struct loader *loader, unsigned database, struct bytes name)
{
    const struct bytes argv[] = {BYTES_LITERAL("UNLINK"), name};

    freeReplyObject(loader_require(loader, database, argv, ARRAY_COUNT(argv)));
}

/* The temporary key is missing if the value was refused, or has expired meanwhile. */
static void rename_temporary(struct large_keys *large, const struct large_key *key)
{
    struct loader *loader = large->options.loader;
    redisReply *reply =
        loader_rename(loader, key->database, bytes_of(large->options.work_list->temporary_key),
                      key->name, false /* keeps */);

    if (reply != NULL && reply->type == REDIS_REPLY_ERROR &&
        !redis_error_is(reply->str, REDIS_ERROR_NO_KEY)) {
        loader_stop(loader, "RENAME failed: %s", reply->str);
    }
    freeReplyObject(reply);
}

static bool append_part(void *context, struct bytes part)
{
    struct large_keys *large = context;

    buf_put_bytes(key_file_buffer(&large->file), part);
    return loader_tick(large->options.loader);
}

/* Replace a key of the target by `item`. Return false if the source or the loader has failed. */
static bool write_value(struct large_keys *large, struct snapshot_reader *reader,
                        const struct large_key *key, const struct export_item *item)
{
    struct loader *loader = large->options.loader;
    const struct version *value = &item->value;
    /* RENAME cannot move siblings. The follower itself reports those that Redis lacks. */
    bool has_siblings = item->has_siblings && !loader_is_redis(loader);
    bool renames = !loader_is_quorum_database(loader, key->database) &&
                   !(has_siblings && item->siblings.size > 0);
    struct bytes name = renames ? bytes_of(large->options.work_list->temporary_key) : key->name;
    struct exporter *exporter = exporter_new(export_pages_of(reader), RDB_VALKEY);
    uint64_t failures_count = loader_failures_count(loader);

    key_file_clear(&large->file);
    rdb_file_put_database(key_file_buffer(&large->file), key->database);
    if (has_siblings) {
        rdb_file_put_siblings(key_file_buffer(&large->file), item->siblings);
    }
    bool is_read =
        exporter_put_key(exporter, name, value, (struct export_sink){append_part, large});
    exporter_free(exporter);
    if (!is_read) {
        if (reader->failure != SNAPSHOT_FAILURE_NONE || !loader_tick(loader)) {
            return false;
        }
        loader_report_key(loader, key->database, key->name, "the value is corrupt in the source");
        return true;
    }
    if (!key_file_load(&large->file)) {
        return false;
    }
    if (renames) {
        if (loader_failures_count(loader) > failures_count) {
            loader_warn_key(loader, key->database, key->name, "the message above is for this key");
        }
        rename_temporary(large, key);
        return true;
    }
    int64_t last_ms = rdb_record_last_expiry_ms(
        &(struct rdb_record){.expiry_ms = value->expiry_ms, .siblings = item->siblings});
    if (last_ms != 0 && last_ms <= clock_unix_ms()) {
        delete (loader, key->database, key->name);
    }
    return true;
}

/* Return false if the source or the loader has failed. */
static bool copy_key(struct large_keys *large, struct snapshot_reader *reader,
                     const struct large_key *key)
{
    struct loader *loader = large->options.loader;
    struct object object;
    struct export_item item;

    arena_reset(&large->arena);
    const struct bytes stored = key_encode(&large->arena, (uint8_t)key->database, key->name);
    if (!snapshot_reader_get(reader, &stored, 1, &large->arena, &object)) {
        return false;
    }
    delete (loader, key->database, bytes_of(large->options.work_list->temporary_key));
    if (export_decode(stored, &object, reader->sources->wall_ms, &large->arena, &item) ==
        EXPORT_NOTHING) {
        delete (loader, key->database, key->name);
    } else if (!write_value(large, reader, key, &item)) {
        return false;
    }
    return loader_tick(loader);
}

/* Return false if a key could not be copied. */
static bool copy_keys(struct large_keys *large, struct snapshot_reader *reader, size_t count)
{
    struct work_list *work_list = large->options.work_list;
    struct loader *loader = large->options.loader;

    for (; count > 0; count--) {
        struct large_key *key = CONTAINER_OF(large->queue.next, struct large_key, link);
        uint64_t failures_count = loader_failures_count(loader);
        list_remove(&key->link);
        list_push_back(&large->queue, &key->link);
        if (!copy_key(large, reader, key)) {
            if (loader_tick(loader)) {
                loader_warn_key(loader, key->database, key->name,
                                "warning: too few replicas in the source have supplied the value; "
                                "it is tried again");
            }
            return false;
        }
        if (loader_failures_count(loader) > failures_count) {
            work_list_add(work_list, (struct work_list_entry){.kind = WORK_LIST_INCOMPLETE});
        }
        if (key->round <= large->round) {
            work_list_remove(work_list, entry_of(key));
            drop(large, key);
        }
    }
    return true;
}

bool large_keys_copy(struct large_keys *large, const struct cluster_snapshot_options *source)
{
    struct cluster_snapshot *snapshot =
        cluster_snapshot_new(source, loader_progress(large->options.work_list->loader));

    large->round++;
    if (snapshot != NULL && cluster_snapshot_take(snapshot) &&
        copy_keys(large, cluster_snapshot_reader(snapshot), large->count)) {
        large->retry = (struct retry){0};
    } else {
        if (large->retry.attempts == 0) {
            large->retry = retry_begin(0, retry_limit_ms());
        }
        if (retry_next(&large->retry) && large->retry.is_last) {
            loader_stop(large->options.loader,
                        "the source has not supplied its large keys after trying for %" PRIu64
                        " s; the same command resumes",
                        retry_limit_ms() / 1000);
        }
    }
    cluster_snapshot_free(snapshot);
    key_file_clear(&large->file);
    return loader_tick(large->options.loader);
}
