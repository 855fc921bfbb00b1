/* cli/bulk/snapshot.c - verifies an RDB file on disk and loads it into a cluster. */
#include "cli/bulk/snapshot.h"

#include "cli/bulk/large_collection.h"
#include "cli/bulk/loader.h"
#include "config/options.h"
#include "quorum/record/key.h"
#include "redis/rdb/payload.h"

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
};

struct snapshot {
    struct bytes bytes; /* The mapping. */
    uint64_t stream_database;
    char error[512];
    /* The state of the current pass. */
    struct loader *loader;
    uint64_t passes_done; /* Verification reads the file twice. */
    size_t body_offset;   /* Of the large collection that is being loaded. */
    struct buf payload;
    struct buf refused; /* For each refused RESTORE: its struct rdb_record, and then the key. */
};

struct snapshot *snapshot_open_descriptor(int file)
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
    struct snapshot *snapshot = mem_alloc_zero(1, sizeof(*snapshot));
    snapshot->bytes = (struct bytes){data, size};
    buf_init(&snapshot->payload, SIZE_MAX);
    buf_init(&snapshot->refused, SIZE_MAX);
    return snapshot;
}

struct snapshot *snapshot_open(const char *path)
{
    int file = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);

    if (file < 0) {
        return NULL;
    }
    struct snapshot *snapshot = snapshot_open_descriptor(file);
    int error = errno;
    (void)close(file);
    errno = error;
    return snapshot;
}

void snapshot_free(struct snapshot *snapshot)
{
    if (snapshot == NULL) {
        return;
    }
    if (snapshot->bytes.size > 0) {
        (void)munmap((void *)snapshot->bytes.data, snapshot->bytes.size);
    }
    buf_release(&snapshot->payload);
    buf_release(&snapshot->refused);
    mem_free(snapshot);
}

uint64_t snapshot_stream_database(const struct snapshot *snapshot)
{
    return snapshot->stream_database;
}

/* Drop the mapped pages from this process. The kernel maps a page again when it is used. */
static void drop_pages(void *context, size_t offset)
{
    struct snapshot *snapshot = context;

    (void)offset;
    (void)madvise((void *)snapshot->bytes.data, snapshot->bytes.size, MADV_DONTNEED);
    if (snapshot->loader != NULL) {
        (void)loader_tick(snapshot->loader);
    }
}

/* ---- Verifying ---- */

static void on_verified(void *context, size_t offset)
{
    struct snapshot *snapshot = context;
    uint64_t size = snapshot->bytes.size;

    drop_pages(snapshot, offset);
    if (snapshot->loader != NULL) {
        progress_update(loader_progress(snapshot->loader), "verifying", 0,
                        snapshot->passes_done * size + offset, 2 * size);
    }
}

const char *snapshot_verify(struct snapshot *snapshot, struct loader *loader)
{
    struct rdb_record record;
    struct rdb_file file;
    bool is_running = true;

    snapshot->loader = loader;
    snapshot->passes_done = 0;
    if (loader != NULL) {
        progress_begin(loader_progress(loader));
    }
    rdb_file_init(&file, snapshot->bytes);
    file.on_progress = on_verified;
    file.context = snapshot;
    for (uint64_t count = 1; is_running && rdb_file_next(&file, &record); count++) {
        is_running = loader == NULL || count % TICK_RECORDS != 0 || loader_tick(loader);
    }
    snapshot->passes_done = 1;
    bool is_valid = is_running && file.error == NULL && rdb_file_check_crc(&file);
    snprintf(snapshot->error, sizeof(snapshot->error), "%s",
             file.error != NULL ? file.error : "it was not read to its end");
    snapshot->stream_database = file.stream_database;
    rdb_file_release(&file);
    return is_valid ? NULL : snapshot->error;
}

/* ---- Loading ---- */

static void on_collection_progress(void *context, size_t offset)
{
    struct snapshot *snapshot = context;

    drop_pages(snapshot, offset);
    progress_update(loader_progress(snapshot->loader), "loading a large key", 0,
                    snapshot->body_offset + offset, snapshot->bytes.size);
}

static void load_in_parts(struct snapshot *snapshot, const struct rdb_record *record)
{
    snapshot->body_offset = (size_t)(record->body.data - snapshot->bytes.data);
    large_collection_load(snapshot->loader, record, on_collection_progress, snapshot);
}

/* Write in parts the collections whose RESTORE was refused. The size of a payload does not show
 * whether its transaction stays within the cluster's limits. */
static void load_refused(struct snapshot *snapshot)
{
    while (snapshot->refused.size > 0) {
        struct buf notes = snapshot->refused;
        buf_init(&snapshot->refused, SIZE_MAX);
        for (struct reader in = reader_of(buf_bytes(&notes));
             reader_left(&in) > 0 && loader_tick(snapshot->loader);) {
            struct rdb_record record;
            memcpy(&record, reader_bytes(&in, sizeof(record)).data, sizeof(record));
            record.key = reader_bytes(&in, record.key.size);
            load_in_parts(snapshot, &record);
        }
        buf_release(&notes);
    }
}

static void try_restore(struct snapshot *snapshot, const struct rdb_record *record,
                        struct bytes expiry)
{
    struct buf *out = &snapshot->payload;

    buf_clear(out);
    buf_put(out, record, sizeof(*record));
    buf_put_bytes(out, record->key);
    size_t note_size = out->size;
    buf_put_u8(out, record->type_byte);
    buf_put_bytes(out, record->body);
    rdb_payload_seal(out, note_size);
    const struct bytes argv[] = {BYTES_LITERAL("RESTORE"),
                                 record->key,
                                 expiry,
                                 {out->data + note_size, out->size - note_size},
                                 BYTES_LITERAL("REPLACE"),
                                 BYTES_LITERAL("ABSTTL")};
    (void)loader_try(snapshot->loader, (unsigned)record->database, argv, ARRAY_COUNT(argv),
                     (struct bytes){out->data, note_size}, &snapshot->refused);
}

/* Write a key with the cheapest command for its value. */
static void load_key(struct snapshot *snapshot, const struct rdb_record *record)
{
    struct loader *loader = snapshot->loader;
    char digits[RDB_INTEGER_TEXT_SIZE];
    struct bytes expiry =
        record->expiry_ms == 0 ? BYTES_LITERAL("0") : rdb_format_integer(record->expiry_ms, digits);

    if (record->key.size > KEY_USER_MAX) {
        loader_report_key(loader, record->database, record->key, "the key is longer than 60 KB");
    } else if (record->type == VALUE_STRING) {
        const struct bytes argv[] = {BYTES_LITERAL("SET"), record->key, record->body,
                                     BYTES_LITERAL("PXAT"), expiry};
        (void)loader_send(loader, (unsigned)record->database, argv, record->expiry_ms == 0 ? 3 : 5);
    } else if (record->elements_count > RESTORE_ELEMENTS_MAX ||
               MAX(record->decoded_size, record->body.size) >
                   MIN((size_t)RESTORE_SIZE_MAX,
                       loader_value_size_max(loader) - RDB_OVERHEAD_MAX)) {
        load_in_parts(snapshot, record);
    } else {
        try_restore(snapshot, record, expiry);
    }
}

/* Return whether the library was loaded. */
static bool load_library(struct loader *loader, struct bytes code)
{
    const struct bytes argv[] = {BYTES_LITERAL("FUNCTION"), BYTES_LITERAL("LOAD"),
                                 BYTES_LITERAL("REPLACE"), code};
    const char *error = loader_check_arguments(loader, argv, ARRAY_COUNT(argv));
    redisReply *reply = error != NULL ? NULL : loader_call(loader, 0, argv, ARRAY_COUNT(argv));
    bool is_loaded = reply != NULL && reply->type != REDIS_REPLY_ERROR;
    int size = 0;

    while ((size_t)size < code.size && size < 100 && code.data[size] >= ' ') {
        size++; /* The first line has the name. */
    }
    error = reply != NULL && !is_loaded ? reply->str : error;
    if (error != NULL) {
        loader_report(loader, "library \"%.*s\": %s", size,
                      size == 0 ? "" : (const char *)code.data, error);
    }
    freeReplyObject(reply);
    return is_loaded;
}

static void load_record(struct snapshot *snapshot, const struct rdb_record *record,
                        const struct snapshot_observer *observer, struct snapshot_counts *counts)
{
    struct loader *loader = snapshot->loader;

    if (record->kind == RDB_RECORD_LIBRARY) {
        counts->libraries += load_library(loader, record->body);
    } else if (record->kind == RDB_RECORD_MODULE_DATA) {
        loader_report(loader, "%s", record->reason);
    } else if (record->kind == RDB_RECORD_UNSUPPORTED_KEY) {
        loader_report_key(loader, record->database, record->key, record->reason);
    } else if (record->database >= OPTIONS_DATABASES_COUNT) {
        loader_report_key(loader, record->database, record->key, "only databases 0 to 15 exist");
    } else {
        if (record->expiry_ms != 0 && observer != NULL) {
            observer->on_expiry(observer->context, (unsigned)record->database, record->key,
                                record->expiry_ms);
        }
        if (record->expiry_ms != 0 && record->expiry_ms <= progress_unix_ms()) {
            counts->expired++;
        } else {
            counts->keys++;
            load_key(snapshot, record);
        }
    }
}

bool snapshot_load(struct snapshot *snapshot, struct loader *loader,
                   const struct snapshot_observer *observer, struct snapshot_counts *counts)
{
    uint64_t keys_before = counts->keys;
    struct rdb_record record;
    struct rdb_file file;

    snapshot->loader = loader;
    progress_begin(loader_progress(loader));
    rdb_file_init(&file, snapshot->bytes);
    file.on_progress = drop_pages;
    file.context = snapshot;
    while (loader_tick(loader) && rdb_file_next(&file, &record)) {
        load_record(snapshot, &record, observer, counts);
        load_refused(snapshot);
        progress_update(loader_progress(loader), "loading", counts->keys - keys_before,
                        rdb_file_offset(&file), snapshot->bytes.size);
    }
    if (file.error != NULL) {
        loader_stop(loader, "cannot read the RDB file: %s", file.error);
    }
    rdb_file_release(&file);
    bool is_done = loader_flush(loader);
    load_refused(snapshot);
    is_done = is_done && loader_tick(loader);
    progress_clear(loader_progress(loader));
    return is_done;
}
