#include "redis/types/generic/export.h"

#include "keyspace/snapshot/reader.h"
#include "quorum/record/counter.h"
#include "quorum/record/elements.h"
#include "quorum/record/page.h"
#include "redis/rdb/file.h"
#include "redis/rdb/scalar.h"
#include "redis/script/catalog.h"
#include "redis/types/generic/type_table.h"
#include "redis/types/string_value.h"

#include <math.h>
#include <setjmp.h>
#include <stdlib.h>

enum { PART_SIZE = 2 << 20, ARENA_BLOCK_SIZE = 16 * 1024 };
enum { SIBLING_OVERHEAD_MAX = 20 }; /* Two varints. */

struct exporter {
    struct export_pages supplier;
    enum rdb_dialect dialect;
    struct options limits; /* The limits of a command, which do not apply here. */
    struct data_pages source;
    struct data_context context;
    struct reply reply;
    struct data_call call;
    struct buf part;
    jmp_buf on_failure;

    /* The state of the current part. */
    struct arena arena;
    struct map pages;                           /* The records that were read, by page number. */
    struct bytes wanted[SNAPSHOT_GET_KEYS_MAX]; /* The keys of the pages to read next. */
    unsigned wanted_count;
};

static bool get_from_snapshot(void *reader, const struct bytes *keys, unsigned count,
                              struct arena *arena, struct object *objects)
{
    return snapshot_reader_get(reader, keys, count, arena, objects);
}

struct export_pages export_pages_of(struct snapshot_reader *reader)
{
    return (struct export_pages){get_from_snapshot, reader};
}

struct exporter *exporter_new(struct export_pages pages, enum rdb_dialect dialect)
{
    struct exporter *exporter = mem_alloc_zero(1, sizeof(*exporter));

    exporter->supplier = pages;
    exporter->dialect = dialect;
    exporter->limits.client_output_max_bytes = INT64_MAX;
    exporter->limits.txn_bytes_max = INT64_MAX / 4;
    buf_init(&exporter->part, SIZE_MAX);
    arena_init(&exporter->arena, ARENA_BLOCK_SIZE);
    map_init(&exporter->pages);
    return exporter;
}

void exporter_free(struct exporter *exporter)
{
    map_release(&exporter->pages);
    arena_release(&exporter->arena);
    buf_release(&exporter->part);
    mem_free(exporter);
}

static uint64_t page_number(struct bytes key)
{
    struct collection_id id;
    uint64_t number = 0;
    bool is_page = page_key_parse(key, &id, &number);

    ASSERT(is_page);
    return number;
}

static void read_wanted(struct exporter *exporter)
{
    struct object objects[SNAPSHOT_GET_KEYS_MAX];

    if (!exporter->supplier.get(exporter->supplier.context, exporter->wanted,
                                exporter->wanted_count, &exporter->arena, objects)) {
        longjmp(exporter->on_failure, 1);
    }
    for (unsigned i = 0; i < exporter->wanted_count; i++) {
        const struct version *top = object_top(&objects[i]);
        const struct bytes record = top != NULL ? top->payload : (struct bytes){NULL, 0};
        (void)map_set(&exporter->pages, page_number(exporter->wanted[i]),
                      arena_copy(&exporter->arena, &record, sizeof(record)));
    }
    exporter->wanted_count = 0;
}

static void prefetch_page(void *state, struct bytes key)
{
    struct exporter *exporter = state;

    if (exporter->wanted_count == SNAPSHOT_GET_KEYS_MAX) {
        read_wanted(exporter);
    }
    exporter->wanted[exporter->wanted_count++] = key;
}

static struct bytes read_page(void *state, struct bytes key)
{
    struct exporter *exporter = state;
    uint64_t number = page_number(key);

    if (map_get(&exporter->pages, number) == NULL) {
        bool is_wanted = false;
        for (unsigned i = 0; i < exporter->wanted_count; i++) {
            is_wanted = is_wanted || bytes_equal(exporter->wanted[i], key);
        }
        if (!is_wanted) {
            prefetch_page(exporter, key);
        }
        read_wanted(exporter);
    }
    return *(const struct bytes *)map_get(&exporter->pages, number);
}

/* No other client is waiting, so the conversion yields only to report a corrupt collection. */
static void on_suspend(void *state)
{
    struct exporter *exporter = state;

    if (data_has_failed(&exporter->context)) {
        longjmp(exporter->on_failure, 1);
    }
}

/* Forget the pages and the output of the previous part. */
static void begin_part(struct exporter *exporter)
{
    exporter->context = (struct data_context){.host.options = &exporter->limits,
                                              .pages = &exporter->source,
                                              .arena = &exporter->arena,
                                              .scratch = &exporter->arena,
                                              .suspender = {on_suspend, exporter}};
    exporter->reply = (struct reply){.buf = &exporter->part};
    exporter->call = (struct data_call){.context = &exporter->context, .reply = &exporter->reply};
    exporter->wanted_count = 0;
    map_release(&exporter->pages);
    map_init(&exporter->pages);
    arena_reset(&exporter->arena);
    buf_clear(&exporter->part);
}

static bool convert_collection(struct exporter *exporter, const struct data_key *key,
                               struct export_sink sink)
{
    struct serial_part part = {&exporter->part, PART_SIZE, .dialect = exporter->dialect};

    for (bool has_more = true; has_more;) {
        begin_part(exporter);
        has_more = data_type_of(key->value.type)->serialize(&exporter->call, key, &part);
        if (!sink.append(sink.context, buf_bytes(&exporter->part))) {
            return false;
        }
    }
    return true;
}

/* A convergent collection is one record, so it is also one part. */
static bool convert_elements(struct exporter *exporter, const struct version *value,
                             struct export_sink sink)
{
    struct reader in = elements_reader(value->payload);
    struct elements_item item;
    uint64_t count = 0;

    begin_part(exporter);
    for (; elements_next(&in, &item); count++) {
        in.failed |= value->type == VALUE_ZSET && isnan(elements_score(item.value));
    }
    if (in.failed) {
        return false;
    }
    rdb_put_length(&exporter->part, count);
    for (in = elements_reader(value->payload); elements_next(&in, &item);) {
        rdb_object_put_element(
            &exporter->part, value->type,
            &(struct rdb_element){item.name, item.value, .score = elements_score(item.value)});
    }
    return sink.append(sink.context, buf_bytes(&exporter->part));
}

/* Pass the bytes of a paged string to `sink`, as they are or in LZF. */
static bool convert_bytes(struct exporter *exporter, const struct data_key *key, bool compresses,
                          struct export_sink sink)
{
    struct extent extent;

    for (uint64_t at = 0, size = 1; at < size;) {
        begin_part(exporter);
        const struct string_value string = string_value_of(&exporter->call, key);
        size = string.size;
        uint64_t end = MIN(at + PART_SIZE, size);
        if (compresses) {
            struct extent_iterator extents = string_value_iterate(&string, at, end);
            for (; string_value_next(&extents, &extent); at = extent_end(extent)) {
                rdb_compress_zeros(&exporter->part, extent.offset - at);
                rdb_compress(&exporter->part, extent.bytes);
            }
            rdb_compress_zeros(&exporter->part, end - at);
        } else {
            string_value_read(&string, at, end - at, &exporter->part);
        }
        at = end;
        if (!sink.append(sink.context, buf_bytes(&exporter->part))) {
            return false;
        }
    }
    return true;
}

static bool count_part(void *context, struct bytes part)
{
    *(uint64_t *)context += part.size;
    return true;
}

/* RDB has no holes, so a sparse string is compressed. The compressed size comes first, which takes
 * a second pass over the pages. */
static bool convert_string(struct exporter *exporter, const struct data_key *key,
                           struct export_sink sink)
{
    begin_part(exporter);
    const struct string_value string = string_value_of(&exporter->call, key);
    uint64_t size = string.size, compressed_size = 0;
    bool is_sparse = string_value_stored(&string) < size - size / 8;

    if (is_sparse &&
        convert_bytes(exporter, key, true, (struct export_sink){count_part, &compressed_size})) {
        buf_clear(&exporter->part);
        rdb_put_compressed_header(&exporter->part, compressed_size, size);
    } else {
        rdb_put_length(&exporter->part, size);
    }
    return sink.append(sink.context, buf_bytes(&exporter->part)) &&
           convert_bytes(exporter, key, is_sparse, sink);
}

static bool convert_head(struct exporter *exporter, const struct version *head,
                         struct export_sink sink)
{
    const struct data_key key = {.found = true,
                                 .value = {.type = head->type, .bytes = head->payload}};

    ASSERT(version_is_head(head));
    if (value_is_elements(head->type, head->payload)) {
        return convert_elements(exporter, head, sink);
    }
    exporter->source = (struct data_pages){read_page, prefetch_page, exporter};
    if (setjmp(exporter->on_failure) != 0) {
        return false;
    }
    return head->type == VALUE_PAGED_STRING ? convert_string(exporter, &key, sink)
                                            : convert_collection(exporter, &key, sink);
}

static bool convert_extents(struct exporter *exporter, const struct data_key *key,
                            struct export_sink sink)
{
    for (uint64_t at = 0, size = 1; at < size;) {
        begin_part(exporter);
        const struct string_value string = string_value_of(&exporter->call, key);
        struct extent_iterator extents = string_value_iterate(&string, at, string.size);
        at = size = string.size;
        for (struct extent extent; at == size && string_value_next(&extents, &extent);) {
            buf_put_varint(&exporter->part, extent.offset);
            buf_put_sized(&exporter->part, extent.bytes);
            at = exporter->part.size >= PART_SIZE ? extent_end(extent) : size;
        }
        if (!sink.append(sink.context, buf_bytes(&exporter->part))) {
            return false;
        }
    }
    return true;
}

bool exporter_extents(struct exporter *exporter, const struct version *head,
                      struct export_sink sink)
{
    const struct data_key key = {.found = true,
                                 .value = {.type = head->type, .bytes = head->payload}};

    ASSERT(head->type == VALUE_PAGED_STRING);
    exporter->source = (struct data_pages){read_page, prefetch_page, exporter};
    if (setjmp(exporter->on_failure) != 0) {
        return false;
    }
    return convert_extents(exporter, &key, sink);
}

bool export_find_value(const struct object *object, int64_t wall_ms, struct arena *arena,
                       struct version *value)
{
    return object_visible_value(object, wall_ms, arena, value) &&
           !page_head_has_ended(value->type, value->payload, wall_ms);
}

static bool is_marker(uint64_t database, struct bytes key)
{
    return database == 0 && bytes_equal(key, BYTES_LITERAL(RESTORE_MARKER_KEY));
}

static int compare_rank(const void *a, const void *b)
{
    return version_compare_rank(a, b);
}

/* Find the siblings of `item->value`. That stands for the newest of the live strings, because only
 * it includes the key's counters. */
static void find_siblings(const struct object *object, int64_t wall_ms, struct arena *arena,
                          struct export_item *item)
{
    struct version *strings = ARENA_ARRAY(arena, struct version, object->versions_count);
    uint32_t count = 0;
    size_t size = 0;

    for (uint32_t i = 0; i < object->versions_count; i++) {
        const struct version *version = &object->versions[i];
        if (version->kind == VERSION_VALUE && !version_is_head(version) &&
            !version_is_gone(version, wall_ms)) {
            item->is_causal |= (version->flags & VERSION_CAUSAL) != 0;
            strings[count++] = *version;
            size += version->payload.size + SIBLING_OVERHEAD_MAX;
        }
    }
    item->has_siblings = object_has_siblings(object, &item->value, wall_ms);
    if (!item->has_siblings || version_is_head(&item->value)) {
        return;
    }
    struct buf list = arena_buf(arena, size);
    qsort(strings, count, sizeof(*strings), compare_rank);
    for (uint32_t i = 0; i + 1 < count; i++) {
        rdb_sibling_put(&list, (struct rdb_sibling){strings[i].expiry_ms, strings[i].payload});
    }
    item->siblings = buf_bytes(&list);
}

enum export_kind export_decode(struct bytes stored_key, const struct object *object,
                               int64_t wall_ms, struct arena *arena, struct export_item *item)
{
    struct key_parts *key = &item->key;

    *item = (struct export_item){0};
    if (key_decode(stored_key, key) != OK ||
        !export_find_value(object, wall_ms, arena, &item->value)) {
        return EXPORT_NOTHING;
    }
    find_siblings(object, wall_ms, arena, item);
    if (key->database >= QUORUM_DATABASES) {
        return catalog_is_code_record(key->database, key->user) ? EXPORT_LIBRARY : EXPORT_NOTHING;
    }
    return is_marker(key->database, key->user) ? EXPORT_MARKER : EXPORT_KEY;
}

bool export_has_field_ttls(const struct version *value)
{
    return page_head_ttls(value->type, value->payload).count > 0;
}

bool exporter_put_key(struct exporter *exporter, struct bytes name, const struct version *value,
                      struct export_sink sink)
{
    bool is_head = version_is_head(value);

    buf_clear(&exporter->part);
    rdb_file_put_key(&exporter->part, name, value->expiry_ms,
                     export_has_field_ttls(value) ? rdb_hash_type_byte(exporter->dialect)
                                                  : (uint8_t)data_type_of(value->type)->rdb_type);
    if (!is_head) {
        rdb_put_length(&exporter->part, value->payload.size);
    }
    return sink.append(sink.context, buf_bytes(&exporter->part)) &&
           (is_head ? convert_head(exporter, value, sink)
                    : sink.append(sink.context, value->payload));
}
