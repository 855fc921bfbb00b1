/* cli/bulk/large_value.c - writes a value that is too large for one RESTORE or SET. */
#include "cli/bulk/large_value.h"

#include "base/hash.h"
#include "cli/bulk/loader.h"
#include "client/clock.h"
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

struct value_writer {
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

static void fail(struct value_writer *writer, const char *reason)
{
    if (reason != NULL && writer->record->type == VALUE_STRING) {
        reason =
            arena_printf(&writer->arena, "a string of %" PRIu64 " bytes needs several writes: %s",
                         writer->record->decoded_size, reason);
    }
    if (reason != NULL && !writer->has_failed) {
        loader_report_key(writer->loader, writer->record->database, writer->name, reason);
    }
    writer->has_failed = true;
    rdb_fail(&writer->input, RDB_MALFORMED); /* The decoder stops. */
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
static size_t send_part(struct value_writer *writer, const struct item *items, size_t count)
{
    struct loader_batch batch;

    loader_batch_init(&batch);
    if (writer->must_exist) {
        loader_batch_add(&batch, (struct bytes[]){BYTES_LITERAL("EXISTS"), writer->record->key}, 2);
    }
    count = fill_batch(&batch, items, MIN(count, writer->part_items_max));
    batch.is_divisible = count > 1;
    redisReply *reply = loader_transact(writer->loader, (unsigned)writer->record->database, &batch);
    bool is_checked = writer->must_exist && reply != NULL && reply->elements == batch.count;
    /* If the only write of a transaction has failed, the transaction has had no effect. */
    const redisReply *outcome = is_checked && batch.count == 2 ? reply->element[1] : reply;
    if (is_checked && reply->element[0]->type == REDIS_REPLY_INTEGER &&
        reply->element[0]->integer == 0) {
        fail(writer, "the key was evicted or deleted while its parts were written");
    } else if (outcome != NULL && outcome->type == REDIS_REPLY_ERROR && batch.is_divisible) {
        writer->part_items_max = count / 2;
        count = 0;
    } else if (reply == NULL || redis_reply_error(reply) != NULL) {
        fail(writer, reply == NULL ? NULL : redis_reply_error(reply));
    } else if (count == writer->part_items_max) {
        writer->part_items_max = MIN(count + count / 8 + 1, (size_t)PART_ITEMS_MAX);
    }
    writer->must_exist |= writer->checks_existence && count > 0;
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

static void send_run(struct value_writer *writer)
{
    struct item *items = (void *)writer->run.data;
    size_t count = writer->run.size / sizeof(*items);

    if (writer->has_members && count > 0) {
        qsort(items, count, sizeof(*items), item_compare);
    }
    for (size_t at = 0; at < count && !writer->has_failed;) {
        at += send_part(writer, items + at, count - at);
    }
    buf_clear(&writer->run);
    arena_reset(&writer->arena);
    writer->run_prefix = NULL;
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
static struct arguments keep(struct value_writer *writer, const struct bytes *argv, size_t argc)
{
    const char *reason = loader_check_arguments(writer->loader, argv, argc);

    if (reason != NULL) {
        fail(writer, reason);
    }
    return copy_arguments(&writer->arena, argv, argc);
}

/* ---- The receiver of struct rebuild ---- */

static void set_prefix(void *context, const struct bytes *argv, size_t argc)
{
    struct value_writer *writer = context;

    arena_reset(&writer->prefix_arena);
    writer->prefix = copy_arguments(&writer->prefix_arena, argv, argc);
    writer->run_prefix = NULL;
}

static void add_item(void *context, const struct rebuild_item *added)
{
    struct value_writer *writer = context;

    if (added->has_prefix && writer->run_prefix == NULL) {
        const struct arguments prefix = keep(writer, writer->prefix.argv, writer->prefix.argc);
        writer->run_prefix = arena_copy(&writer->arena, &prefix, sizeof(prefix));
    }
    const struct item item = {.hash = added->member != NULL ? hash_xxh3(*added->member) : 0,
                              .prefix = added->has_prefix ? writer->run_prefix : NULL,
                              .own = keep(writer, added->argv, added->argc)};
    writer->has_members = added->member != NULL;
    buf_put(&writer->run, &item, sizeof(item));
    if (writer->run.size + writer->arena.used >= RUN_SIZE_MAX) {
        send_run(writer);
    }
}

static void report_offset(void *context, size_t offset)
{
    struct value_writer *writer = context;

    if (offset >= writer->reported_offset + RDB_FILE_PROGRESS_BYTES) {
        writer->reported_offset = offset;
        writer->on_progress(writer->context, offset);
    }
}

/* ---- The whole key ---- */

static void send_command(struct value_writer *writer, const struct bytes *argv, size_t argc)
{
    add_item(writer, &(struct rebuild_item){.argv = argv, .argc = argc});
    send_run(writer);
}

static void load_contents(struct value_writer *writer)
{
    struct rebuild rebuild = {.record = writer->record,
                              .input = &writer->input,
                              .arena = &writer->arena,
                              .value_size_max = loader_value_size_max(writer->loader),
                              .set_prefix = set_prefix,
                              .add = add_item,
                              .on_progress = report_offset,
                              .context = writer};
    struct arena arena;

    arena_init(&arena, 4096);
    writer->input = (struct rdb_input){.reader = reader_of(writer->record->body),
                                       .arena = &arena,
                                       .size_max = RDB_FILE_STRING_MAX};
    if (!writer->has_failed && data_type_of(writer->record->type)->rebuild(&rebuild) != RDB_OK) {
        fail(writer, "the file has changed since it was read");
    }
    send_run(writer);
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
static void rename_key(struct value_writer *writer)
{
    const struct rdb_record *record = writer->record;
    bool keeps = loader_existing(writer->loader) == EXISTING_KEPT;
    redisReply *reply =
        loader_rename(writer->loader, (unsigned)record->database, record->key, writer->name, keeps);

    if (reply != NULL && reply->type == REDIS_REPLY_INTEGER && reply->integer == 0) {
        loader_keep_key(writer->loader, (unsigned)record->database, writer->name);
    } else if (reply != NULL && reply->type == REDIS_REPLY_ERROR &&
               !(rdb_object_has_field_ttls(record->type_byte) &&
                 redis_error_is(reply->str, REDIS_ERROR_NO_KEY)) &&
               (record->expiry_ms == 0 ||
                record->expiry_ms > clock_unix_ms() + loader_clock_lead_ms(writer->loader))) {
        fail(writer, reply->str);
    }
    freeReplyObject(reply);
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
    struct value_writer writer = {.loader = loader,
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
    arena_init(&writer.arena, 16384);
    buf_init(&writer.run, SIZE_MAX);
    arena_init(&writer.prefix_arena, 4096);
    /* An old value that nobody uses would make the key count twice against maxmemory. */
    if (loader_existing(loader) == EXISTING_UNUSED) {
        send_command(&writer, (struct bytes[]){BYTES_LITERAL("DEL"), record->key}, 2);
    }
    writer.checks_existence = !rdb_object_has_field_ttls(record->type_byte) &&
                              !loader_is_quorum_database(loader, record->database);
    load_contents(&writer);
    if (record->expiry_ms != 0) {
        char digits[RDB_INTEGER_TEXT_SIZE];
        const struct bytes argv[] = {BYTES_LITERAL("PEXPIREAT"), filled.key,
                                     rdb_format_integer(record->expiry_ms, digits)};
        send_command(&writer, argv, ARRAY_COUNT(argv));
    }
    if (is_renamed && !writer.has_failed) {
        rename_key(&writer);
    }
    if (is_renamed || writer.has_failed) {
        freeReplyObject(
            loader_call(loader, (unsigned)record->database, delete, ARRAY_COUNT(delete)));
    }
    arena_release(&writer.prefix_arena);
    buf_release(&writer.run);
    arena_release(&writer.arena);
}
