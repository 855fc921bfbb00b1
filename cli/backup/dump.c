#include "cli/backup/dump.h"

#include "cli/backup/converter.h"
#include "cli/bulk/rdb_writer.h"
#include "quorum/record/counter.h"
#include "quorum/record/key.h"
#include "quorum/record/page.h"
#include "redis/rdb/object.h"
#include "redis/script/catalog.h"
#include "redis/types/generic/export.h"
#include "redis/types/generic/type_table.h"

#include <errno.h>
#include <stdio.h>

enum { SNAPSHOTS_MAX = 3, KEEP_SIZE = 1 << 20 };

/* The state of one pass over a snapshot. */
struct dump {
    const struct dump_options *options;
    struct dump_result *result;
    struct progress *progress;
    struct snapshot_reader *reader;
    struct exporter *exporter;
    struct rdb_writer *data;
    struct buf text;    /* The bytes of one string, or one type byte. */
    struct arena arena; /* The memory of one key. */
};

static void report_key(struct dump *dump, const struct key_parts *key, const char *text)
{
    value_report(dump->options->cluster.subcommand, dump->progress, key->database, key->user, text);
}

/* Show the progress, and return false after an interruption or if the file cannot be written. */
static bool proceed(struct dump *dump)
{
    progress_update(dump->progress, dump->options->verb, dump->result->keys,
                    dump->reader->partitions_done, dump->reader->sources->partitions_count);
    return !*dump->options->cluster.is_interrupted && rdb_writer_error(dump->data) == 0;
}

/* Return the dialect of the hashes that have field TTLs. */
static enum rdb_dialect dialect_of(const struct dump *dump)
{
    return dump->options->is_for_valkey ? RDB_VALKEY : RDB_REDIS;
}

static void begin_key(struct dump *dump, const struct key_parts *key, const struct version *value)
{
    buf_clear_shrink(&dump->text, KEEP_SIZE);
    if (page_head_ttls(value->type, value->payload).count > 0) {
        buf_put_u8(&dump->text, rdb_hash_type_byte(dialect_of(dump)));
        rdb_writer_set_dialect(dump->data, dialect_of(dump));
        dump->result->keys_with_field_ttls++;
    } else {
        buf_put_u8(&dump->text, (uint8_t)data_type_of(value->type)->rdb_type);
    }
    rdb_writer_begin_key(dump->data, key->database, key->user, value->expiry_ms,
                         dump->text.data[0]);
    buf_clear(&dump->text);
}

static void write_string(struct dump *dump, const struct key_parts *key,
                         const struct version *value)
{
    begin_key(dump, key, value);
    buf_put_bytes(&dump->text, value->payload);
    rdb_wrap_string(&dump->text, 0);
    rdb_writer_append(dump->data, buf_bytes(&dump->text));
}

static bool append_part(void *context, struct bytes part)
{
    struct dump *dump = context;

    rdb_writer_append(dump->data, part);
    return proceed(dump);
}

static bool write_paged(struct dump *dump, const struct key_parts *key, const struct version *head)
{
    begin_key(dump, key, head);
    if (exporter_convert(dump->exporter, head, (struct export_sink){append_part, dump})) {
        return true;
    }
    if (dump->reader->failure != SNAPSHOT_FAILURE_NONE || !proceed(dump)) {
        return false;
    }
    report_key(dump, key,
               "the value is corrupt and was left out: a page is missing or malformed; delete "
               "or overwrite the key");
    rdb_writer_cancel_key(dump->data);
    dump->result->keys--;
    dump->result->corrupt_keys++;
    return true;
}

/* Write a key whose visible value is `shown`. */
static bool write_key(struct dump *dump, const struct key_parts *key, const struct object *object,
                      const struct version *shown)
{
    bool is_head = version_is_head(shown);

    dump->result->keys++;
    if (object_has_siblings(object, shown, dump->result->wall_ms)) {
        report_key(dump, key,
                   "only the newest sibling was written, because RDB has one value per key");
        dump->result->gaps.siblings_count++;
    }
    if (is_head) {
        return write_paged(dump, key, shown);
    }
    write_string(dump, key, shown);
    return true;
}

static bool visit(void *context, struct bytes stored_key, const struct object *object)
{
    struct dump *dump = context;
    struct key_parts key;
    struct version shown;

    arena_reset(&dump->arena);
    if (key_decode(stored_key, &key) != OK ||
        !object_visible_value(object, dump->result->wall_ms, &dump->arena, &shown) ||
        page_head_has_ended(shown.type, shown.payload, dump->result->wall_ms)) {
        return true;
    }
    if (key.database >= QUORUM_DATABASES) {
        if (catalog_is_code_record(key.database, key.user)) {
            rdb_writer_put_library(dump->data, shown.payload);
            dump->result->libraries++;
        }
        return true;
    }
    if (key.database == 0 && bytes_equal(key.user, BYTES_LITERAL(RESTORE_MARKER_KEY))) {
        dump->result->gaps.has_marker = true;
        return true;
    }
    return write_key(dump, &key, object, &shown) && proceed(dump);
}

/* Return true if `error` is 0. Otherwise print it. */
static bool check_file(struct dump *dump, int error)
{
    if (error != 0) {
        progress_clear(dump->progress);
        fprintf(stderr, "ringfort %s: cannot write %s: %s\n", dump->options->cluster.subcommand,
                dump->options->data_path, strerror(error));
    }
    return error == 0;
}

static bool write_snapshot(struct dump *dump)
{
    const struct dump_options *options = dump->options;
    const struct snapshot_sources *sources = dump->reader->sources;

    if ((dump->data = rdb_writer_new(options->data_path)) == NULL) {
        return check_file(dump, errno);
    }
    *dump->result = (struct dump_result){.wall_ms = sources->wall_ms};
    dump->exporter = exporter_new(export_pages_of(dump->reader), dialect_of(dump));
    buf_init(&dump->text, SIZE_MAX);
    arena_init(&dump->arena, 4096);
    progress_begin(dump->progress);
    bool is_ok = snapshot_reader_scan(dump->reader, (struct snapshot_visitor){visit, dump});
    is_ok =
        check_file(dump, is_ok ? rdb_writer_finish(dump->data) : rdb_writer_error(dump->data)) &&
        is_ok;
    progress_clear(dump->progress);
    if (is_ok) {
        progress_end(dump->progress, options->verb, dump->result->keys);
    }
    arena_release(&dump->arena);
    buf_release(&dump->text);
    exporter_free(dump->exporter);
    rdb_writer_free(dump->data);
    return is_ok;
}

bool dump_snapshot(const struct dump_options *options, struct cluster_snapshot *snapshot,
                   struct dump_result *result)
{
    struct progress progress = {0};
    bool is_done = write_snapshot(&(struct dump){.options = options,
                                                 .result = result,
                                                 .progress = &progress,
                                                 .reader = cluster_snapshot_reader(snapshot)});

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
    result->gaps.has_marker =
        is_read && object_visible_value(&object, reader->sources->wall_ms, &arena, &shown);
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
        struct dump dump = {.options = options,
                            .result = result,
                            .progress = &progress,
                            .reader = cluster_snapshot_reader(snapshot)};
        is_done = write_snapshot(&dump);
        goes_on = dump.reader->failure == SNAPSHOT_FAILURE_QUORUM && count < SNAPSHOTS_MAX;
        cluster_snapshot_print_failure(snapshot, goes_on ? "starting again with a new snapshot"
                                                         : "giving up");
    }
    if (!is_done && *options->cluster.is_interrupted) {
        progress_clear(&progress);
        fprintf(stderr, "ringfort %s: interrupted; the unfinished file was removed\n",
                options->cluster.subcommand);
    }
    cluster_snapshot_free(snapshot);
    return is_done;
}
