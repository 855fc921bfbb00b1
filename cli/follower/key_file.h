/* cli/follower/key_file.h - collects keys in a temporary RDB file, and writes them to the target.
 *
 * The keys thereby take the path of any import (cli/bulk/rdb_import.h), and their size is limited
 * by the disk instead of the memory. A failure of the file stops the loader. */
#pragma once

#include "cli/import/spool.h"

struct loader;

struct key_file {
    struct loader *loader;
    const char *directory;
    struct buf buffer;  /* What has not reached the file yet. */
    struct spool spool; /* Closed until the buffer is first written. */
};

/* Initialize an empty file in `directory`. The arguments are borrowed. */
void key_file_init(struct key_file *file, struct loader *loader, const char *directory);
/* Discard the contents, and free the memory. */
void key_file_release(struct key_file *file);
/* Return the buffer to which the caller appends the next items of the file (redis/rdb/file.h), in
 * the dialect RDB_VALKEY. It is valid until the next call. */
struct buf *key_file_buffer(struct key_file *file);
/* Discard the contents. */
void key_file_clear(struct key_file *file);
/* Write the keys that have not expired to the target, wait for all the loader's commands, and
 * discard the contents. Return false if the loader has stopped. */
MUST_CHECK bool key_file_load(struct key_file *file);
