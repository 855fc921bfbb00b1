/* cli/import/spool.h - a queue of bytes in a temporary file.
 *
 * The file has no name, so it disappears with the process. Bytes that have been read give their
 * disk space back. The size of the queue is limited by the file system. */
#pragma once

#include "base/bytes.h"

struct spool {
    int file;            /* -1 if it is closed. */
    uint64_t start, end; /* The unread part of the file. */
    uint64_t freed_size; /* The part of the file that has no disk space. */
};

/* Create an empty queue in `directory`. Return false with errno set on failure. */
MUST_CHECK bool spool_open(struct spool *spool, const char *directory);
/* Close the file, if it is open. */
void spool_close(struct spool *spool);
/* Append bytes. Return false with errno set on failure. */
MUST_CHECK bool spool_write(struct spool *spool, struct bytes bytes);
/* Move up to `size_max` bytes to the end of `out`. Return false with errno set on failure. */
MUST_CHECK bool spool_read(struct spool *spool, size_t size_max, struct buf *out);
