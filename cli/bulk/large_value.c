/* cli/bulk/large_value.c - writes a value that is too large for one RESTORE or SET. */
#include "cli/bulk/large_value.h"

#include "base/hash.h"
#include "cli/bulk/loader.h"
#include "keyspace/eviction/marker.h"
#include "redis/types/generic/type_table.h"

#include <hiredis/hiredis.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

enum {
    RUN_SIZE_MAX = 32 << 20,
    PART_SIZE_MAX = 512 << 10,
    PART_ITEMS_MAX = 4096,
    PART_COMMANDS_MAX = 1024,
};

struct arguments {
    const struct bytes *argv;
    size_t argc;
};

/* The smallest unit of work. Consecutive items with the same prefix form one command. */
struct item {
    uint64_t hash;
    const struct arguments *prefix; /* NULL if `own` is a whole command. */
    struct arguments own;
};

struct upload {
    struct loader *loader;
    const struct rdb_record *record; /* With the key that is filled. */
    struct bytes name;               /* The key that will have the value. */
    struct rdb_input input;
    struct arena arena; /* The arguments of the current run. */
    struct buf run;     /* An array of struct item. */
    size_t part_items_max;
    struct arena prefix_arena;
    struct arguments prefix;            /* The last one that was set, in `prefix_arena`. */
    const struct arguments *run_prefix; /* Its copy in this run, or NULL. */
    bool has_members;                   /* The items may be sorted by their hashes. */
    bool has_failed;
    void (*on_progress)(void *context, size_t offset);
    void *context;
    size_t reported_offset;
    bool checks_existence; /* Every part creates the key, if it does not exist. */
    bool must_exist;       /* Such a part has been written. */
};

/* ---- Transactions ---- */

static void fail(struct upload *upload, const char *reason)
{
    if (reason != NULL && upload->record->type == VALUE_STRING) {
        reason =
            arena_printf(&upload->arena, "a string of %" PRIu64 " bytes needs several writes: %s",
                         upload->record->decoded_size, reason);
    }
    if (reason != NULL && !upload->has_failed) {
        loader_report_key(upload->loader, upload->record->database, upload->name, reason);
    }
    upload->has_failed = true;
    rdb_fail(&upload->input, RDB_MALFORMED); /* The decoder stops. */
}

/* Append the arguments to an array of struct bytes, and return their size in bytes. */
static size_t put_arguments(struct buf *command, const struct arguments *arguments)
{
    size_t size = 0;

    for (size_t i = 0; i < arguments->argc; i++) {
        buf_put(command, &arguments->argv[i], sizeof(struct bytes));
        size += arguments->argv[i].size;
    }
    return size;
}

/* Add at most `count` items to a batch, and return their number. */
static size_t fill_batch(struct loader_batch *batch, const struct item *items, size_t count)
{
    size_t at = 0, size = 0;
    struct buf command;

    buf_init(&command, SIZE_MAX);
    while (at < count && size < PART_SIZE_MAX && batch->count < PART_COMMANDS_MAX) {
        const struct arguments *prefix = items[at].prefix;
        size += prefix == NULL ? 0 : put_arguments(&command, prefix);
        do {
            size += put_arguments(&command, &items[at++].own);
        } while (at < count && size < PART_SIZE_MAX && prefix != NULL &&
                 items[at].prefix == prefix);
        loader_batch_add(batch, (const void *)command.data,
                         (uint32_t)(command.size / sizeof(struct bytes)));
        buf_clear(&command);
    }
    buf_release(&command);
    return at;
}

/* Run the first of `count` items as one transaction, and return how many were applied. */
static size_t send_part(struct upload *upload, const struct item *items, size_t count)
{
    struct loader_batch batch;

    loader_batch_init(&batch);
    if (upload->must_exist) {
        loader_batch_add(&batch, (struct bytes[]){BYTES_LITERAL("EXISTS"), upload->record->key}, 2);
    }
    count = fill_batch(&batch, items, MIN(count, upload->part_items_max));
    batch.is_divisible = count > 1;
    redisReply *reply = loader_transact(upload->loader, (unsigned)upload->record->database, &batch);
    bool is_checked = upload->must_exist && reply != NULL && reply->elements == batch.count;
    /* If the only write of a transaction has failed, the transaction has had no effect. */
    const redisReply *outcome = is_checked && batch.count == 2 ? reply->element[1] : reply;
    if (is_checked && reply->element[0]->type == REDIS_REPLY_INTEGER &&
        reply->element[0]->integer == 0) {
        fail(upload, "the key was evicted or deleted while its parts were written");
    } else if (outcome != NULL && outcome->type == REDIS_REPLY_ERROR && batch.is_divisible) {
        upload->part_items_max = count / 2;
        count = 0;
    } else if (reply == NULL || redis_reply_error(reply) != NULL) {
        fail(upload, reply == NULL ? NULL : redis_reply_error(reply));
    } else if (count == upload->part_items_max) {
        upload->part_items_max = MIN(count + count / 8 + 1, (size_t)PART_ITEMS_MAX);
    }
    upload->must_exist |= upload->checks_existence && count > 0;
    freeReplyObject(reply);
    loader_batch_release(&batch);
    return count;
}

/* ---- Runs ---- */

static int item_compare(const void *a, const void *b)
{
    uint64_t first = ((const struct item *)a)->hash, second = ((const struct item *)b)->hash;

    return (first > second) - (first < second);
}

static void send_run(struct upload *upload)
{
    struct item *items = (void *)upload->run.data;
    size_t count = upload->run.size / sizeof(*items);

    if (upload->has_members && count > 0) {
        qsort(items, count, sizeof(*items), item_compare);
    }
    for (size_t at = 0; at < count && !upload->has_failed;) {
        at += send_part(upload, items + at, count - at);
    }
    buf_clear(&upload->run);
    arena_reset(&upload->arena);
    upload->run_prefix = NULL;
}

static struct arguments copy_arguments(struct arena *arena, const struct bytes *argv, size_t argc)
{
    struct bytes *copies = ARENA_ARRAY(arena, struct bytes, argc);

    for (size_t i = 0; i < argc; i++) {
        copies[i] = arena_copy_bytes(arena, argv[i]);
    }
    return (struct arguments){copies, argc};
}

/* Copy arguments into the run. */
static struct arguments keep(struct upload *upload, const struct bytes *argv, size_t argc)
{
    const char *reason = loader_check_arguments(upload->loader, argv, argc);

    if (reason != NULL) {
        fail(upload, reason);
    }
    return copy_arguments(&upload->arena, argv, argc);
}

/* ---- The receiver of struct rebuild ---- */

static void set_prefix(void *context, const struct bytes *argv, size_t argc)
{
    struct upload *upload = context;

    arena_reset(&upload->prefix_arena);
    upload->prefix = copy_arguments(&upload->prefix_arena, argv, argc);
    upload->run_prefix = NULL;
}

static void add_item(void *context, const struct rebuild_item *added)
{
    struct upload *upload = context;

    if (added->has_prefix && upload->run_prefix == NULL) {
        const struct arguments prefix = keep(upload, upload->prefix.argv, upload->prefix.argc);
        upload->run_prefix = arena_copy(&upload->arena, &prefix, sizeof(prefix));
    }
    const struct item item = {.hash = added->member != NULL ? hash_xxh3(*added->member) : 0,
                              .prefix = added->has_prefix ? upload->run_prefix : NULL,
                              .own = keep(upload, added->argv, added->argc)};
    upload->has_members = added->member != NULL;
    buf_put(&upload->run, &item, sizeof(item));
    if (upload->run.size + upload->arena.used >= RUN_SIZE_MAX) {
        send_run(upload);
    }
}

static void report_offset(void *context, size_t offset)
{
    struct upload *upload = context;

    if (offset >= upload->reported_offset + RDB_FILE_PROGRESS_BYTES) {
        upload->reported_offset = offset;
        upload->on_progress(upload->context, offset);
    }
}

/* ---- The whole key ---- */

static void send_command(struct upload *upload, const struct bytes *argv, size_t argc)
{
    add_item(upload, &(struct rebuild_item){.argv = argv, .argc = argc});
    send_run(upload);
}

static void load_contents(struct upload *upload)
{
    struct rebuild rebuild = {.record = upload->record,
                              .input = &upload->input,
                              .arena = &upload->arena,
                              .value_size_max = loader_value_size_max(upload->loader),
                              .set_prefix = set_prefix,
                              .add = add_item,
                              .on_progress = report_offset,
                              .context = upload};
    struct arena arena;

    arena_init(&arena, 4096);
    upload->input = (struct rdb_input){.reader = reader_of(upload->record->body),
                                       .arena = &arena,
                                       .size_max = RDB_FILE_STRING_MAX};
    if (!upload->has_failed && data_type_of(upload->record->type)->rebuild(&rebuild) != RDB_OK) {
        fail(upload, "the file has changed since it was read");
    }
    send_run(upload);
    arena_release(&arena);
}

/* Return true if the key exists and must be kept, and count it. */
static bool keep_existing(struct loader *loader, const struct rdb_record *record)
{
    const struct bytes argv[] = {BYTES_LITERAL("EXISTS"), record->key};
    redisReply *reply = loader_existing(loader) != EXISTING_KEPT
                            ? NULL
                            : loader_call(loader, (unsigned)record->database, argv, 2);
    bool is_kept = reply != NULL && reply->integer != 0;

    if (is_kept) {
        loader_keep_key(loader, (unsigned)record->database, record->key);
    }
    freeReplyObject(reply);
    return is_kept;
}

/* Give the finished value its name, unless it or all its fields have expired meanwhile. */
static void rename_key(struct upload *upload)
{
    const struct rdb_record *record = upload->record;
    bool keeps = loader_existing(upload->loader) == EXISTING_KEPT;
    const struct bytes argv[] = {bytes_of(keeps ? "RENAMENX" : "RENAME"), record->key,
                                 upload->name};
    struct loader_batch batch;

    loader_batch_init(&batch);
    loader_batch_add(&batch, argv, ARRAY_COUNT(argv));
    redisReply *reply = loader_transact(upload->loader, (unsigned)record->database, &batch);
    if (reply != NULL && reply->type == REDIS_REPLY_INTEGER && reply->integer == 0) {
        loader_keep_key(upload->loader, (unsigned)record->database, upload->name);
    } else if (reply != NULL && reply->type == REDIS_REPLY_ERROR &&
               !(rdb_object_has_field_ttls(record->type_byte) &&
                 strcmp(reply->str, "ERR no such key") == 0) &&
               (record->expiry_ms == 0 ||
                record->expiry_ms > progress_unix_ms() + loader_clock_lead_ms(upload->loader))) {
        fail(upload, reply->str);
    }
    freeReplyObject(reply);
    loader_batch_release(&batch);
}

struct bytes large_value_temporary_name(struct bytes key, char out[LARGE_VALUE_NAME_SIZE])
{
    snprintf(out, LARGE_VALUE_NAME_SIZE, MARKER_RESTORING_PREFIX "%016" PRIx64, hash_xxh3(key));
    return bytes_of(out);
}

/* Delete what an interrupted run has left under the temporary name, and return true if the value is
 * built there. If no application uses the keys, the user needs no permission for that name. */
static bool prepare_temporary(struct loader *loader, unsigned database, struct bytes name)
{
    if (!loader_hides_parts(loader)) {
        return false;
    }
    redisReply *reply =
        loader_call(loader, database, (struct bytes[]){BYTES_LITERAL("DEL"), name}, 2);
    bool is_denied = reply != NULL && reply->type == REDIS_REPLY_ERROR;
    freeReplyObject(reply);
    return !is_denied || loader_existing(loader) != EXISTING_UNUSED;
}

void large_value_load(struct loader *loader, const struct rdb_record *record,
                      void (*on_progress)(void *context, size_t offset), void *context)
{
    char text[LARGE_VALUE_NAME_SIZE];
    const struct bytes temporary = large_value_temporary_name(record->key, text);
    bool is_renamed = prepare_temporary(loader, (unsigned)record->database, temporary);
    struct rdb_record filled = *record;

    filled.key = is_renamed ? temporary : record->key;
    const struct bytes delete[] = {BYTES_LITERAL("DEL"), filled.key};
    struct upload upload = {.loader = loader,
                            .record = &filled,
                            .name = record->key,
                            .part_items_max = PART_ITEMS_MAX,
                            .on_progress = on_progress,
                            .context = context};

    ASSERT(record->kind == RDB_RECORD_KEY);
    ASSERT(record->type != VALUE_STRING || record->decoded_size > 0);
    if (keep_existing(loader, record)) {
        return;
    }
    arena_init(&upload.arena, 16384);
    buf_init(&upload.run, SIZE_MAX);
    arena_init(&upload.prefix_arena, 4096);
    /* An old value that nobody uses would make the key count twice against maxmemory. */
    if (loader_existing(loader) == EXISTING_UNUSED) {
        send_command(&upload, (struct bytes[]){BYTES_LITERAL("DEL"), record->key}, 2);
    }
    upload.checks_existence = !rdb_object_has_field_ttls(record->type_byte) &&
                              !loader_is_quorum_database(loader, record->database);
    load_contents(&upload);
    if (record->expiry_ms != 0) {
        char digits[RDB_INTEGER_TEXT_SIZE];
        const struct bytes argv[] = {BYTES_LITERAL("PEXPIREAT"), filled.key,
                                     rdb_format_integer(record->expiry_ms, digits)};
        send_command(&upload, argv, ARRAY_COUNT(argv));
    }
    if (is_renamed && !upload.has_failed) {
        rename_key(&upload);
    }
    if (is_renamed || upload.has_failed) {
        freeReplyObject(
            loader_call(loader, (unsigned)record->database, delete, ARRAY_COUNT(delete)));
    }
    arena_release(&upload.prefix_arena);
    buf_release(&upload.run);
    arena_release(&upload.arena);
}
