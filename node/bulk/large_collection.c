/* node/bulk/large_collection.c - writes a collection that is too large for one RESTORE. */
#include "node/bulk/large_collection.h"

#include "base/hash.h"
#include "node/bulk/loader.h"
#include "node/types/rdb/payload.h"

#include <hiredis/hiredis.h>
#include <inttypes.h>
#include <stdlib.h>

enum {
    RUN_SIZE_MAX = 32 << 20,
    PART_SIZE_MAX = 512 << 10,
    PART_ELEMENTS_MAX = 4096,
    PART_ENTRIES_MAX = 1024, /* Each entry of a stream is a command. */
};

/* An element of the current run. */
struct element {
    uint64_t hash;
    struct bytes strings[2]; /* Its arguments of the command that adds it. */
};

struct upload {
    struct loader *loader;
    const struct rdb_record *record;
    struct rdb_input input;
    struct arena arena; /* The strings of the current run or command. */
    struct buf run;     /* An array of struct element. */
    struct loader_batch batch;
    struct rdb_stream_summary summary;
    const uint8_t *groups; /* The start of a stream's groups in the body. */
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
    if (reason != NULL) {
        loader_report_key(upload->loader, upload->record->database, upload->record->key, reason);
    }
    upload->has_failed = true;
    rdb_fail(&upload->input, RDB_MALFORMED); /* The decoder stops. */
}

static void commit(struct upload *upload)
{
    if (upload->batch.count > 0 && !upload->has_failed) {
        redisReply *reply =
            loader_transact(upload->loader, (unsigned)upload->record->database, &upload->batch);
        if (reply == NULL || first_error(reply) != NULL) {
            fail(upload, reply == NULL ? NULL : first_error(reply));
        }
        freeReplyObject(reply);
    }
    loader_batch_release(&upload->batch);
}

static void add_command(struct upload *upload, const struct bytes *argv, size_t argc)
{
    loader_batch_add(&upload->batch, argv, (uint32_t)argc);
    if (upload->batch.count >= PART_ENTRIES_MAX || upload->batch.text.size >= PART_SIZE_MAX) {
        commit(upload);
    }
}

static void run_command(struct upload *upload, const struct bytes *argv, size_t argc)
{
    loader_batch_add(&upload->batch, argv, (uint32_t)argc);
    commit(upload);
}

static void report_progress(struct upload *upload)
{
    size_t offset = (size_t)(upload->input.reader.at - upload->record->body.data);

    if (offset >= upload->reported_offset + RDB_FILE_PROGRESS_BYTES) {
        upload->reported_offset = offset;
        upload->on_progress(upload->context, offset);
    }
}

static void decode(struct upload *upload, const struct rdb_sink *sink)
{
    struct arena arena;

    arena_init(&arena, 4096);
    upload->reported_offset = 0;
    upload->input = (struct rdb_input){.reader = reader_of(upload->record->body),
                                       .arena = &arena,
                                       .size_max = RDB_FILE_STRING_MAX};
    if (!upload->has_failed &&
        rdb_object_read(&upload->input, upload->record->type_byte, sink, upload) != RDB_OK &&
        !upload->has_failed) {
        fail(upload, "the file has changed since it was read");
    }
    arena_release(&arena);
}

/* ---- Lists, hashes, sets and sorted sets ---- */

static int element_compare(const void *a, const void *b)
{
    uint64_t first = ((const struct element *)a)->hash, second = ((const struct element *)b)->hash;

    return (first > second) - (first < second);
}

static void send_run(struct upload *upload)
{
    static const char *const COMMANDS[VALUE_TYPES_COUNT] = {
        [VALUE_LIST] = "RPUSH", [VALUE_SET] = "SADD", [VALUE_ZSET] = "ZADD", [VALUE_HASH] = "HSET"};
    enum value_type type = upload->record->type;
    struct element *elements = (void *)upload->run.data;
    size_t count = upload->run.size / sizeof(*elements);
    size_t width = type == VALUE_HASH || type == VALUE_ZSET ? 2 : 1;
    struct bytes *argv = ARENA_ARRAY(&upload->arena, struct bytes, 2 + width * PART_ELEMENTS_MAX);

    if (type != VALUE_LIST && count > 0) {
        qsort(elements, count, sizeof(*elements), element_compare);
    }
    argv[0] = bytes_of(COMMANDS[type]);
    argv[1] = upload->record->key;
    for (size_t at = 0; at < count && !upload->has_failed;) {
        size_t argc = 2, size = 0;
        for (; at < count && argc < 2 + width * PART_ELEMENTS_MAX && size < PART_SIZE_MAX; at++) {
            for (size_t i = 0; i < width; i++) {
                argv[argc++] = elements[at].strings[i];
                size += elements[at].strings[i].size;
            }
        }
        run_command(upload, argv, argc);
    }
    buf_clear(&upload->run);
    arena_reset(&upload->arena);
}

static bool on_element(void *context, const struct rdb_element *decoded)
{
    struct upload *upload = context;
    struct element element = {hash_xxh3(decoded->name),
                              {arena_copy_bytes(&upload->arena, decoded->name)}};

    if (upload->record->type == VALUE_HASH) {
        element.strings[1] = arena_copy_bytes(&upload->arena, decoded->value);
    } else if (upload->record->type == VALUE_ZSET) {
        element.strings[1] = element.strings[0];
        element.strings[0] = bytes_of(arena_printf(&upload->arena, "%.17g", decoded->score));
    }
    buf_put(&upload->run, &element, sizeof(element));
    if (upload->run.size + upload->arena.used >= RUN_SIZE_MAX) {
        send_run(upload);
    }
    report_progress(upload);
    return true;
}

static void load_elements(struct upload *upload)
{
    run_command(upload, (struct bytes[]){BYTES_LITERAL("DEL"), upload->record->key}, 2);
    decode(upload, &(struct rdb_sink){.element = on_element});
    send_run(upload);
}

/* ---- Streams ---- */

static struct bytes id_text(struct upload *upload, struct rdb_stream_id id)
{
    return bytes_of(arena_printf(&upload->arena, "%" PRIu64 "-%" PRIu64, id.ms, id.sequence));
}

static struct bytes number_text(struct upload *upload, int64_t number)
{
    return bytes_of(arena_printf(&upload->arena, "%" PRId64, number));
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
    arena_reset(&upload->arena);
}

static void skip_entry(void *context, const struct rdb_stream_entry *entry)
{
    (void)entry;
    report_progress(context);
}

static void on_summary(void *context, const struct rdb_stream_summary *summary)
{
    struct upload *upload = context;

    upload->summary = *summary;
    upload->groups = upload->input.reader.at;
}

/* RESTORE estimates the entries that a group of Redis 6 has read, which is wrong for a stream whose
 * entries are still missing. Such a count is set to unknown. */
static bool on_group(void *context, const struct rdb_stream_group *group)
{
    struct upload *upload = context;
    const struct bytes argv[] = {BYTES_LITERAL("XGROUP"),
                                 BYTES_LITERAL("SETID"),
                                 upload->record->key,
                                 group->name,
                                 id_text(upload, group->last_id),
                                 BYTES_LITERAL("ENTRIESREAD"),
                                 BYTES_LITERAL("-1")};

    if (group->is_legacy) {
        loader_batch_add(&upload->batch, argv, ARRAY_COUNT(argv));
    }
    return true;
}

/* Restore the groups into an empty stream. XCLAIM could not create the pending entries whose
 * entries have been deleted. */
static void restore_groups(struct upload *upload)
{
    const struct rdb_record *record = upload->record;
    struct loader_batch later = upload->batch;
    struct buf payload;

    loader_batch_init(&upload->batch);
    buf_init(&payload, SIZE_MAX);
    buf_put_u8(&payload, record->type_byte);
    rdb_stream_put_empty(&payload, rdb_object_stream_format(record->type_byte));
    buf_put(&payload, upload->groups,
            (size_t)(record->body.data + record->body.size - upload->groups));
    rdb_payload_seal(&payload, 0);
    const struct bytes argv[] = {BYTES_LITERAL("RESTORE"), record->key, BYTES_LITERAL("0"),
                                 buf_bytes(&payload), BYTES_LITERAL("REPLACE")};
    if (payload.size > loader_value_size_max(upload->loader)) {
        fail(upload, "its consumer groups are larger than max-value-bytes");
    } else {
        run_command(upload, argv, ARRAY_COUNT(argv));
    }
    buf_release(&payload);
    upload->batch = later;
}

static void load_stream(struct upload *upload)
{
    const struct rdb_stream_summary *summary = &upload->summary;

    decode(upload, &(struct rdb_sink){
                       .stream = {.entry = skip_entry, .summary = on_summary, .group = on_group}});
    if (upload->has_failed) {
        return;
    }
    restore_groups(upload);
    decode(upload, &(struct rdb_sink){.stream.entry = on_entry});
    const struct bytes argv[] = {BYTES_LITERAL("XSETID"),
                                 upload->record->key,
                                 id_text(upload, summary->last_id),
                                 BYTES_LITERAL("ENTRIESADDED"),
                                 number_text(upload, (int64_t)summary->entries_added),
                                 BYTES_LITERAL("MAXDELETEDID"),
                                 id_text(upload, summary->deleted_id)};
    run_command(upload, argv, ARRAY_COUNT(argv));
}

void large_collection_load(struct loader *loader, const struct rdb_record *record,
                           void (*on_progress)(void *context, size_t offset), void *context)
{
    struct upload upload = {
        .loader = loader, .record = record, .on_progress = on_progress, .context = context};

    ASSERT(record->kind == RDB_RECORD_KEY && record->type != VALUE_STRING);
    arena_init(&upload.arena, 16384);
    buf_init(&upload.run, SIZE_MAX);
    loader_batch_init(&upload.batch);
    (record->type == VALUE_STREAM ? load_stream : load_elements)(&upload);
    if (record->expiry_ms != 0) {
        const struct bytes argv[] = {BYTES_LITERAL("PEXPIREAT"), record->key,
                                     number_text(&upload, record->expiry_ms)};
        run_command(&upload, argv, ARRAY_COUNT(argv));
    }
    if (upload.has_failed) {
        const struct bytes argv[] = {BYTES_LITERAL("DEL"), record->key};
        freeReplyObject(loader_call(loader, (unsigned)record->database, argv, ARRAY_COUNT(argv)));
    }
    loader_batch_release(&upload.batch);
    buf_release(&upload.run);
    arena_release(&upload.arena);
}
