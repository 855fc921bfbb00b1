/* cli/bulk/rdb_writer.c - writes an RDB file that Redis or Valkey can load. */
#include "cli/bulk/rdb_writer.h"

#include "redis/rdb/crc64.h"
#include "redis/rdb/file.h"
#include "redis/rdb/payload.h"
#include "storage/directory.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

enum { BUFFER_SIZE = 1 << 20 };

struct rdb_writer {
    char path[PATH_MAX], temporary_path[PATH_MAX];
    int file;
    int error; /* The errno of the first failure. */
    bool is_renamed;
    enum rdb_dialect dialect;
    unsigned database; /* Of the last key; UINT_MAX before the first one. */
    struct buf buffer;
    uint64_t written_size, crc; /* Of the bytes that have left the buffer. */
    uint64_t key_at;            /* The offset at which the current key begins. */
    uint64_t key_crc;           /* The checksum of the bytes before it, once they have left. */
};

struct rdb_writer *rdb_writer_new(const char *path)
{
    struct rdb_writer *writer = mem_alloc_zero(1, sizeof(*writer));

    snprintf(writer->path, PATH_MAX, "%s", path);
    errno = ENAMETOOLONG;
    writer->file = snprintf(writer->temporary_path, PATH_MAX, "%s.tmp-XXXXXX", path) >= PATH_MAX
                       ? -1
                       : mkostemp(writer->temporary_path, O_CLOEXEC);
    if (writer->file < 0) {
        int error = errno;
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
    (void)close(writer->file);
    if (!writer->is_renamed) {
        (void)unlink(writer->temporary_path);
    }
    buf_release(&writer->buffer);
    mem_free(writer);
}

static void write_bytes(struct rdb_writer *writer, struct bytes bytes)
{
    writer->crc = crc64_update(writer->crc, bytes);
    writer->written_size += bytes.size;
    for (size_t at = 0; at < bytes.size && writer->error == 0;) {
        ssize_t size = write(writer->file, bytes.data + at, bytes.size - at);
        if (size >= 0) {
            at += (size_t)size;
        } else if (errno != EINTR) {
            writer->error = errno;
        }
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
    if (writer->error == 0 && (ftruncate(writer->file, (off_t)writer->key_at) != 0 ||
                               lseek(writer->file, 0, SEEK_END) < 0)) {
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
    if (writer->error == 0 && pwrite(writer->file, headers->data, size, 0) != (ssize_t)size) {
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
    if (writer->error != 0) {
        return writer->error;
    }
    if (fsync(writer->file) != 0 || rename(writer->temporary_path, writer->path) != 0) {
        return errno;
    }
    writer->is_renamed = true;
    return directory_sync_parent(writer->path);
}
