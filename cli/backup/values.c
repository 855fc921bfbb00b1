/* cli/backup/values.c - reads the values of a stored snapshot. */
#include "cli/backup/values.h"

#include "cli/backup/frame.h"
#include "cli/backup/scratch.h"
#include "cli/bulk/sorter.h"
#include "quorum/record/key.h"
#include "quorum/record/page.h"
#include "ring/slot.h"

#include <errno.h>
#include <stdlib.h>

enum { MEMORY_MAX = 32 << 20, RUN_SIZE = 16 << 20 };

struct values {
    struct location *location;
    const struct chain *chain;
    const struct selection *selection;
    struct losses *losses;
    bool lacks_page; /* A page of the current collection is in an unreadable range. */
    const char *verb;
    struct value_reader *reader;
    struct converter *converter;
    struct buf text;
    struct arena arena;

    /* The heads that wait for their pages: a stored key and a version each. The sorter has their
     * offsets, by the key_position of the pages. */
    struct scratch heads;
    struct sorter *sorter;
    bool *partitions; /* Those that have their pages. */

    /* The pages at one position, in order: a key and a payload each. */
    struct scratch pages;
    struct bytes pages_bytes;
    struct buf page_offsets; /* An array of uint64_t. */
};

static bool finish_scratch(struct values *values, struct scratch *scratch, struct bytes *out)
{
    return scratch_finish(scratch, out) ||
           location_report(values->location, "cannot write a temporary file in %s: %s",
                           scratch_directory(), strerror(errno));
}

static int compare_page(const void *wanted, const void *offset)
{
    const struct bytes *both = wanted; /* The key, and all pages. */

    return memcmp(both[0].data, both[1].data + *(const uint64_t *)offset, KEY_PAGE_SIZE);
}

static bool get_pages(void *context, const struct bytes *keys, unsigned count, struct arena *arena,
                      struct object *objects)
{
    struct values *values = context;
    size_t pages_count = values->page_offsets.size / sizeof(uint64_t);

    for (unsigned i = 0; i < count; i++) {
        const uint64_t *offset =
            pages_count == 0
                ? NULL
                : bsearch((struct bytes[]){keys[i], values->pages_bytes}, values->page_offsets.data,
                          pages_count, sizeof(*offset), compare_page);
        object_init(&objects[i]);
        if (offset != NULL) {
            struct reader in = reader_of(values->pages_bytes);
            (void)reader_bytes(&in, *offset + KEY_PAGE_SIZE);
            const struct version page = {.kind = VERSION_VALUE, .payload = reader_sized(&in)};
            objects[i].versions = arena_copy(arena, &page, sizeof(page));
            objects[i].versions_count = 1;
        } else if (values->losses->unreadable.databases[MANIFEST_PAGES][key_slot(keys[i])] != 0) {
            values->lacks_page = true;
            return false;
        }
    }
    return true;
}

/* A pass over the pages, which is one page ahead. */
struct page_scan {
    struct chain_pass *pass;
    bool has_page;
    struct bytes key;
    struct object object;
};

/* Collect the pages at `position`, and skip those before it, which no wanted head has. */
static bool collect_pages(struct values *values, struct page_scan *scan, uint64_t position)
{
    scratch_release(&values->pages);
    buf_clear(&values->page_offsets);
    for (; scan->has_page && key_position(scan->key) <= position;
         scan->has_page = chain_pass_next(scan->pass, &scan->key, &scan->object)) {
        const struct version *top = object_top(&scan->object);
        if (key_position(scan->key) == position && key_is_page(scan->key) && top != NULL) {
            buf_put(&values->page_offsets, &values->pages.size, sizeof(uint64_t));
            buf_clear(&values->text);
            buf_put_bytes(&values->text, scan->key);
            buf_put_sized(&values->text, top->payload);
            scratch_append(&values->pages, buf_bytes(&values->text));
        }
    }
    return !chain_pass_has_failed(scan->pass) &&
           finish_scratch(values, &values->pages, &values->pages_bytes);
}

static bool take_waiting_head(struct values *values, struct bytes heads, uint64_t offset)
{
    struct reader in = reader_of(heads);
    struct version head;

    (void)reader_bytes(&in, offset);
    const struct bytes key = reader_sized(&in);
    version_decode(&in, &head);
    struct key_parts parts;
    if (in.failed || key_decode(key, &parts) != OK) {
        return location_report(values->location, "a temporary file in %s is damaged",
                               scratch_directory());
    }
    values->lacks_page = false;
    bool goes_on = converter_put_head(values->converter, key, &head);
    if (values->lacks_page) {
        value_report(location_options(values->location)->subcommand, values->reader->progress,
                     parts.database, parts.user,
                     "the key is missing, because pages of it are lost");
        values->losses->keys++;
    }
    return goes_on || values->lacks_page;
}

static bool take_waiting_heads(struct values *values)
{
    struct page_scan scan = {chain_pass_new(values->chain, MANIFEST_PAGES, values->partitions),
                             .has_page = false};
    uint64_t position, collected = UINT64_MAX;
    struct bytes heads, item;
    bool is_ok = finish_scratch(values, &values->heads, &heads);

    chain_pass_skip_unreadable(scan.pass, &values->losses->unreadable);
    scan.has_page = chain_pass_next(scan.pass, &scan.key, &scan.object);
    for (enum err err;
         is_ok && (err = sorter_take(values->sorter, &position, &item)) != ERR_NOT_FOUND;
         collected = position) {
        if (err != OK) {
            is_ok = location_report(values->location, "cannot read a temporary file: %s",
                                    err_text(err));
        } else if (position != collected) {
            is_ok = collect_pages(values, &scan, position);
        }
        if (is_ok) {
            is_ok = take_waiting_head(values, heads, be64_at(item.data));
        }
        progress_update(values->reader->progress, values->verb, values->reader->keys,
                        SLOTS_COUNT + (position >> 32), 2 * SLOTS_COUNT);
    }
    scratch_release(&values->heads);
    memset(values->partitions, 0, chain_manifest(values->chain)->partitions_count);
    return chain_pass_free(scan.pass) && is_ok;
}

static bool add_waiting_head(void *context, struct bytes key, const struct version *head,
                             const struct collection_id *id)
{
    struct values *values = context;
    uint32_t partitions_count = chain_manifest(values->chain)->partitions_count;
    uint8_t offset[sizeof(uint64_t)];

    arena_reset(&values->arena);
    const struct bytes page = page_key(&values->arena, id, PAGE_DESCRIPTOR);
    be64_set(offset, values->heads.size);
    buf_clear(&values->text);
    buf_put_sized(&values->text, key);
    version_encode(head, &values->text);
    scratch_append(&values->heads, buf_bytes(&values->text));
    values->partitions[slot_partition(key_slot(page), partitions_count)] = true;
    return sorter_add(values->sorter, key_position(page), (struct bytes){offset, sizeof(offset)}) ||
           take_waiting_heads(values);
}

static bool is_selected(const struct selection *selection, struct bytes key)
{
    struct key_parts parts;

    if (key_database(key) >= QUORUM_DATABASES) {
        return !selection->skips_libraries;
    }
    return key_decode(key, &parts) == OK &&
           selection_has_key(selection, parts.database, parts.user);
}

static bool take_records(struct values *values)
{
    bool partitions[SLOTS_COUNT];
    struct object object;
    bool is_ok = true;

    (void)selection_find_partitions(values->selection,
                                    chain_manifest(values->chain)->partitions_count, partitions);
    struct chain_pass *pass = chain_pass_new(values->chain, MANIFEST_KEYS, partitions);
    chain_pass_skip_unreadable(pass, &values->losses->unreadable);
    for (struct bytes key; is_ok && chain_pass_next(pass, &key, &object);) {
        if (is_selected(values->selection, key)) {
            is_ok = converter_put(values->converter, key, &object);
        }
        progress_update(values->reader->progress, values->verb, values->reader->keys, key_slot(key),
                        values->heads.size > 0 ? 2 * SLOTS_COUNT : SLOTS_COUNT);
    }
    return chain_pass_free(pass) && is_ok;
}

bool values_read(const struct values_options *options, struct value_reader *reader)
{
    const struct manifest *manifest = chain_manifest(options->chain);
    struct values values = {.location = options->location,
                            .chain = options->chain,
                            .selection = options->selection,
                            .losses = options->losses,
                            .verb = options->verb,
                            .reader = reader,
                            .converter = converter_new(&(struct converter_options){
                                .subcommand = location_options(options->location)->subcommand,
                                .pages = {get_pages, &values},
                                .wall_ms = manifest->wall_ms,
                                .reader = reader,
                                .defer = add_waiting_head}),
                            .sorter =
                                sorter_new((struct sorter_options){scratch_directory(), RUN_SIZE}),
                            .partitions = mem_alloc_zero(manifest->partitions_count, sizeof(bool))};

    scratch_init(&values.heads, MEMORY_MAX);
    scratch_init(&values.pages, MEMORY_MAX);
    buf_init(&values.text, SIZE_MAX);
    buf_init(&values.page_offsets, SIZE_MAX);
    arena_init(&values.arena, 256);
    bool is_ok = take_records(&values) && take_waiting_heads(&values);
    arena_release(&values.arena);
    buf_release(&values.page_offsets);
    buf_release(&values.text);
    scratch_release(&values.pages);
    scratch_release(&values.heads);
    mem_free(values.partitions);
    sorter_free(values.sorter);
    converter_free(values.converter);
    return is_ok;
}
