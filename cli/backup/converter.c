/* cli/backup/converter.c - turns stored records into the values that clients see. */
#include "cli/backup/converter.h"

#include "base/escape.h"
#include "cli/backup/scratch.h"
#include "quorum/record/elements.h"
#include "quorum/record/key.h"
#include "quorum/record/page.h"
#include "redis/types/string_value.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>

enum { MEMORY_MAX = 32 << 20, QUOTED_SIZE_MAX = 200 };

struct converter {
    struct converter_options options;
    struct exporter *exporter;
    bool has_failed;      /* The supplier of pages has failed. */
    struct scratch value; /* The current value, as an RDB file of one key or as extents. */
    struct buf text;
    struct arena arena; /* The memory of one key. */
};

static bool get_pages(void *context, const struct bytes *keys, unsigned count, struct arena *arena,
                      struct object *objects)
{
    struct converter *converter = context;
    const struct export_pages pages = converter->options.pages;

    converter->has_failed = !pages.get(pages.context, keys, count, arena, objects);
    return !converter->has_failed;
}

struct converter *converter_new(const struct converter_options *options)
{
    struct converter *converter = mem_alloc_zero(1, sizeof(*converter));

    converter->options = *options;
    converter->exporter =
        exporter_new((struct export_pages){get_pages, converter}, options->reader->dialect);
    scratch_init(&converter->value, MEMORY_MAX);
    buf_init(&converter->text, SIZE_MAX);
    arena_init(&converter->arena, 4096);
    return converter;
}

void converter_free(struct converter *converter)
{
    arena_release(&converter->arena);
    buf_release(&converter->text);
    scratch_release(&converter->value);
    exporter_free(converter->exporter);
    mem_free(converter);
}

void value_report(const char *subcommand, struct progress *progress, uint64_t database,
                  struct bytes key, const char *text)
{
    struct buf name;

    buf_init(&name, SIZE_MAX);
    escape_put(&name, (struct bytes){key.data, MIN(key.size, (size_t)QUOTED_SIZE_MAX)},
               ESCAPE_BINARY, "\"\\");
    buf_put_u8(&name, '\0');
    progress_clear(progress);
    fprintf(stderr, "ringfort %s: database %" PRIu64 ", key \"%s%s\": %s\n", subcommand, database,
            (const char *)name.data, key.size > QUOTED_SIZE_MAX ? "..." : "", text);
    buf_release(&name);
}

bool value_omissions_report(const char *subcommand, struct value_omissions omissions)
{
    (void)fflush(stdout);
    if (omissions.siblings_count > 0) {
        fprintf(stderr,
                "ringfort %s: the older siblings of %" PRIu64
                " keys were left out, as listed above\n",
                subcommand, omissions.siblings_count);
    }
    if (omissions.has_marker) {
        fprintf(stderr,
                "ringfort %s: a restore into the cluster had not finished when the snapshot was "
                "taken, so keys may be missing; finish it, or accept the cluster as it is with "
                "`DEL " RESTORE_MARKER_KEY "`, and use a later snapshot\n",
                subcommand);
    }
    return omissions.siblings_count > 0 || omissions.has_marker;
}

static void report(const struct converter *converter, const struct key_parts *key, const char *text)
{
    value_report(converter->options.subcommand, converter->options.reader->progress, key->database,
                 key->user, text);
}

bool value_reader_take(struct value_reader *reader, const struct value *value)
{
    *(value->records->kind == RDB_RECORD_KEY ? &reader->keys : &reader->libraries) += 1;
    return reader->take == NULL || reader->take(reader->context, value);
}

static struct rdb_record string_record(const struct key_parts *key, const struct version *version)
{
    return (struct rdb_record){.kind = RDB_RECORD_KEY,
                               .database = key->database,
                               .key = key->user,
                               .expiry_ms = version->expiry_ms,
                               .type_byte = RDB_TYPE_STRING,
                               .type = VALUE_STRING,
                               .body = version->payload,
                               .decoded_size = version->payload.size};
}

/* ---- Heads ---- */

static bool append_part(void *context, struct bytes part)
{
    scratch_append(&((struct converter *)context)->value, part);
    return true;
}

/* A reader needs a value that is checked and measured, which the RDB parser does. The value is
 * therefore written as a file of one key. */
static bool write_file(struct converter *converter, const struct key_parts *key,
                       const struct version *head, struct export_sink sink)
{
    buf_clear(&converter->text);
    rdb_file_put_header(&converter->text, export_has_field_ttls(head)
                                              ? converter->options.reader->dialect
                                              : RDB_COMMON);
    rdb_file_put_database(&converter->text, key->database);
    scratch_append(&converter->value, buf_bytes(&converter->text));
    if (converter->options.put_key != NULL) {
        return converter->options.put_key((struct export_pages){get_pages, converter}, key->user,
                                          head, sink);
    }
    return exporter_put_key(converter->exporter, key->user, head, sink);
}

static bool take_head(struct converter *converter, const struct key_parts *key,
                      const struct version *head)
{
    const struct export_sink sink = {append_part, converter};
    struct rdb_record record = string_record(key, head);
    struct rdb_file file;

    record.form = RDB_STRING_EXTENTS;
    record.decoded_size = string_value_peek_size(head->payload);
    bool has_extents = converter->options.reader->takes_extents &&
                       head->type == VALUE_PAGED_STRING &&
                       record.decoded_size > RDB_FILE_DECODED_MAX;
    converter->has_failed = false;
    scratch_release(&converter->value);
    bool is_intact = has_extents ? exporter_extents(converter->exporter, head, sink)
                                 : write_file(converter, key, head, sink);
    if (converter->has_failed) {
        return false;
    }
    if (!scratch_finish(&converter->value, &record.body)) {
        report(converter, key,
               arena_printf(&converter->arena, "cannot write a temporary file in %s: %s",
                            scratch_directory(), strerror(errno)));
        return false;
    }
    rdb_file_init(&file, record.body);
    if (is_intact && !has_extents) {
        is_intact = rdb_file_next(&file, &record);
    }
    bool goes_on = true;
    if (is_intact) {
        goes_on = value_reader_take(converter->options.reader, &(struct value){&record, 1, false});
    } else {
        report(converter, key,
               "the value is corrupt and was left out: a page is missing or malformed");
        converter->options.reader->corrupt_keys++;
    }
    rdb_file_release(&file);
    return goes_on;
}

bool converter_put_head(struct converter *converter, struct bytes key, const struct version *head)
{
    struct key_parts parts;

    return key_decode(key, &parts) != OK || take_head(converter, &parts, head);
}

/* ---- Keys ---- */

/* Take a string, with a record for each of its siblings. */
static bool take_string(struct converter *converter, const struct export_item *item,
                        uint32_t versions_count)
{
    struct rdb_record *records = ARENA_ARRAY(&converter->arena, struct rdb_record, versions_count);
    struct reader in = reader_of(item->siblings);
    uint32_t count = 0;

    for (struct rdb_sibling older; rdb_sibling_next(&in, &older);) {
        records[count++] = string_record(
            &item->key, &(struct version){.expiry_ms = older.expiry_ms, .payload = older.value});
    }
    records[count] = string_record(&item->key, &item->value);
    records[count].is_causal = item->is_causal;
    records[count].siblings = item->siblings;
    return value_reader_take(converter->options.reader,
                             &(struct value){records, count + 1, item->is_causal});
}

static bool take_collection(struct converter *converter, struct bytes stored_key,
                            const struct export_item *item)
{
    const struct version *head = &item->value;
    struct reader in = reader_of(head->payload);
    struct collection_id id;

    if (item->has_siblings) {
        report(converter, &item->key, "the older siblings of this collection were left out");
        converter->options.reader->omissions.siblings_count++;
    }
    bool has_pages = !value_is_elements(head->type, head->payload) && page_head_read(&in, &id);
    if (has_pages && converter->options.defer != NULL) {
        return converter->options.defer(converter->options.pages.context, stored_key, head, &id);
    }
    return take_head(converter, &item->key, head);
}

bool converter_put(struct converter *converter, struct bytes stored_key,
                   const struct object *object)
{
    struct value_reader *reader = converter->options.reader;
    struct export_item item;

    arena_reset(&converter->arena);
    enum export_kind kind =
        export_decode(stored_key, object, converter->options.wall_ms, &converter->arena, &item);
    if (kind == EXPORT_LIBRARY) {
        const struct rdb_record library = {.kind = RDB_RECORD_LIBRARY, .body = item.value.payload};
        return value_reader_take(reader, &(struct value){&library, 1, false});
    }
    reader->omissions.has_marker |= kind == EXPORT_MARKER;
    if (kind != EXPORT_KEY || (reader->wants != NULL &&
                               !reader->wants(reader->context, item.key.database, item.key.user))) {
        return true;
    }
    return version_is_head(&item.value) ? take_collection(converter, stored_key, &item)
                                        : take_string(converter, &item, object->versions_count);
}
