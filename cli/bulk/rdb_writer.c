/* cli/bulk/rdb_writer.c - writes an RDB file that Redis or Valkey can load. */
#include "cli/bulk/rdb_writer.h"

#include "redis/rdb/crc64.h"
#include "redis/rdb/file.h"
#include "redis/rdb/payload.h"
#include "storage/directory.h"
#include "storage/file.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

enum { BUFFER_SIZE = 1 << 20 };

struct rdb_writer {
    struct file_draft draft; /* Its directory belongs to the writer. */
    int error;               /* The errno of the first failure. */
    enum rdb_dialect dialect;
    unsigned database; /* Of the last key; UINT_MAX before the first one. */
    struct buf buffer;
    uint64_t written_size, crc; /* Of the bytes that have left the buffer. */
    uint64_t key_at;            /* The offset at which the current key begins. */
    uint64_t key_crc;           /* The checksum of the bytes before it, once they have left. */
};

struct rdb_writer *rdb_writer_new(const char *path)
{
    const char *name;
    char suffix[32];
    int directory = file_open_parent(path, false /* creates */, &name);

    if (directory < 0) {
        return NULL;
    }
    struct rdb_writer *writer = mem_alloc_zero(1, sizeof(*writer));
    snprintf(suffix, sizeof(suffix), ".tmp-%d", (int)getpid());
    int error = file_draft_begin(&writer->draft, directory, name, suffix);
    if (error != 0) {
        (void)close(directory);
        mem_free(writer);
        errno = error;
        return NULL;
    }
    writer->database = UINT_MAX;
    buf_init(&writer->buffer, SIZE_MAX);
    rdb_file_put_header(&writer->buffer, RDB_COMMON);
    return writer;
}

void rdb_writer_free(struct rdb_writer *writer)
{
    if (writer == NULL) {
        return;
    }
    if (writer->draft.fd >= 0) {
        (void)!file_draft_end(&writer->draft, ECANCELED, false /* syncs */);
    }
    (void)close(writer->draft.directory);
    buf_release(&writer->buffer);
    mem_free(writer);
}

static void write_bytes(struct rdb_writer *writer, struct bytes bytes)
{
    writer->crc = crc64_update(writer->crc, bytes);
    writer->written_size += bytes.size;
    if (writer->error == 0) {
        writer->error = file_write_all(writer->draft.fd, bytes);
    }
}

static void flush(struct rdb_writer *writer)
{
    struct bytes rest = buf_bytes(&writer->buffer);

    if (writer->key_at >= writer->written_size && rest.size > 0) {
        size_t before = (size_t)(writer->key_at - writer->written_size);
        write_bytes(writer, (struct bytes){rest.data, before});
        writer->key_crc = writer->crc;
        rest = (struct bytes){rest.data + before, rest.size - before};
    }
    write_bytes(writer, rest);
    buf_clear(&writer->buffer);
}

/* Return the number of bytes in the file so far. */
static uint64_t rdb_writer_size(const struct rdb_writer *writer)
{
    return writer->written_size + writer->buffer.size;
}

void rdb_writer_begin_key(struct rdb_writer *writer, unsigned database)
{
    if (database != writer->database) {
        writer->database = database;
        rdb_file_put_database(&writer->buffer, database);
    }
    writer->key_at = rdb_writer_size(writer);
    writer->key_crc = writer->crc; /* If the buffer has earlier bytes, flush corrects this. */
}

void rdb_writer_cancel_key(struct rdb_writer *writer)
{
    flush(writer);
    writer->written_size = writer->key_at;
    writer->crc = writer->key_crc;
    if (writer->error == 0 && (ftruncate(writer->draft.fd, (off_t)writer->key_at) != 0 ||
                               lseek(writer->draft.fd, 0, SEEK_END) < 0)) {
        writer->error = errno;
    }
}

void rdb_writer_append(struct rdb_writer *writer, struct bytes part)
{
    if (writer->buffer.size + part.size > BUFFER_SIZE) {
        flush(writer);
    }
    if (part.size > BUFFER_SIZE) {
        write_bytes(writer, part);
    } else {
        buf_put_bytes(&writer->buffer, part);
    }
}

void rdb_writer_set_dialect(struct rdb_writer *writer, enum rdb_dialect dialect)
{
    writer->dialect = dialect;
}

void rdb_writer_put_library(struct rdb_writer *writer, struct bytes code)
{
    rdb_payload_put_library(&writer->buffer, code);
    flush(writer);
}

int rdb_writer_error(const struct rdb_writer *writer)
{
    return writer->error;
}

/* Replace the header by that of the file's dialect. The buffer must be empty. A CRC is linear, so
 * the checksum changes by that of the difference between the two files. */
static void replace_header(struct rdb_writer *writer)
{
    struct buf *headers = &writer->buffer;
    const size_t size = RDB_FILE_HEADER_SIZE;

    rdb_file_put_header(headers, writer->dialect);
    rdb_file_put_header(headers, RDB_COMMON);
    uint64_t difference = crc64_update(0, (struct bytes){headers->data, size}) ^
                          crc64_update(0, (struct bytes){headers->data + size, size});
    writer->crc ^= crc64_append_zeros(difference, writer->written_size - size);
    errno = EIO; /* For a short write. */
    if (writer->error == 0 && pwrite(writer->draft.fd, headers->data, size, 0) != (ssize_t)size) {
        writer->error = errno;
    }
    buf_clear(headers);
}

int rdb_writer_finish(struct rdb_writer *writer)
{
    flush(writer);
    if (writer->dialect != RDB_COMMON) {
        replace_header(writer);
    }
    rdb_file_put_end(&writer->buffer, writer->crc);
    flush(writer);
    int error = file_draft_end(&writer->draft, writer->error, true /* syncs */);
    return error != 0 ? error
                      : directory_sync_parent_at(writer->draft.directory, writer->draft.name);
}
