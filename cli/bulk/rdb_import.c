/* cli/bulk/rdb_import.c - verifies an RDB file on disk and loads it into a cluster. */
#include "cli/bulk/rdb_import.h"

#include "cli/bulk/large_value.h"
#include "cli/bulk/loader.h"
#include "cli/bulk/sibling_writer.h"
#include "cli/bulk/sorter.h"
#include "config/options.h"
#include "quorum/record/bulk.h"
#include "quorum/record/key.h"
#include "quorum/record/object.h"
#include "redis/rdb/payload.h"
#include "redis/types/generic/convergent.h"
#include "redis/types/generic/export.h"
#include "redis/types/generic/type_table.h"
#include "redis/types/tree/tree.h"

#include <errno.h>
#include <fcntl.h>
#include <hiredis/hiredis.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

enum {
    RESTORE_SIZE_MAX = 512 << 10, /* A larger collection is written in parts. */
    RESTORE_ELEMENTS_MAX = 8192,
    TICK_RECORDS = 256,
    RUN_SIZE = 16 << 20,
    ORDERED_RUN_SIZE = 1 << 20, /* For a file in the order of slots, which is sent as it is read. */
    SLOT_SHIFT = 40,            /* A key is sorted by its prefix: slot, database and hash. */
};

struct rdb_import {
    struct bytes bytes; /* The mapping. */
    uint64_t stream_database;
    char error[512];
    /* The state of the current pass. */
    struct loader *loader;
    uint64_t passes_done; /* Verification reads the file twice. */
    size_t body_offset;   /* Of the large value that is being loaded. */
    struct buf payload;
    /* For each refused command: its struct rdb_record, the key, and the body unless it is mapped.
     */
    struct buf refused;
    struct buf absent; /* The keys that loader_probe has not found, encoded like `refused`. */
    const struct rdb_import_options *options;
    struct rdb_import_counts *counts;
    struct sorter *sorter;
    struct sibling_writer *siblings;
    struct arena arena;
    /* The progress counts a key, and its part of the file, when the key is sent. */
    uint64_t keys_count; /* The keys that were read in this phase, or are in the sorter. */
    size_t offset;       /* The position of the reader. */
    double held_size;    /* The bytes of the file whose keys are in the sorter. */
    size_t phase_offset; /* What had been sent when the current phase began. */
    bool has_sorted;     /* The first phase, which fills the temporary file, has ended. */
};

struct rdb_import *rdb_import_new(void)
{
    struct rdb_import *import = mem_alloc_zero(1, sizeof(*import));

    buf_init(&import->payload, SIZE_MAX);
    buf_init(&import->refused, SIZE_MAX);
    buf_init(&import->absent, SIZE_MAX);
    arena_init(&import->arena, 1024);
    return import;
}

struct rdb_import *rdb_import_open_descriptor(int file)
{
    struct stat status;
    void *data = NULL;

    if (fstat(file, &status) != 0) {
        return NULL;
    }
    if (!S_ISREG(status.st_mode)) {
        errno = S_ISDIR(status.st_mode) ? EISDIR : ESPIPE;
        return NULL;
    }
    size_t size = (size_t)status.st_size;
    if (size > 0 && (data = mmap(NULL, size, PROT_READ, MAP_PRIVATE, file, 0)) == MAP_FAILED) {
        return NULL;
    }
    struct rdb_import *import = rdb_import_new();
    import->bytes = (struct bytes){data, size};
    return import;
}

struct rdb_import *rdb_import_open(const char *path)
{
    int file = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);

    if (file < 0) {
        return NULL;
    }
    struct rdb_import *import = rdb_import_open_descriptor(file);
    int error = errno;
    (void)close(file);
    errno = error;
    return import;
}

void rdb_import_free(struct rdb_import *import)
{
    if (import == NULL) {
        return;
    }
    if (import->bytes.size > 0) {
        (void)munmap((void *)import->bytes.data, import->bytes.size);
    }
    buf_release(&import->payload);
    buf_release(&import->refused);
    buf_release(&import->absent);
    arena_release(&import->arena);
    mem_free(import);
}

uint64_t rdb_import_stream_database(const struct rdb_import *import)
{
    return import->stream_database;
}

/* Drop the mapped pages from this process. The kernel maps a page again when it is used. */
static void drop_pages(void *context, size_t offset)
{
    struct rdb_import *import = context;

    (void)offset;
    (void)madvise((void *)import->bytes.data, import->bytes.size, MADV_DONTNEED);
    if (import->loader != NULL) {
        (void)loader_tick(import->loader);
    }
}

/* ---- Verifying ---- */

static void on_verified(void *context, size_t offset)
{
    struct rdb_import *import = context;
    uint64_t size = import->bytes.size;

    drop_pages(import, offset);
    if (import->loader != NULL) {
        progress_update(loader_progress(import->loader), "verifying", 0,
                        import->passes_done * size + offset, 2 * size);
    }
}

const char *rdb_import_verify(struct rdb_import *import, struct loader *loader)
{
    struct rdb_record record;
    struct rdb_file file;
    bool is_running = true;

    import->loader = loader;
    import->passes_done = 0;
    if (loader != NULL) {
        progress_begin(loader_progress(loader));
    }
    rdb_file_init(&file, import->bytes);
    file.on_progress = on_verified;
    file.context = import;
    for (uint64_t count = 1; is_running && rdb_file_next(&file, &record); count++) {
        is_running = loader == NULL || count % TICK_RECORDS != 0 || loader_tick(loader);
    }
    import->passes_done = 1;
    bool is_valid = is_running && file.error == NULL && rdb_file_check_crc(&file);
    snprintf(import->error, sizeof(import->error), "%s",
             file.error != NULL ? file.error : "it was not read to its end");
    import->stream_database = file.stream_database;
    rdb_file_release(&file);
    return is_valid ? NULL : import->error;
}

bool rdb_import_has_existing_key(struct rdb_import *import, struct loader *loader, unsigned count)
{
    struct rdb_record record;
    struct rdb_file file;
    bool exists = false;

    rdb_file_init(&file, import->bytes);
    while (!exists && count > 0 && rdb_file_next(&file, &record)) {
        if (record.kind == RDB_RECORD_KEY && record.database < OPTIONS_DATABASES_COUNT &&
            record.key.size <= KEY_USER_MAX) {
            const struct bytes argv[] = {BYTES_LITERAL("EXISTS"), record.key};
            redisReply *reply = loader_require(loader, (unsigned)record.database, argv, 2);
            exists = reply != NULL && reply->integer != 0;
            count = reply != NULL ? count - 1 : 0;
            freeReplyObject(reply);
        }
    }
    rdb_file_release(&file);
    return exists;
}

/* ---- Loading ---- */

/* The caller of rdb_import_add shows its own progress. */
static bool shows_progress(const struct rdb_import *import)
{
    return import->bytes.size > 0 && !import->options->is_increment;
}

static void on_value_progress(void *context, size_t offset)
{
    struct rdb_import *import = context;

    drop_pages(import, offset);
    if (shows_progress(import)) {
        progress_update(loader_progress(import->loader), "loading a large key", 0,
                        import->body_offset + offset, import->bytes.size);
    }
}

/* Return the offset of the record's body in the file, or SIZE_MAX if it is a copy. */
static size_t body_offset_of(const struct rdb_import *import, const struct rdb_record *record)
{
    size_t offset = (uintptr_t)record->body.data - (uintptr_t)import->bytes.data;

    return offset < import->bytes.size ? offset : SIZE_MAX;
}

static void load_in_parts(struct rdb_import *import, const struct rdb_record *record)
{
    import->body_offset = MIN(body_offset_of(import, record), import->offset);
    large_value_load(import->loader, record, on_value_progress, import);
}

/* Pass the records in `pending`, which are notes of put_note, to `load`. */
static void load_notes(struct rdb_import *import, struct buf *pending,
                       void (*load)(struct rdb_import *import, const struct rdb_record *record))
{
    while (pending->size > 0) {
        struct buf notes = *pending;
        buf_init(pending, SIZE_MAX);
        for (struct reader in = reader_of(buf_bytes(&notes));
             reader_left(&in) > 0 && loader_tick(import->loader);) {
            struct rdb_record record;
            memcpy(&record, reader_bytes(&in, sizeof(record)).data, sizeof(record));
            record.key = reader_bytes(&in, record.key.size);
            if (body_offset_of(import, &record) == SIZE_MAX) {
                record.body = reader_bytes(&in, record.body.size);
            }
            load(import, &record);
        }
        buf_release(&notes);
    }
}

/* Write in parts the values whose RESTORE or SET was refused. The size of a payload does not show
 * whether its transaction stays within the cluster's limits. */
static void load_refused(struct rdb_import *import)
{
    load_notes(import, &import->refused, load_in_parts);
}

/* Return true if the command that writes a key must refuse an existing one. A `quorum` database has
 * no such commands, so its keys are looked up before. */
static bool is_conditional(const struct rdb_import *import, const struct rdb_record *record)
{
    return loader_existing(import->loader) == EXISTING_KEPT &&
           !loader_is_quorum_database(import->loader, record->database);
}

/* Replace import->payload by the note from which load_notes can write the record. */
static struct bytes put_note(struct rdb_import *import, const struct rdb_record *record)
{
    struct buf *out = &import->payload;

    buf_clear(out);
    buf_put(out, record, sizeof(*record));
    buf_put_bytes(out, record->key);
    if (body_offset_of(import, record) == SIZE_MAX) {
        buf_put_bytes(out, record->body);
    }
    return buf_bytes(out);
}

static void load_string(struct rdb_import *import, const struct rdb_record *record,
                        struct bytes expiry)
{
    struct bytes argv[6] = {BYTES_LITERAL("SET"), record->key, record->body, BYTES_LITERAL("PXAT"),
                            expiry};
    unsigned database = (unsigned)record->database;
    uint32_t argc = record->expiry_ms == 0 ? 3 : 5;

    if (is_conditional(import, record)) {
        argv[argc++] = BYTES_LITERAL("NX");
    }
    if (record->form != RDB_STRING_DECODED ||
        record->body.size > MIN((size_t)VALUE_RECORD_MAX, loader_value_size_max(import->loader))) {
        load_in_parts(import, record);
    } else if (record->body.size >= TREE_PAGE_SIZE) { /* The SET may be a transaction. */
        (void)loader_try(import->loader, database, argv, argc, put_note(import, record),
                         &import->refused);
    } else {
        (void)loader_send(import->loader, database, argv, argc);
    }
}

/* Return whether a key can be written in parts. Redis lacks the command that a stream needs. */
static bool is_divisible(const struct loader *loader, const struct rdb_record *record)
{
    return !loader_is_quorum_database(loader, record->database) &&
           !(loader_is_redis(loader) && record->type == VALUE_STREAM);
}

static void try_restore(struct rdb_import *import, const struct rdb_record *record,
                        struct bytes expiry)
{
    struct buf *out = &import->payload;
    size_t note_size = put_note(import, record).size;

    buf_put_u8(out, record->type_byte);
    buf_put_bytes(out, record->body);
    rdb_payload_seal(out, note_size);
    const struct bytes argv[] = {BYTES_LITERAL("RESTORE"),
                                 record->key,
                                 expiry,
                                 {out->data + note_size, out->size - note_size},
                                 BYTES_LITERAL("ABSTTL"),
                                 BYTES_LITERAL("REPLACE")};
    uint32_t argc = (uint32_t)ARRAY_COUNT(argv) - is_conditional(import, record);
    if (!is_divisible(import->loader, record)) { /* A refusal is final. */
        (void)loader_send(import->loader, (unsigned)record->database, argv, argc);
    } else {
        (void)loader_try(import->loader, (unsigned)record->database, argv, argc,
                         (struct bytes){out->data, note_size}, &import->refused);
    }
}

static uint64_t convergent_size(const struct rdb_record *record)
{
    uint64_t overhead =
        CONVERGENT_ELEMENT_OVERHEAD + (record->type == VALUE_ZSET ? ELEMENTS_SCORE_SIZE : 0U);

    return record->decoded_size + record->elements_count * overhead;
}

const char *rdb_import_refusal(const struct loader *loader, const struct rdb_record *record)
{
    if (record->database >= OPTIONS_DATABASES_COUNT) {
        return "only databases 0 to 15 exist";
    }
    if (record->key.size > KEY_USER_MAX) {
        return "the key is longer than 60 KB";
    }
    if (record->type == VALUE_STRING || !loader_is_quorum_database(loader, record->database)) {
        return NULL;
    }
    if (data_type_of(record->type)->convergent == NULL) {
        return "lists and streams need a database with consistency = linearizable";
    }
    return convergent_size(record) > CONVERGENT_RESTORE_MAX
               ? "a collection of more than 4 MB needs a database with consistency = linearizable"
               : NULL;
}

/* A collection in a `quorum` database is one record, and cannot be written in parts. */
static void load_convergent(struct rdb_import *import, const struct rdb_record *record,
                            struct bytes expiry)
{
    if (convergent_size(record) > loader_collection_size_max(import->loader)) {
        loader_warn_key(import->loader, record->database, record->key,
                        "warning: the collection exceeds quorum-collection-max-bytes, so "
                        "clients can read and shrink it, but not grow it");
    }
    try_restore(import, record, expiry);
}

/* Redis and Valkey give different meanings to the type bytes of hashes with field TTLs. */
static bool fits_restore(const struct loader *loader, const struct rdb_record *record)
{
    return record->elements_count <= RESTORE_ELEMENTS_MAX &&
           MAX(record->decoded_size, record->body.size) <=
               MIN((size_t)RESTORE_SIZE_MAX, loader_value_size_max(loader) - RDB_OVERHEAD_MAX) &&
           !(loader_is_redis(loader) && rdb_object_has_field_ttls(record->type_byte));
}

/* Write a key with the cheapest ordinary command for its value. */
static void load_key(struct rdb_import *import, const struct rdb_record *record)
{
    struct loader *loader = import->loader;
    char digits[RDB_INTEGER_TEXT_SIZE];
    struct bytes expiry =
        record->expiry_ms == 0 ? BYTES_LITERAL("0") : rdb_format_integer(record->expiry_ms, digits);
    const char *refusal = rdb_import_refusal(loader, record);

    if (refusal != NULL) {
        loader_report_key(loader, record->database, record->key, refusal);
    } else if (record->type == VALUE_STRING) {
        load_string(import, record, expiry);
    } else if (loader_is_quorum_database(loader, record->database)) {
        load_convergent(import, record, expiry);
    } else if (is_divisible(loader, record) && !fits_restore(loader, record)) {
        load_in_parts(import, record);
    } else {
        try_restore(import, record, expiry);
    }
}

/* ---- Batches ---- */

static void show_progress(struct rdb_import *import)
{
    struct progress *progress = loader_progress(import->loader);
    size_t sent = import->offset - MIN((size_t)import->held_size, import->offset);

    if (!shows_progress(import)) {
        return;
    }
    if (!import->has_sorted && sorter_uses_file(import->sorter)) {
        progress_update(progress, "sorting", import->keys_count, import->offset,
                        import->bytes.size);
    } else {
        progress_update(progress, "loading", import->keys_count - sorter_count(import->sorter),
                        sent - MIN(import->phase_offset, sent),
                        import->bytes.size - import->phase_offset);
    }
}

/* Write the keys that a batch or a RESTORE has left out. Return false if there were none. */
static bool load_declined(struct rdb_import *import)
{
    struct buf declined = loader_take_declined(import->loader);
    struct reader in = reader_of(buf_bytes(&declined));
    bool has_any = declined.size + import->refused.size + import->absent.size > 0;

    load_notes(import, &import->absent, load_key);
    load_refused(import);
    for (struct bulk_entry entry; bulk_entry_get(&in, &entry) && loader_tick(import->loader);) {
        struct rdb_record record = {.kind = RDB_RECORD_KEY,
                                    .database = entry.database,
                                    .key = entry.name,
                                    .expiry_ms = entry.expiry_ms,
                                    .type_byte = entry.type,
                                    .body = entry.value,
                                    .decoded_size = entry.value.size};
        bool is_known = rdb_object_type(entry.type, &record.type);
        ASSERT(is_known);
        load_key(import, &record);
        load_refused(import);
    }
    buf_release(&declined);
    return has_any;
}

/* Send all keys of the sorter. */
static void send_sorted(struct rdb_import *import)
{
    struct loader *loader = import->loader;
    double size_each = import->held_size / (double)MAX(sorter_count(import->sorter), 1U);
    struct bytes entry;
    uint64_t order;
    enum err err;

    if (!import->has_sorted && sorter_uses_file(import->sorter)) {
        import->has_sorted = true;
        import->phase_offset = import->offset - (size_t)import->held_size;
        import->keys_count = sorter_count(import->sorter);
        progress_begin(loader_progress(loader));
    }
    while (loader_tick(loader) &&
           (err = sorter_take(import->sorter, &order, &entry)) != ERR_NOT_FOUND) {
        if (err != OK) {
            loader_stop(loader, "cannot read the temporary file: %s",
                        err == ERR_IO ? strerror(errno) : err_text(err));
            break;
        }
        loader_add_bulk(loader, (uint16_t)(order >> SLOT_SHIFT), entry);
        (void)load_declined(import);
        import->held_size = size_each * (double)sorter_count(import->sorter);
        show_progress(import);
    }
    loader_end_bulk(loader);
}

/* Return whether a key will probably be one small record. The cluster has the last word. */
static bool fits_batch(const struct rdb_record *record)
{
    return record->key.size + record->body.size <= SORTER_ITEM_SIZE_MAX - 32 &&
           record->form == RDB_STRING_DECODED &&
           (record->type == VALUE_STRING ||
            (record->decoded_size <= TREE_PAGE_SIZE && record->elements_count <= TREE_ENTRIES_MAX));
}

/* Add a key to the sorter. It has taken `size` bytes of the file. */
static void sort_key(struct rdb_import *import, const struct rdb_record *record, size_t size)
{
    const struct bulk_entry entry = {(uint8_t)record->database, record->type_byte,
                                     record->expiry_ms, record->key, record->body};

    arena_reset(&import->arena);
    struct bytes key = key_encode(&import->arena, entry.database, entry.name);
    buf_clear(&import->payload);
    bulk_entry_put(&import->payload, &entry);
    import->held_size += (double)size;
    if (!sorter_add(import->sorter, be64_at(key.data) >> 8, buf_bytes(&import->payload))) {
        send_sorted(import);
    }
}

/* ---- The file ---- */

/* Return whether the library was loaded. */
static bool load_library(struct loader *loader, struct bytes code, bool keeps)
{
    const struct bytes argv[] = {BYTES_LITERAL("FUNCTION"), BYTES_LITERAL("LOAD"),
                                 keeps ? code : BYTES_LITERAL("REPLACE"), code};
    uint32_t argc = (uint32_t)ARRAY_COUNT(argv) - keeps;
    const char *error = loader_check_arguments(loader, argv, argc);
    redisReply *reply = error != NULL ? NULL : loader_call(loader, 0, argv, argc);
    bool is_loaded = reply != NULL && reply->type != REDIS_REPLY_ERROR;
    int size = 0;

    while ((size_t)size < code.size && size < 100 && code.data[size] >= ' ') {
        size++; /* The first line has the name. */
    }
    if (reply != NULL && !is_loaded) {
        error = reply->str;
    }
    if (error != NULL && !(keeps && redis_error_is(error, REDIS_ERROR_LIBRARY_EXISTS))) {
        loader_report(loader, "library \"%.*s\": %s", size,
                      size == 0 ? "" : (const char *)code.data, error);
    }
    freeReplyObject(reply);
    return is_loaded;
}

static bool has_passed(const struct loader *loader, int64_t expiry_ms)
{
    return expiry_ms != 0 && expiry_ms <= loader_now_ms(loader);
}

/* Return true for a key that the caller must write, and deal with any other record. */
static bool check_record(struct rdb_import *import, const struct rdb_record *record)
{
    const struct rdb_import_options *options = import->options;
    struct rdb_import_counts *counts = import->counts;
    struct loader *loader = import->loader;

    if (record->kind == RDB_RECORD_LIBRARY) {
        counts->libraries += load_library(loader, record->body, options->keeps_libraries);
    } else if (record->kind == RDB_RECORD_MODULE_DATA) {
        loader_warn(loader, "warning: %s", record->reason); /* Its keys are reported singly. */
    } else if (record->kind == RDB_RECORD_UNSUPPORTED_KEY) {
        loader_report_key(loader, record->database, record->key, record->reason);
    } else if (record->database >= OPTIONS_DATABASES_COUNT) {
        loader_report_key(loader, record->database, record->key, "only databases 0 to 15 exist");
    } else {
        if (record->lacks_siblings || (record->is_causal && loader_is_redis(loader))) {
            loader_report_key(
                loader, record->database, record->key,
                record->lacks_siblings
                    ? "only the newest sibling is copied; a backup has all of them"
                    : "only the newest sibling is copied, because Redis has one value per key");
        }
        if (options->on_expiry != NULL &&
            (record->expiry_ms != 0 || rdb_object_has_field_ttls(record->type_byte))) {
            options->on_expiry(options->context, record);
        }
        if (!has_passed(loader, record->expiry_ms)) {
            loader_expect_key(loader, record);
        } else if (loader_is_redis(loader) ||
                   has_passed(loader, rdb_record_last_expiry_ms(record))) {
            counts->expired++;
            return false;
        }
        counts->keys++;
        return true;
    }
    return false;
}

/* Write a key that has taken `size` bytes of the file, now or later. */
static void add_key(struct rdb_import *import, const struct rdb_record *record, size_t size)
{
    struct loader *loader = import->loader;
    bool is_quorum = loader_is_quorum_database(loader, record->database);

    import->keys_count++;
    if (record->is_causal && !loader_is_redis(loader) &&
        rdb_import_refusal(loader, record) == NULL) {
        sibling_writer_add(import->siblings, record);
    } else if (loader_existing(loader) == EXISTING_UNUSED && !import->options->is_increment &&
               !loader_is_redis(loader) && fits_batch(record) &&
               (record->type == VALUE_STRING || !is_quorum)) {
        sort_key(import, record, size);
    } else if (loader_existing(loader) == EXISTING_KEPT && is_quorum &&
               record->body.size <= VALUE_RECORD_MAX) { /* A larger value is refused anyway. */
        (void)loader_probe(loader, (unsigned)record->database, record->key,
                           put_note(import, record), &import->absent);
    } else {
        load_key(import, record);
    }
}

static void add_record(struct rdb_import *import, const struct rdb_record *record, size_t size)
{
    if (check_record(import, record)) {
        add_key(import, record, size);
    }
    (void)load_declined(import);
    show_progress(import);
}

void rdb_import_begin(struct rdb_import *import, struct loader *loader,
                      const struct rdb_import_options *options, struct rdb_import_counts *counts)
{
    const char *directory = options->temporary_directory;

    import->loader = loader;
    import->options = options;
    import->counts = counts;
    import->siblings = sibling_writer_new(loader, options->is_target_empty);
    import->sorter = sorter_new(
        (struct sorter_options){directory, directory != NULL ? RUN_SIZE : ORDERED_RUN_SIZE});
    if (shows_progress(import)) {
        progress_begin(loader_progress(loader));
    }
}

bool rdb_import_add(struct rdb_import *import, const struct rdb_record *record)
{
    add_record(import, record, 0 /* size */);
    return loader_tick(import->loader);
}

bool rdb_import_end(struct rdb_import *import)
{
    bool is_done;

    send_sorted(import);
    sorter_free(import->sorter);
    do {
        is_done = loader_flush(import->loader);
    } while (is_done && load_declined(import));
    is_done = sibling_writer_finish(import->siblings) && is_done;
    if (shows_progress(import)) {
        progress_clear(loader_progress(import->loader));
    }
    return is_done;
}

bool rdb_import_load(struct rdb_import *import, struct loader *loader,
                     const struct rdb_import_options *options, struct rdb_import_counts *counts)
{
    struct rdb_record record;
    struct rdb_file file;

    rdb_import_begin(import, loader, options, counts);
    rdb_file_init(&file, import->bytes);
    file.on_progress = drop_pages;
    file.context = import;
    while (loader_tick(loader) && rdb_file_next(&file, &record)) {
        size_t size = rdb_file_offset(&file) - import->offset;
        import->offset += size;
        add_record(import, &record, size);
    }
    if (file.error != NULL) {
        loader_stop(loader, "cannot read the RDB file: %s", file.error);
    } else if (file.was_restoring) {
        loader_report(loader, "a restore into the source had not finished, so keys may be missing");
    }
    rdb_file_release(&file);
    return rdb_import_end(import);
}
