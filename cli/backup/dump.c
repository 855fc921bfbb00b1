#include "cli/backup/dump.h"

#include "cli/bulk/rdb_writer.h"
#include "client/interrupt.h"
#include "redis/types/generic/export.h"
#include "storage/file.h"

#include <errno.h>
#include <stdio.h>

enum { SNAPSHOTS_MAX = 3 };

/* The state of one pass over a snapshot. */
struct dump {
    const struct dump_options *options;
    struct dump_result *result;
    struct progress *progress;
    struct snapshot_reader *reader; /* NULL if the snapshot is in a backup. */
    struct exporter *exporter;
    struct rdb_writer *data;
    struct buf text;    /* The start of one item. */
    struct arena arena; /* The memory of one key. */
};

/* ---- The file ---- */

/* Return the dialect of the hashes that have field TTLs. */
static enum rdb_dialect dialect_of(const struct dump *dump)
{
    return dump->options->is_for_valkey ? RDB_VALKEY : RDB_REDIS;
}

/* Return false after an interruption, or if the file cannot be written. */
static bool can_continue(const struct dump *dump)
{
    return !interrupt_is_requested() && rdb_writer_error(dump->data) == 0;
}

/* Return true if `error` is 0. Otherwise print it. */
static bool check_file(struct dump *dump, int error)
{
    progress_clear(dump->progress);
    if (error != 0) {
        fprintf(stderr, "ringfort %s: cannot write %s: %s\n", dump->options->cluster.subcommand,
                dump->options->data_path, file_error_text(error));
    }
    return error == 0;
}

static bool open_file(struct dump *dump)
{
    *dump->result = (struct dump_result){0};
    dump->data = rdb_writer_new(dump->options->data_path);
    return check_file(dump, dump->data == NULL ? errno : 0);
}

/* Keep the file if it is complete, and otherwise remove it. Return true if it is durable. */
static bool close_file(struct dump *dump, bool is_complete)
{
    int error = is_complete ? rdb_writer_finish(dump->data) : rdb_writer_error(dump->data);

    rdb_writer_free(dump->data);
    return check_file(dump, error) && is_complete;
}

static void begin_key(struct dump *dump, unsigned database, bool has_field_ttls)
{
    if (has_field_ttls) {
        rdb_writer_set_dialect(dump->data, dialect_of(dump));
        dump->result->keys_with_field_ttls++;
    }
    rdb_writer_begin_key(dump->data, database);
}

/* Write the older siblings of the key that has just begun. The list is empty for a collection. */
static void put_siblings(struct dump *dump, unsigned database, struct bytes key, struct bytes list)
{
    struct buf note;

    value_report(dump->options->cluster.subcommand, dump->progress, database, key,
                 list.size > 0 ? "warning: Redis loads only the newest sibling of this key; "
                                 "`ringfort import` loads all"
                               : "the older siblings of this collection were left out");
    dump->result->omissions.siblings_count += list.size == 0;
    buf_init(&note, SIZE_MAX);
    rdb_file_put_siblings(&note, list);
    rdb_writer_append(dump->data, buf_bytes(&note));
    buf_release(&note);
}

/* ---- A snapshot in a backup ---- */

static bool take_value(void *context, const struct value *value)
{
    struct dump *dump = context;
    const struct rdb_record *record = &value->records[value->count - 1];

    if (record->kind == RDB_RECORD_LIBRARY) {
        rdb_writer_put_library(dump->data, record->body);
        return true;
    }
    begin_key(dump, (unsigned)record->database, rdb_object_has_field_ttls(record->type_byte));
    if (value->count > 1) {
        put_siblings(dump, (unsigned)record->database, record->key, record->siblings);
    }
    buf_clear(&dump->text);
    rdb_file_put_key(&dump->text, record->key, record->expiry_ms, record->type_byte);
    if (record->type == VALUE_STRING && record->form == RDB_STRING_DECODED) {
        rdb_put_length(&dump->text, record->body.size);
    }
    rdb_writer_append(dump->data, buf_bytes(&dump->text));
    rdb_writer_append(dump->data, record->body);
    return can_continue(dump);
}

bool dump_restore_point(const struct dump_options *options, struct restore_point *point,
                        struct dump_result *result)
{
    struct progress progress = {0};
    struct dump dump = {.options = options, .result = result, .progress = &progress};
    struct value_reader reader = {
        .take = take_value, .context = &dump, .dialect = dialect_of(&dump), .progress = &progress};

    if (!open_file(&dump)) {
        return false;
    }
    buf_init(&dump.text, SIZE_MAX);
    bool is_read = restore_point_read(point, options->verb, &reader);
    buf_release(&dump.text);
    result->keys = reader.keys;
    result->libraries = reader.libraries;
    result->omissions.siblings_count += reader.omissions.siblings_count;
    result->omissions.has_marker = reader.omissions.has_marker;
    result->corrupt_keys = reader.corrupt_keys;
    return close_file(&dump, is_read);
}

/* ---- A snapshot of a running cluster ---- */

static bool append_part(void *context, struct bytes part)
{
    struct dump *dump = context;

    rdb_writer_append(dump->data, part);
    progress_update(dump->progress, dump->options->verb, dump->result->keys,
                    dump->reader->partitions_done, dump->reader->sources->partitions_count);
    return can_continue(dump);
}

static bool write_key(struct dump *dump, const struct export_item *item)
{
    const struct key_parts *key = &item->key;
    const struct export_sink sink = {append_part, dump};

    begin_key(dump, key->database, export_has_field_ttls(&item->value));
    if (item->has_siblings) {
        put_siblings(dump, key->database, key->user, item->siblings);
    }
    if (exporter_put_key(dump->exporter, key->user, &item->value, sink)) {
        dump->result->keys++;
        return true;
    }
    if (dump->reader->failure != SNAPSHOT_FAILURE_NONE || !can_continue(dump)) {
        return false;
    }
    value_report(dump->options->cluster.subcommand, dump->progress, key->database, key->user,
                 "the value is corrupt and was left out: a page is missing or malformed; delete "
                 "or overwrite the key");
    rdb_writer_cancel_key(dump->data);
    dump->result->corrupt_keys++;
    return can_continue(dump);
}

static bool visit(void *context, struct bytes key, const struct object *object)
{
    struct dump *dump = context;
    struct export_item item;

    arena_reset(&dump->arena);
    enum export_kind kind = export_decode(key, object, dump->result->wall_ms, &dump->arena, &item);
    if (kind == EXPORT_KEY) {
        return write_key(dump, &item);
    }
    if (kind == EXPORT_LIBRARY) {
        rdb_writer_put_library(dump->data, item.value.payload);
        dump->result->libraries++;
    }
    dump->result->omissions.has_marker |= kind == EXPORT_MARKER;
    return true;
}

static bool write_snapshot(struct dump *dump, struct cluster_snapshot *snapshot)
{
    dump->reader = cluster_snapshot_reader(snapshot);
    if (!open_file(dump)) {
        return false;
    }
    dump->result->wall_ms = dump->reader->sources->wall_ms;
    dump->exporter = exporter_new(export_pages_of(dump->reader), dialect_of(dump));
    arena_init(&dump->arena, 4096);
    progress_begin(dump->progress);
    bool is_read = snapshot_reader_scan(dump->reader, (struct snapshot_visitor){visit, dump});
    arena_release(&dump->arena);
    exporter_free(dump->exporter);
    if (!close_file(dump, is_read)) {
        return false;
    }
    progress_end(dump->progress, dump->options->verb, dump->result->keys);
    return true;
}

bool dump_snapshot(const struct dump_options *options, struct cluster_snapshot *snapshot,
                   struct dump_result *result)
{
    struct progress progress = {0};
    struct dump dump = {.options = options, .result = result, .progress = &progress};
    bool is_done = write_snapshot(&dump, snapshot);

    cluster_snapshot_print_failure(snapshot, "this snapshot cannot be finished");
    return is_done;
}

bool dump_find_marker(struct cluster_snapshot *snapshot, struct dump_result *result)
{
    struct snapshot_reader *reader = cluster_snapshot_reader(snapshot);
    struct version shown;
    struct object object;
    struct arena arena;

    arena_init(&arena, 1024);
    const struct bytes key = key_encode(&arena, 0, BYTES_LITERAL(RESTORE_MARKER_KEY));
    bool is_read = snapshot_reader_get(reader, &key, 1, &arena, &object);
    result->omissions.has_marker =
        is_read && export_find_value(&object, reader->sources->wall_ms, &arena, &shown);
    cluster_snapshot_print_failure(snapshot, "this snapshot cannot be finished");
    arena_release(&arena);
    return is_read;
}

bool dump_cluster(const struct dump_options *options, struct dump_result *result)
{
    struct progress progress = {0};
    struct cluster_snapshot *snapshot = cluster_snapshot_new(&options->cluster, &progress);
    bool is_done = false, goes_on = snapshot != NULL;

    for (unsigned count = 1; goes_on && cluster_snapshot_take(snapshot); count++) {
        struct dump dump = {.options = options, .result = result, .progress = &progress};
        is_done = write_snapshot(&dump, snapshot);
        goes_on = dump.reader->failure == SNAPSHOT_FAILURE_QUORUM && count < SNAPSHOTS_MAX;
        cluster_snapshot_print_failure(snapshot, goes_on ? "starting again with a new snapshot"
                                                         : "giving up");
    }
    if (!is_done && interrupt_is_requested()) {
        progress_clear(&progress);
        fprintf(stderr, "ringfort %s: interrupted; the unfinished file was removed\n",
                options->cluster.subcommand);
    }
    cluster_snapshot_free(snapshot);
    return is_done;
}
