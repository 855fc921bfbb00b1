#include "cli/follower/key_file.h"

#include "cli/bulk/loader.h"
#include "cli/bulk/rdb_import.h"
#include "redis/rdb/file.h"

#include <errno.h>

enum { BUFFER_SIZE = 1 << 20 };

void key_file_init(struct key_file *file, struct loader *loader, const char *directory)
{
    *file = (struct key_file){.loader = loader, .directory = directory, .spool.file = -1};
    buf_init(&file->buffer, SIZE_MAX);
    key_file_clear(file);
}

void key_file_release(struct key_file *file)
{
    spool_close(&file->spool);
    buf_release(&file->buffer);
}

void key_file_clear(struct key_file *file)
{
    spool_close(&file->spool);
    buf_clear_shrink(&file->buffer, 2 * BUFFER_SIZE);
    rdb_file_put_header(&file->buffer, RDB_VALKEY);
}

static void fail(struct key_file *file)
{
    loader_stop(file->loader, "cannot use a temporary file in %s (--temp-dir): %s", file->directory,
                strerror(errno));
}

static bool write_buffer(struct key_file *file)
{
    bool is_written = (file->spool.file >= 0 || spool_open(&file->spool, file->directory)) &&
                      spool_write(&file->spool, buf_bytes(&file->buffer));

    if (!is_written) {
        fail(file);
    }
    buf_clear(&file->buffer);
    return is_written;
}

struct buf *key_file_buffer(struct key_file *file)
{
    if (file->buffer.size >= BUFFER_SIZE) {
        (void)write_buffer(file);
    }
    return &file->buffer;
}

bool key_file_load(struct key_file *file)
{
    if (file->spool.file < 0 && file->buffer.size == RDB_FILE_HEADER_SIZE) {
        return loader_flush(file->loader);
    }
    rdb_file_put_end(&file->buffer, 0); /* The loader does not verify the checksum. */
    struct rdb_import *import =
        write_buffer(file) ? rdb_import_open_descriptor(file->spool.file) : NULL;
    if (import == NULL) {
        fail(file);
    }
    bool is_loaded =
        import != NULL &&
        rdb_import_load(import, file->loader, &(struct rdb_import_options){.is_increment = true},
                        &(struct rdb_import_counts){0});
    rdb_import_free(import);
    key_file_clear(file);
    return is_loaded;
}
