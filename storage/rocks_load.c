#include "storage/rocks_load.h"

#include <rocksdb/c.h>
#include <stdio.h>
#include <unistd.h>

enum {
    /* A file holds this many write buffers, like those of the lower levels. Each ingestion stops
     * all writes for a few syncs. */
    FILE_BUFFERS = 4,
    PATH_SIZE = PATH_MAX + 32,
};

static void path_of(const struct rocks_db *db, uint32_t number, size_t file, char path[PATH_SIZE])
{
    (void)snprintf(path, PATH_SIZE, "%s/incoming-%u-%zu", db->directory, number, file);
}

static char *file_open(struct rocks_load_file *file, const struct rocks_db *db, const char *path)
{
    rocksdb_envoptions_t *env = rocksdb_envoptions_create();
    rocksdb_options_t *options = rocksdb_options_create();
    char *status = NULL;

    rocks_db_set_file_options(db, options);
    *file = (struct rocks_load_file){.writer = rocksdb_sstfilewriter_create(env, options)};
    /* After a crash during an ingestion, the name may be a second link to a file of the store. */
    (void)unlink(path);
    rocksdb_sstfilewriter_open(file->writer, path, &status);
    rocksdb_options_destroy(options);
    rocksdb_envoptions_destroy(env);
    return status;
}

static void file_close(struct rocks_load_file *file)
{
    if (file->writer != NULL) {
        rocksdb_sstfilewriter_destroy(file->writer);
        file->writer = NULL;
    }
}

/* Sync the file, and move it into the store. */
static char *file_ingest(struct rocks_load_file *file, const struct rocks_db *db, const char *path)
{
    char *status = NULL;

    rocksdb_sstfilewriter_finish(file->writer, &status);
    file_close(file);
    if (status != NULL) {
        return status;
    }
    rocksdb_ingestexternalfileoptions_t *options = rocksdb_ingestexternalfileoptions_create();
    rocksdb_ingestexternalfileoptions_set_move_files(options, 1);
    rocksdb_ingestexternalfileoptions_set_snapshot_consistency(options, 0);
    rocksdb_ingestexternalfileoptions_set_allow_global_seqno(options, 0);
    rocksdb_ingestexternalfileoptions_set_allow_blocking_flush(options, 0);
    rocksdb_ingest_external_file_cf(db->handle, db->families[STORAGE_DATA], &path, 1, options,
                                    &status);
    rocksdb_ingestexternalfileoptions_destroy(options);
    return status;
}

/* Append the entries of `part` that belong in file `index`. */
static char *add_to_file(struct rocks_load_file *file, const struct rocks_db *db,
                         const struct storage_load *part, size_t index, bool *has_ingested)
{
    char path[PATH_SIZE], *status = NULL;

    path_of(db, part->number, index, path);
    for (size_t i = 0; i < part->entries_count && status == NULL; i++) {
        const struct storage_entry *entry = &part->entries[i];
        if (((entry->key.data[0] & STORAGE_PAYLOAD_BIT) != 0) != (index == 1)) {
            continue;
        }
        if (file->writer == NULL) {
            status = file_open(file, db, path);
        }
        if (status == NULL) {
            rocksdb_sstfilewriter_put(file->writer, (const char *)entry->key.data, entry->key.size,
                                      (const char *)entry->value.data, entry->value.size, &status);
            file->bytes += entry->key.size + entry->value.size;
        }
    }
    if (status == NULL && file->writer != NULL &&
        (part->is_last || file->bytes >= FILE_BUFFERS * db->write_buffer_bytes)) {
        status = file_ingest(file, db, path);
        *has_ingested = true;
    }
    return status;
}

char *rocks_load_add(struct rocks_load *load, const struct rocks_db *db,
                     const struct storage_load *part, bool *has_ingested)
{
    char *status = NULL;

    *has_ingested = false;
    if (part->is_first) {
        rocks_load_discard(load, db, part->number);
    }
    for (size_t i = 0; i < ARRAY_COUNT(load->files) && status == NULL; i++) {
        status = add_to_file(&load->files[i], db, part, i, has_ingested);
    }
    if (status != NULL) {
        rocks_load_discard(load, db, part->number);
    }
    return status;
}

void rocks_load_discard(struct rocks_load *load, const struct rocks_db *db, uint32_t number)
{
    char path[PATH_SIZE];

    for (size_t i = 0; i < ARRAY_COUNT(load->files); i++) {
        file_close(&load->files[i]);
        path_of(db, number, i, path);
        (void)unlink(path);
    }
}
