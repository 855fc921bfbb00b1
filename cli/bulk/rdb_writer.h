/* cli/bulk/rdb_writer.h - writes an RDB file that Redis or Valkey can load.
 *
 * The writer buffers at most 1 MB. It fills a temporary file beside the destination and renames it
 * at the end, so the destination is never incomplete. Databases and libraries may come in any
 * order, but Redis refuses a file that has a key twice. After a failed write, the other calls do
 * nothing, and rdb_writer_finish reports the error. */
#pragma once

#include "redis/rdb/object.h"

struct rdb_writer;

/* Start the file `path`, which only its owner can read. Return NULL with errno set on failure. */
struct rdb_writer *rdb_writer_new(const char *path);
/* Free the writer, and remove the temporary file unless it was finished. NULL is allowed. */
void rdb_writer_free(struct rdb_writer *writer);

/* Begin a key. Its item (rdb_file_put_key and a body) must follow through rdb_writer_append. */
void rdb_writer_begin_key(struct rdb_writer *writer, unsigned database);
/* Append a part of the current key's item. */
void rdb_writer_append(struct rdb_writer *writer, struct bytes part);
/* Remove the current key, with the parts that were appended. */
void rdb_writer_cancel_key(struct rdb_writer *writer);
/* Record that the file has an object of `dialect`. Until then it has the header of RDB_COMMON. */
void rdb_writer_set_dialect(struct rdb_writer *writer, enum rdb_dialect dialect);
/* Append a library of functions, between two keys. */
void rdb_writer_put_library(struct rdb_writer *writer, struct bytes code);

/* Return the errno of the first failed write, or 0. */
int rdb_writer_error(const struct rdb_writer *writer);
/* Append the checksum, and durably move the file to its path. Return 0 or an errno. */
MUST_CHECK int rdb_writer_finish(struct rdb_writer *writer);
