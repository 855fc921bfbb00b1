/* cli/bulk/large_value.c - writes a value that is too large for one RESTORE or SET. */
#include "cli/bulk/large_value.h"

#include "base/hash.h"
#include "cli/bulk/loader.h"
#include "redis/types/string_value.h"

#include <hiredis/hiredis.h>
#include <inttypes.h>
#include <stdlib.h>

enum {
    RUN_SIZE_MAX = 32 << 20,
    PART_SIZE_MAX = 512 << 10,
    PART_ITEMS_MAX = 4096,
    PART_COMMANDS_MAX = 1024,
    RANGE_SIZE_MAX = 64 << 10, /* Of one SETRANGE. */
    RANGE_GAP_MAX = 256,       /* More zeros than this are skipped with a new SETRANGE. */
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
    const struct rdb_record *record;
    struct rdb_input input;
    struct arena arena; /* The arguments of the current run. */
    struct buf run;     /* An array of struct item. */
    size_t part_items_max;
    const struct arguments *prefix; /* For the next items of this run, or NULL. */
    struct buf group, consumer;     /* The names that were decoded last. */
    int64_t seen_ms, active_ms;     /* Of that consumer. */
    bool has_failed;
    void (*on_progress)(void *context, size_t offset);
    void *context;
    size_t reported_offset;
};

/* ---- Transactions ---- */

static const char *first_error(const redisReply *reply)
{
    for (size_t i = 0; i < reply->elements; i++) {
        if (reply->element[i]->type == REDIS_REPLY_ERROR) {
            return reply->element[i]->str;
        }
    }
    return reply->type == REDIS_REPLY_ERROR ? reply->str : NULL;
}

static void fail(struct upload *upload, const char *reason)
{
    if (reason != NULL && upload->record->type == VALUE_STRING) {
        reason =
            arena_printf(&upload->arena, "a string of %" PRIu64 " bytes needs several writes: %s",
                         upload->record->decoded_size, reason);
    }
    if (reason != NULL && !upload->has_failed) {
        loader_report_key(upload->loader, upload->record->database, upload->record->key, reason);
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

/* Add at most `count` items to an empty batch, and return their number. */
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
    count = fill_batch(&batch, items, MIN(count, upload->part_items_max));
    batch.is_divisible = count > 1;
    redisReply *reply = loader_transact(upload->loader, (unsigned)upload->record->database, &batch);
    if (reply != NULL && reply->type == REDIS_REPLY_ERROR && batch.is_divisible) {
        upload->part_items_max = count / 2;
        count = 0;
    } else if (reply == NULL || first_error(reply) != NULL) {
        fail(upload, reply == NULL ? NULL : first_error(reply));
    } else if (count == upload->part_items_max) {
        upload->part_items_max = MIN(count + count / 8 + 1, (size_t)PART_ITEMS_MAX);
    }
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
    enum value_type type = upload->record->type;
    struct item *items = (void *)upload->run.data;
    size_t count = upload->run.size / sizeof(*items);

    if (type != VALUE_STRING && type != VALUE_LIST && type != VALUE_STREAM && count > 0) {
        qsort(items, count, sizeof(*items), item_compare);
    }
    for (size_t at = 0; at < count && !upload->has_failed;) {
        at += send_part(upload, items + at, count - at);
    }
    buf_clear(&upload->run);
    arena_reset(&upload->arena);
    upload->prefix = NULL;
}

/* Copy arguments into the run. */
static struct arguments keep(struct upload *upload, const struct bytes *argv, size_t argc)
{
    struct bytes *copies = ARENA_ARRAY(&upload->arena, struct bytes, argc);
    const char *reason = loader_check_arguments(upload->loader, argv, argc);

    if (reason != NULL) {
        fail(upload, reason);
    }
    for (size_t i = 0; i < argc; i++) {
        copies[i] = arena_copy_bytes(&upload->arena, argv[i]);
    }
    return (struct arguments){copies, argc};
}

static void set_prefix(struct upload *upload, const struct bytes *argv, size_t argc)
{
    const struct arguments prefix = keep(upload, argv, argc);

    upload->prefix = arena_copy(&upload->arena, &prefix, sizeof(prefix));
}

static void add_item(struct upload *upload, struct item item)
{
    buf_put(&upload->run, &item, sizeof(item));
    if (upload->run.size + upload->arena.used >= RUN_SIZE_MAX) {
        send_run(upload);
    }
}

static void add_command(struct upload *upload, const struct bytes *argv, size_t argc)
{
    add_item(upload, (struct item){.own = keep(upload, argv, argc)});
}

static void report_offset(struct upload *upload, size_t offset)
{
    if (offset >= upload->reported_offset + RDB_FILE_PROGRESS_BYTES) {
        upload->reported_offset = offset;
        upload->on_progress(upload->context, offset);
    }
}

static void report_progress(struct upload *upload)
{
    report_offset(upload, (size_t)(upload->input.reader.at - upload->record->body.data));
}

/* ---- Lists, hashes, sets and sorted sets ---- */

static struct bytes number_text(struct upload *upload, int64_t number)
{
    return bytes_of(arena_printf(&upload->arena, "%" PRId64, number));
}

static void add_field_with_ttl(struct upload *upload, const struct rdb_element *field)
{
    const struct bytes argv[] = {BYTES_LITERAL("HSETEX"),
                                 upload->record->key,
                                 BYTES_LITERAL("PXAT"),
                                 number_text(upload, field->expiry_ms),
                                 BYTES_LITERAL("FIELDS"),
                                 BYTES_LITERAL("1"),
                                 field->name,
                                 field->value};

    add_item(upload,
             (struct item){hash_xxh3(field->name), NULL, keep(upload, argv, ARRAY_COUNT(argv))});
}

static bool on_element(void *context, const struct rdb_element *element)
{
    static const char *const COMMANDS[VALUE_TYPES_COUNT] = {
        [VALUE_LIST] = "RPUSH", [VALUE_SET] = "SADD", [VALUE_ZSET] = "ZADD", [VALUE_HASH] = "HSET"};
    struct upload *upload = context;
    enum value_type type = upload->record->type;
    struct bytes argv[] = {element->name, element->value};

    report_progress(upload);
    if (element->expiry_ms != 0) {
        add_field_with_ttl(upload, element);
        return true;
    }
    if (upload->prefix == NULL) {
        set_prefix(upload, (struct bytes[]){bytes_of(COMMANDS[type]), upload->record->key}, 2);
    }
    if (type == VALUE_ZSET) {
        argv[0] = bytes_of(arena_printf(&upload->arena, "%.17g", element->score));
        argv[1] = element->name;
    }
    add_item(upload,
             (struct item){hash_xxh3(element->name), upload->prefix,
                           keep(upload, argv, type == VALUE_HASH || type == VALUE_ZSET ? 2 : 1)});
    return true;
}

/* ---- Streams ---- */

static struct bytes id_text(struct upload *upload, struct rdb_stream_id id)
{
    return bytes_of(arena_printf(&upload->arena, "%" PRIu64 "-%" PRIu64, id.ms, id.sequence));
}

static void on_entry(void *context, const struct rdb_stream_entry *entry)
{
    struct upload *upload = context;
    size_t argc = 3 + 2 * entry->fields_count;
    struct bytes *argv = ARENA_ARRAY(&upload->arena, struct bytes, argc);

    argv[0] = BYTES_LITERAL("XADD");
    argv[1] = upload->record->key;
    argv[2] = id_text(upload, entry->id);
    memcpy(argv + 3, entry->strings, (argc - 3) * sizeof(*argv));
    add_command(upload, argv, argc);
    report_progress(upload);
}

/* XSETID refuses a deleted ID above the last ID, but a later one with ENTRIESADDED can lower
 * the last ID. */
static void on_summary(void *context, const struct rdb_stream_summary *summary)
{
    const struct bytes highest = BYTES_LITERAL("18446744073709551615-18446744073709551615");
    const struct bytes xgroup = BYTES_LITERAL("XGROUP"), xsetid = BYTES_LITERAL("XSETID");
    struct upload *upload = context;
    const struct bytes key = upload->record->key, zero = BYTES_LITERAL("0");

    if (summary->length == 0) { /* A temporary group creates the empty stream. */
        add_command(upload,
                    (struct bytes[]){xgroup, BYTES_LITERAL("CREATE"), key, zero, zero,
                                     BYTES_LITERAL("MKSTREAM")},
                    6);
        add_command(upload, (struct bytes[]){xgroup, BYTES_LITERAL("DESTROY"), key, zero}, 4);
    }
    add_command(upload,
                (struct bytes[]){xsetid, key, highest, BYTES_LITERAL("MAXDELETEDID"),
                                 id_text(upload, summary->deleted_id)},
                5);
    add_command(upload,
                (struct bytes[]){xsetid, key, id_text(upload, summary->last_id),
                                 BYTES_LITERAL("ENTRIESADDED"),
                                 number_text(upload, (int64_t)summary->entries_added)},
                5);
}

static bool on_group(void *context, const struct rdb_stream_group *group)
{
    struct upload *upload = context;
    const struct bytes argv[] = {BYTES_LITERAL("XGROUP"),
                                 BYTES_LITERAL("CREATE"),
                                 upload->record->key,
                                 group->name,
                                 id_text(upload, group->last_id),
                                 BYTES_LITERAL("ENTRIESREAD"),
                                 number_text(upload, group->entries_read)};

    buf_clear(&upload->group);
    buf_put_bytes(&upload->group, group->name);
    add_command(upload, argv, ARRAY_COUNT(argv));
    report_progress(upload);
    return true;
}

/* Add an item that has these arguments of RF.XRESTORE for the current consumer. */
static void add_to_consumer(struct upload *upload, const struct bytes *argv, size_t argc)
{
    if (upload->prefix == NULL) {
        const struct bytes prefix[] = {BYTES_LITERAL("RF.XRESTORE"),
                                       upload->record->key,
                                       buf_bytes(&upload->group),
                                       buf_bytes(&upload->consumer),
                                       number_text(upload, upload->seen_ms),
                                       number_text(upload, upload->active_ms)};
        set_prefix(upload, prefix, ARRAY_COUNT(prefix));
    }
    add_item(upload, (struct item){.prefix = upload->prefix, .own = keep(upload, argv, argc)});
    report_progress(upload);
}

static bool on_consumer(void *context, const struct rdb_stream_consumer *consumer)
{
    struct upload *upload = context;

    buf_clear(&upload->consumer);
    buf_put_bytes(&upload->consumer, consumer->name);
    upload->seen_ms = consumer->seen_ms;
    upload->active_ms = consumer->active_ms;
    upload->prefix = NULL;
    add_to_consumer(upload, NULL, 0);
    return true;
}

static void on_pending(void *context, const struct rdb_stream_pending *pending)
{
    struct upload *upload = context;
    const struct bytes argv[] = {id_text(upload, pending->id),
                                 number_text(upload, pending->delivered_ms),
                                 number_text(upload, (int64_t)pending->deliveries)};

    add_to_consumer(upload, argv, ARRAY_COUNT(argv));
}

/* ---- Strings ---- */

static void add_range(struct upload *upload, uint64_t offset, struct bytes bytes)
{
    const struct bytes argv[] = {BYTES_LITERAL("SETRANGE"), upload->record->key,
                                 number_text(upload, (int64_t)offset), bytes};

    add_command(upload, argv, ARRAY_COUNT(argv));
}

/* Write the bytes of a string from `offset` on, except for long runs of zeros. */
static void on_string_part(void *context, uint64_t offset, struct bytes part)
{
    struct upload *upload = context;
    const struct rdb_record *record = upload->record;
    size_t size_max = MIN((size_t)RANGE_SIZE_MAX, loader_value_size_max(upload->loader));

    for (size_t at = 0; at < part.size && !upload->has_failed;) {
        /* Aligned ranges do not cut each other's pages. */
        size_t size = MIN(part.size - at, size_max - (size_t)((offset + at) % size_max));
        struct bytes run =
            rdb_first_nonzero_run((struct bytes){part.data + at, size}, RANGE_GAP_MAX);
        at = (size_t)(run.data - part.data);
        if (run.size > 0) {
            add_range(upload, offset + at, run);
        }
        at += run.size;
        report_offset(upload, (size_t)((offset + at) * record->body.size / record->decoded_size));
    }
}

/* Create the string as zeros. Only a bit field can end beyond STRING_SIZE_MAX. */
static void add_size(struct upload *upload, uint64_t size)
{
    if (size <= STRING_SIZE_MAX || size > STRING_END_MAX) {
        add_range(upload, size - 1, (struct bytes){(const uint8_t *)"", 1});
        return;
    }
    const struct bytes argv[] = {
        BYTES_LITERAL("BITFIELD"),
        upload->record->key,
        BYTES_LITERAL("SET"),
        bytes_of(arena_printf(&upload->arena, "i%u", (unsigned)(size - STRING_SIZE_MAX) * 8)),
        number_text(upload, (int64_t)STRING_SIZE_MAX * 8 - 1),
        BYTES_LITERAL("0")};
    add_command(upload, argv, ARRAY_COUNT(argv));
}

static enum rdb_result load_string(struct upload *upload)
{
    const struct rdb_record *record = upload->record;

    /* The string gets its size first, because max-value-bytes limits how much a write may add. */
    add_size(upload, record->decoded_size);
    if (record->is_encoded) {
        rdb_read_parts(&upload->input, (struct rdb_part_sink){on_string_part, upload});
    } else {
        on_string_part(upload, 0, record->body);
    }
    return rdb_status(&upload->input);
}

/* ---- The whole key ---- */

static void load_contents(struct upload *upload)
{
    static const struct rdb_sink SINK = {on_element,
                                         {on_entry, on_summary, on_group, on_consumer, on_pending}};
    struct arena arena;

    arena_init(&arena, 4096);
    upload->input = (struct rdb_input){.reader = reader_of(upload->record->body),
                                       .arena = &arena,
                                       .size_max = RDB_FILE_STRING_MAX};
    if (!upload->has_failed && (upload->record->type == VALUE_STRING
                                    ? load_string(upload)
                                    : rdb_object_read(&upload->input, upload->record->type_byte,
                                                      &SINK, upload)) != RDB_OK) {
        fail(upload, "the file has changed since it was read");
    }
    send_run(upload);
    arena_release(&arena);
}

void large_value_load(struct loader *loader, const struct rdb_record *record,
                      void (*on_progress)(void *context, size_t offset), void *context)
{
    const struct bytes delete[] = {BYTES_LITERAL("DEL"), record->key};
    struct upload upload = {.loader = loader,
                            .record = record,
                            .part_items_max = PART_ITEMS_MAX,
                            .on_progress = on_progress,
                            .context = context};

    ASSERT(record->kind == RDB_RECORD_KEY);
    ASSERT(record->type != VALUE_STRING || record->decoded_size > 0);
    arena_init(&upload.arena, 16384);
    buf_init(&upload.run, SIZE_MAX);
    buf_init(&upload.group, SIZE_MAX);
    buf_init(&upload.consumer, SIZE_MAX);
    add_command(&upload, delete, ARRAY_COUNT(delete));
    send_run(&upload);
    load_contents(&upload);
    if (record->expiry_ms != 0) {
        const struct bytes argv[] = {BYTES_LITERAL("PEXPIREAT"), record->key,
                                     number_text(&upload, record->expiry_ms)};
        add_command(&upload, argv, ARRAY_COUNT(argv));
        send_run(&upload);
    }
    if (upload.has_failed) {
        freeReplyObject(
            loader_call(loader, (unsigned)record->database, delete, ARRAY_COUNT(delete)));
    }
    buf_release(&upload.consumer);
    buf_release(&upload.group);
    buf_release(&upload.run);
    arena_release(&upload.arena);
}
